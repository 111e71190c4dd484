package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// TestOneHashOfForecasts covers several series, steps and target columns, missing targets, known and
// calendar inputs, scaling by window, calibrated quantiles, smoothing, a refit, and validation windows that reach back.
func TestOneHashOfForecasts(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	dir := t.TempDir()
	table := "day,shop,promotion,weather,sales,visits\n"
	for shop, level := range []int{1, 5000} {
		for d := range 80 {
			if day := time.Date(2024, 1, 1+d, 0, 0, 0, 0, time.UTC); d%17 != 9 {
				table += fmt.Sprintf("%s,shop%d,%d,w%d,%d,%d\n", day.Format(time.DateOnly), shop, d*d%3, d*d%5, level*(10+d%7+5*(d*d%3)), 100+d*d%23)
			}
		}
	}
	noError(t, os.WriteFile(filepath.Join(dir, "t.csv"), []byte(table), 0o600))
	const common = `name: forecast
global_batch: 24
lanes: 6
data:
  format: series
  train: t.csv
  time: day
  by: shop
  target: [sales, visits]
  columns: {weather: category}
  known: promotion
  horizon: [1, 3]
`
	c := newMixedCluster(t, withoutFiles(t))
	for name, text := range map[string]string{
		"auto":    "model: auto\nearly_stop: {patience: 1000}\n",
		"periods": "  period: day\n  combine: {visits: max}\nmodel: auto\nearly_stop: {patience: 1000}\n",
		"refit":   "  refit: true\n  smoothing: true\nmodel: auto\nearly_stop: {patience: 1000}\n",
		"gru": `  window: 7
  missing: last
  calendar: weekday
  scaling: global
  validation: {from: 2024-03-10}
model: [{gru: {units: 4, output: last}}, dense]
loss: mse
metrics: [rmse, mae, r2]
optimizer: adam
`,
	} {
		file := filepath.Join(dir, name+".yaml")
		noError(t, os.WriteFile(file, []byte(common+text), 0o600))
		t.Run(name, func(t *testing.T) { c.in(t).oneHash(file) })
	}
}
