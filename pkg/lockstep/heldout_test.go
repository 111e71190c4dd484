package lockstep_test

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/lockstep"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

func open(t *testing.T, file string, o model.Options) *model.Model {
	t.Helper()
	m, err := model.Open(file, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() })
	return m
}

func predictFile(t *testing.T, m *model.Model, file string) (all []model.Prediction) {
	t.Helper()
	for p, err := range m.PredictFile(context.Background(), file) {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	return all
}

// checkPromotions trains on 400 days of 100, with a noise of 2. Promotions add 60, and began only in the held-out rows.
// The line that names the table sets data.refit and data.smoothing.
func checkPromotions(t *testing.T, began int, tolerance float64, set ...string) (*lockstep.Result, *model.Model) {
	t.Helper()
	random, rows := rand.New(rand.NewPCG(1, 1)), "day,promo,sales\n"
	for i := range 407 {
		promo, sales := 0, ""
		if i >= began && i < 400 && random.Float64() < 0.3 || i == 401 || i == 404 {
			promo = 1
		}
		if i < 400 {
			sales = fmt.Sprintf("%.1f", float64(100+60*promo)+2*random.NormFloat64())
		}
		rows += fmt.Sprintf("%s,%d,%s\n", time.Date(2023, 1, 1+i, 0, 0, 0, 0, time.UTC).Format(time.DateOnly), promo, sales)
	}
	path := filepath.Join(t.TempDir(), "sales.csv")
	write(t, path, rows)
	var log strings.Builder
	r, file := train(t, lockstep.Job{File: path, Target: "sales", Set: append(set, "data.time=day", "data.horizon=7", "data.known=promo")}, lockstep.Options{Workers: 1, Log: &log})
	m := open(t, file, model.Options{})
	for i, step := range predictFile(t, m, path)[0].Steps() {
		if got, want := step.Columns[0].Value, []float64{100, 160, 100, 100, 160, 100, 100}[i]; math.Abs(got-want) > tolerance {
			t.Errorf("with promotions from day %d, step %d is %.1f, want about %v", began, i+1, got, want)
		}
	}
	if text := log.String(); !strings.Contains(text, "same value in all training rows") || len(set) == 0 && strings.Contains(text, "same unit") {
		t.Errorf("warnings:\n%s", text)
	}
	return r, m
}

func TestForecastLearnsRecentPromotions(t *testing.T) {
	tier.From(t, tier.CI)
	tier.Compute(t)
	t.Parallel()
	checkPromotions(t, 300, 4)
	checkPromotions(t, 370, 4)
}

// Without smoothing, only the refit can learn the promotions.
func TestRefitLearnsTheNewestRows(t *testing.T) {
	tier.From(t, tier.CI)
	tier.Compute(t)
	t.Parallel()
	r, m := checkPromotions(t, 300, 8, "data.smoothing=false", "data.scaling=global")
	if before := m.HeldOut().Series[""]; r.Metrics["rmse"] < 20 || len(before) != 1 || math.Abs(float64(before[0].RMSE)/r.Metrics["rmse"]-1) > 1e-3 {
		t.Errorf("rmse %v, by series %+v: want both from before the model knew promotions", r.Metrics["rmse"], before)
	}
}

// forecastQuarters trains on ten years of 60 seasonal series with a noise of 10 %, which grow by 2 % a quarter from a
// given one on. For the next two years it returns the coverage of the intervals, and the mean relative
// error of the forecasts as a fraction of that of the seasonal naive forecast.
func forecastQuarters(t *testing.T, growsFrom int) (m *model.Model, covered, relativeError float64) {
	t.Helper()
	random, history, future := rand.New(rand.NewPCG(1, 1)), "shop,quarter,sales\n", map[string]float64{}
	for shop := range 60 {
		size, season := 50+450*random.Float64(), [4]float64{}
		for i := range season {
			season[i] = 0.6 + 0.8*random.Float64()
		}
		for q := range 48 {
			value := size * season[q%4] * math.Pow(1.02, float64(max(0, q-growsFrom))) * (1 + random.NormFloat64()/10)
			if future[fmt.Sprint("shop", shop, " ", q-39)] = value; q < 40 {
				history += fmt.Sprintf("shop%d,%d-Q%d,%.1f\n", shop, 2010+q/4, q%4+1, value)
			}
		}
	}
	path := filepath.Join(t.TempDir(), "history.csv")
	write(t, path, history)
	_, file := train(t, lockstep.Job{File: path, Target: "sales", Set: []string{"data.time=quarter", "data.by=shop", "data.horizon=8"}}, lockstep.Options{Workers: 1})
	m = open(t, file, model.Options{})
	var missed, naive float64
	for _, p := range predictFile(t, m, path) {
		for _, step := range p.Steps() {
			y, q := future[fmt.Sprint(p.Forecast.Series, " ", step.Step)], step.Columns[0].Quantiles
			if q[0] <= y && y <= q[2] {
				covered += 1.0 / (60 * 8)
			}
			lastYear := future[fmt.Sprint(p.Forecast.Series, " ", (step.Step-1)%4-3)]
			missed, naive = missed+math.Abs(step.Columns[0].Value/y-1), naive+math.Abs(lastYear/y-1)
		}
	}
	t.Logf("growth from quarter %d: mean relative error %.3f, seasonal naive %.3f", growsFrom, missed/(60*8), naive/(60*8))
	return m, covered, missed / naive
}

func TestShortSeasonalSeriesBeatTheNaiveForecast(t *testing.T) {
	tier.From(t, tier.CI)
	tier.Compute(t)
	t.Parallel()
	for _, growsFrom := range []int{0, 48} { // always, and never
		if _, _, e := forecastQuarters(t, growsFrom); e > 0.9 {
			t.Errorf("with growth from quarter %d, the error is %.2f of that of the seasonal naive forecast", growsFrom, e)
		}
	}
}

// The series begin to grow in their held-out rows. The network's intervals cover too little, and the calibrated ones
// enough of the future. The check of those fails by enough for a warning, and the model is refitted. Its forecasts
// lag behind so recent a trend, and are a little worse than the seasonal naive ones, as docs/reference/tasks.md says.
func TestShortSeasonalSeries(t *testing.T) {
	tier.From(t, tier.CI)
	tier.Compute(t)
	t.Parallel()
	m, covered, e := forecastQuarters(t, 28)
	if c := m.HeldOut().Intervals; covered < 0.72 || covered > 0.9 || c.Checked == nil || *c.Checked >= 0.7 || c.Uncalibrated > 0.72 || !m.HeldOut().Refitted {
		t.Errorf("the intervals cover %.2f of the future, with %+v", covered, c)
	}
	if e > 1.15 {
		t.Errorf("the error is %.2f of that of the seasonal naive forecast", e)
	}
}

// loans writes a table of which about 5 % are bad, and returns its folder.
func loans(t *testing.T) (dir string) {
	t.Helper()
	dir, random, rows := t.TempDir(), rand.New(rand.NewPCG(2, 2)), "debt,loan\n"
	for range 2000 {
		debt, loan := random.NormFloat64(), "good"
		if random.Float64() < 1/(1+math.Exp(3.5-debt)) {
			loan = "bad"
		}
		rows += fmt.Sprintf("%.3f,%s\n", debt, loan)
	}
	write(t, filepath.Join(dir, "t.csv"), rows)
	return dir
}

const loansJob = `name: loans
data: {format: csv, train: t.csv, validation: {fraction: 0.3}, test: {fraction: 0.3}, splitter: 2, target: loan, columns: {loan: category}}
model: [dense: 2]
loss: cross_entropy
optimizer: {adam: {lr: 0.1}}
epochs: 4
global_batch: 48
lanes: 3
metrics: [accuracy]
`

func TestThresholdOfARareClass(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	dir := loans(t)
	r, file := train(t, lockstep.Job{Text: loansJob, DataRoot: dir}, lockstep.Options{Workers: 1})
	if again, _ := train(t, lockstep.Job{Text: loansJob, DataRoot: dir, Set: []string{"workers={min: 3, verify: 1}"}}, lockstep.Options{Workers: 3}); again.SHA256 != r.SHA256 {
		t.Errorf("model %s on three workers, but %s on one", again.SHA256, r.SHA256)
	}
	stored := open(t, file, model.Options{}).HeldOut().Threshold
	flagged := func(threshold string) (n int) {
		for _, p := range predictFile(t, open(t, file, model.Options{Threshold: threshold}), filepath.Join(dir, "t.csv")) {
			if p.Class == "bad" {
				n++
			}
		}
		return n
	}
	if auto := flagged(model.AutoThreshold); stored.Class != "bad" || stored.Test.Recall() < 0.1 || auto < 10*flagged("")+10 ||
		auto != flagged(fmt.Sprint(stored.Probability)) || flagged("bad=0") != 2000 || flagged("good=0") != 0 {
		t.Errorf("%+v flags %d rows, and the default %d", stored, auto, flagged(""))
	}
	for _, bad := range []string{"1.5", "NaN", "ugly=0.2", "best"} {
		if _, err := model.Open(file, model.Options{Threshold: bad}); err == nil || !strings.Contains(err.Error(), "expected auto") {
			t.Errorf("threshold %s: %v", bad, err)
		}
	}
}

// A refit of a table leaves the results as they were, and has one hash.
func TestRefitOfATable(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	dir := loans(t)
	plain, _ := train(t, lockstep.Job{Text: loansJob, DataRoot: dir}, lockstep.Options{Workers: 1})
	var last lockstep.Progress
	refit, file := train(t, lockstep.Job{Text: loansJob, DataRoot: dir, Set: []string{"data.refit=true"}}, lockstep.Options{Workers: 1, Progress: func(p lockstep.Progress) { last = p }})
	again, _ := train(t, lockstep.Job{Text: loansJob, DataRoot: dir, Set: []string{"data.refit=true", "workers={min: 3, verify: 1}"}}, lockstep.Options{Workers: 3})
	if refit.Loss != plain.Loss || !maps.Equal(refit.Metrics, plain.Metrics) || refit.Steps != 2*plain.Steps || refit.SHA256 != again.SHA256 {
		t.Errorf("without a refit %+v, with one %+v, and on three workers %+v", plain, refit, again)
	}
	if last.Epoch != 4 || last.Steps != refit.Steps {
		t.Errorf("the last progress is %+v", last)
	}
	if _, err := open(t, file, model.Options{}).EvaluateFiles(t.Context(), dataset.Files{Path: filepath.Join(dir, "t.csv")}); err != nil {
		t.Error(err)
	}
	_, err := lockstep.Train(t.Context(), lockstep.Job{Text: loansJob, DataRoot: dir, Set: []string{"data.refit=true", "schedule=plateau"}}, file, lockstep.Options{Workers: 1})
	if err == nil || !strings.Contains(err.Error(), "plateau schedule") {
		t.Errorf("with the plateau schedule: %v", err)
	}
}
