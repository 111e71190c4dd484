package cli

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// salesExport returns rows "day,shop,promotion,sales" for the sales of 12 shops in 240 days: on 40 % of
// the days, 5 units on average.
func salesExport() (rows string) {
	random := rand.New(rand.NewPCG(1, 1))
	for shop := range 12 {
		for d := range 240 {
			if random.Float64() < 0.4 {
				rows += fmt.Sprintf("%s,shop%d,0,%d\n", time.Date(2024, 1, 1+d, 0, 0, 0, 0, time.UTC).Format(time.DateOnly), shop, 3+random.IntN(5))
			}
		}
	}
	return rows
}

// Days without sales count as 0, so the forecast has dates and sums to about 14 units a week. A new job
// with the same flags continues from the model.
func TestDaysWithoutSales(t *testing.T) {
	tier.From(t, tier.CI)
	job, path := forecaster(t, "target: sales, columns: {promotion: ignore}, period: day, horizon: 7, smoothing: true", "loss: mse\nepochs: 8\n", salesExport())
	rows, week := predictedTable(t, path, "--records", filepath.Join(filepath.Dir(job), "t.csv"))[1:], 0.0
	for i, row := range rows {
		units, _ := strconv.ParseFloat(row[3], 64)
		if week += units / 12; row[1] != time.Date(2024, 1, 241+i%7, 0, 0, 0, 0, time.UTC).Format(time.DateOnly) {
			t.Errorf("row %d is %v", i, row)
		}
	}
	if len(rows) != 12*7 || week < 12 || week > 16 {
		t.Errorf("%d rows, with %.1f units a week", len(rows), week)
	}
	if _, err := typed(t, "validate", job, "--set", "start.weights="+path); err != nil {
		t.Error(err)
	}
}

func TestPeriodFlags(t *testing.T) {
	tier.From(t, tier.CI)
	dir := t.TempDir()
	write(t, filepath.Join(dir, "days.csv"), shopHeader+salesExport())
	write(t, filepath.Join(dir, "twice.csv"), shopHeader+salesExport()+salesExport())
	for line, want := range map[string]string{
		"validate days.csv --target sales":                                    "% of the days have no row",
		"validate days.csv --target sales --period day":                       "have no row and count as 0",
		"validate twice.csv --target sales":                                   "train with `--set data.period=day`",
		"init twice.csv --target sales --period day --gaps missing":           "gaps: missing",
		"init twice.csv --target sales --period week --combine max":           "sales: max",
		"init twice.csv --target promotion --period day --combine sales=sum":  "sales: sum",
		"init twice.csv --target sales --period day":                          "refit: true",
		"init twice.csv --target sales --combine mean":                        "this setting only applies when the rows are resampled to a period",
		"init twice.csv --target shop --by= --period day":                     "use --combine shop=count",
		"validate twice.csv --target shop --by= --period day --combine count": "35 test records",
	} {
		words := strings.Fields(line)
		out, err := typed(t, append([]string{words[0], filepath.Join(dir, words[1]), "--time", "day", "--by", "shop", "--horizon", "2"}, words[2:]...)...)
		if got := fmt.Sprint(out, err); !strings.Contains(got, want) {
			t.Errorf("%s: %s\nwant %s", line, got, want)
		}
	}
}
