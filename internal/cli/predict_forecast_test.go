package cli

import (
	"encoding/csv"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
)

// shopDays returns rows "day,shop,promotion,sales" from 2023-01-02 on. Sales follow the weekday, grow, and
// rise by half with a promotion; their noise is 2 % of the level.
func shopDays(shop string, days int, level, growth, promotions float64) (rows string) {
	random := rand.New(rand.NewPCG(uint64(level), 1))
	for d := range days {
		promotion := 0.0
		if random.Float64() < promotions {
			promotion = 1
		}
		sales := level * (1 + []float64{0, 0, 0.1, 0.1, 0.2, 0.4, 0}[d%7] + growth*float64(d) + promotion/2 + random.NormFloat64()/50)
		rows += fmt.Sprintf("%s,%s,%v,%.6g\n", time.Date(2023, 1, 2+d, 0, 0, 0, 0, time.UTC).Format(time.DateOnly), shop, promotion, sales)
	}
	return rows
}

const shopHeader = "day,shop,promotion,sales\n"

// forecaster trains the job with a data section on a table, and returns the job file and the model file.
func forecaster(t *testing.T, data, rest, table string) (job, path string) {
	t.Helper()
	dir := t.TempDir()
	job, path = filepath.Join(dir, "job.yaml"), filepath.Join(dir, "m.safetensors")
	write(t, job, "name: shops\nlanes: 1\ndata: {format: series, train: t.csv, time: day, by: shop, "+data+"}\n"+rest)
	write(t, filepath.Join(dir, "t.csv"), shopHeader+table)
	c, err := jobfile.Check(t.Context(), &jobfile.File{Path: job})
	if err == nil {
		_, epochs := c.Job.Length()
		err = outfile.Replace(path, trained(t, c, epochs).WriteSafetensors)
	}
	if err != nil {
		t.Fatal(err)
	}
	return job, path
}

type seriesEvaluation struct {
	Metrics, Naive map[string]float64
	Series         struct {
		Season int
		Errors []struct {
			Series         string
			Values         float64
			RMSE, Coverage float64
			Naive          float64 `json:"seasonal_naive_rmse"`
		}
	}
}

// evaluateSeries checks that each series beats the seasonal naive forecast, and that their errors
// add up to the metrics.
func evaluateSeries(t *testing.T, job, path string, series int) seriesEvaluation {
	t.Helper()
	e := typedJSON[seriesEvaluation](t, "eval", path, "--job", job)
	var n, squared, naive float64
	for _, s := range e.Series.Errors {
		n, squared, naive = n+s.Values, squared+s.Values*s.RMSE*s.RMSE, naive+s.Values*s.Naive*s.Naive
		if !(s.RMSE < s.Naive) {
			t.Errorf("%+v loses to the seasonal naive forecast", s)
		}
	}
	if len(e.Series.Errors) != series || !(math.Abs(math.Sqrt(squared/n)/e.Metrics["rmse"]-1) < 1e-4) {
		t.Errorf("%+v: expected %d series whose errors add up", e, series)
	}
	if want := e.Naive["seasonal_rmse"]; e.Series.Season > 1 && !(math.Abs(math.Sqrt(naive/n)/want-1) < 1e-9) {
		t.Errorf("seasonal naive rmse %v, but by series %v", want, math.Sqrt(naive/n))
	}
	return e
}

func predictedTable(t *testing.T, args ...string) [][]string {
	t.Helper()
	out, err := typed(t, append([]string{"predict", "--format", "csv"}, args...)...)
	if err != nil {
		t.Fatal(err)
	}
	rows, err := csv.NewReader(strings.NewReader(out)).ReadAll()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return rows
}

// A job that names no scaling copes with series of other sizes and with a trend. It predicts from
// every window, and names the series and the time after the usual columns.
func TestOneStepOfUnsteadySeries(t *testing.T) {
	const rest = "model: [flatten, dense: 1]\nloss: mse\noptimizer: {adam: 0.02}\nschedule: cosine\nepochs: 30\nglobal_batch: 32\nmetrics: [rmse]\n"
	const data = "target: sales, columns: {promotion: ignore}, window: 28, test: {fraction: 0.2}"
	job, path := forecaster(t, data, rest, shopDays("growing", 300, 100, 0.01, 0))
	evaluateSeries(t, job, path, 1)

	job, path = forecaster(t, data, rest, shopDays("market", 280, 1e5, 0, 0)+shopDays("kiosk", 280, 10, 0, 0))
	evaluateSeries(t, job, path, 2)
	rows := predictedTable(t, path, "--records", filepath.Join(filepath.Dir(job), "t.csv"))
	last := rows[len(rows)-1]
	if sales, _ := strconv.ParseFloat(last[1], 64); math.Abs(sales-10) > 0.5 || len(rows) != 1+2*(280-27) {
		t.Errorf("%d rows, the last is %v", len(rows), last)
	}
	if diff := cmp.Diff([][]string{{"line", "value", "error", "shop", "time", "step"}, {"561", last[1], "", "kiosk", "2023-10-09", "1"}}, [][]string{rows[0], last}); diff != "" {
		t.Error(diff)
	}
}

// The default forecaster takes a column that the rows of the future have as known in advance.
func TestDefaultForecaster(t *testing.T) {
	tier.From(t, tier.CI)
	future := "2024-01-01,kiosk,1,\n2024-01-02,kiosk,0,\n2024-01-01,market,0,\n2024-01-02,market,1,\n"
	job, path := forecaster(t, "target: sales, horizon: 2, smoothing: true", "epochs: 60\n", shopDays("kiosk", 364, 10, 0, 0.3)+shopDays("market", 364, 1e5, 0, 0.3)+future)
	e := evaluateSeries(t, job, path, 2)
	for _, s := range e.Series.Errors {
		if noise := map[string]float64{"kiosk": 0.2, "market": 2000}[s.Series]; s.RMSE > 2*noise || math.Abs(s.Coverage-0.8) > 0.12 {
			t.Errorf("%+v: expected an rmse near %v and a coverage near 0.8", s, noise)
		}
	}
	history := filepath.Join(filepath.Dir(job), "t.csv")
	rows := predictedTable(t, path, "--records", history)
	var got []string
	for i, want := range []float64{15, 10, 1e5, 1.5e5} {
		var v []float64
		for _, cell := range rows[1+i][3:7] {
			number, _ := strconv.ParseFloat(cell, 64)
			v = append(v, number)
		}
		if got = append(got, strings.Join(rows[1+i][:3], " ")); math.Abs(v[0]/want-1) > 0.06 || v[0] != v[2] || !slices.IsSorted(v[1:]) {
			t.Errorf("%v: expected ordered quantiles around %v", rows[1+i], want)
		}
	}
	want := []string{"kiosk 2024-01-01 1", "kiosk 2024-01-02 2", "market 2024-01-01 1", "market 2024-01-02 2", "shop,day,step,sales,sales_q0.1,sales_q0.5,sales_q0.9,sales_mean,error"}
	if diff := cmp.Diff(want, append(got, strings.Join(rows[0], ","))); diff != "" || len(rows) != 5 {
		t.Errorf("%d rows: %s", len(rows), diff)
	}
	for _, c := range [][]string{
		{"predict", "market  2024-01-02  step 2  sales "},
		{"predict", `"series":{"shop":"market"},"time":"2024-01-02","step":2,"forecast":{"sales":{"value":`, "--json"},
		{"eval", "SERIES  COLUMN  RMSE"},
	} {
		if out, err := typed(t, append([]string{c[0], path, "--records", history}, c[2:]...)...); err != nil || !strings.Contains(out, c[1]) {
			t.Errorf("%v: %v\n%s", c, err, out)
		}
	}
}

// Spare parts sell in a fifth of the days, 2.5 at a time: the median is 0 and the mean 0.5.
func TestForecastOfIntermittentDemand(t *testing.T) {
	tier.From(t, tier.CI)
	random, table := rand.New(rand.NewPCG(1, 1)), ""
	for part := range 40 {
		for d := range 60 {
			demand := 0
			if random.IntN(5) == 0 {
				demand = 1 + random.IntN(4)
			}
			table += fmt.Sprintf("%s,part%d,0,%d\n", time.Date(2023, 1, 2+d, 0, 0, 0, 0, time.UTC).Format(time.DateOnly), part, demand)
		}
	}
	job, path := forecaster(t, "target: sales, horizon: 3, smoothing: true, columns: {promotion: ignore}", "loss: {quantile: [0.1, 0.9]}\nepochs: 20\n", table)
	if _, err := typed(t, "validate", job, "--set", "start.weights="+path); err != nil {
		t.Errorf("continuing with a loss that names neither the median nor the mean: %v", err)
	}
	history := filepath.Join(filepath.Dir(job), "t.csv")
	means := func() (lowest, median, mean float64) {
		rows := predictedTable(t, path, "--records", history)[1:]
		for _, row := range rows {
			var v []float64
			for _, cell := range row[3:8] {
				number, _ := strconv.ParseFloat(cell, 64)
				v = append(v, number)
			}
			lowest, median, mean = min(lowest, slices.Min(v)), median+v[0]/float64(len(rows)), mean+v[4]/float64(len(rows))
		}
		return lowest, median, mean
	}
	if lowest, median, mean := means(); lowest < 0 || median > 0.05 || math.Abs(mean-0.5) > 0.1 {
		t.Errorf("the lowest forecast is %v, the median %v and the mean %v; want 0, 0 and 0.5", lowest, median, mean)
	}
	for format, want := range map[string]string{"text": ") mean 0.", "jsonl": `},"mean":0.`} {
		if out, err := typed(t, "predict", path, "--records", history, "--format", format); err != nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v\n%s", format, err, out)
		}
	}
	if _, err := typed(t, "export", path, "--onnx", filepath.Join(t.TempDir(), "m.onnx")); err != nil {
		t.Error(err)
	}
	write(t, history, shopHeader+shopDays("returns", 60, -10, 0, 0))
	if _, median, mean := means(); median > -5 || mean > -5 {
		t.Errorf("after a negative history, the median is %v and the mean %v; want about -11", median, mean)
	}
}

// Each of several columns keeps its own scale, and the test records come with their actual values.
func TestForecastOfSeveralColumns(t *testing.T) {
	job, path := forecaster(t, "target: [sales, promotion], horizon: [2, 3], window: 7, test: {last: 2}",
		"model: [flatten, dense]\nloss: mse\noptimizer: {adam: 0.02}\nschedule: cosine\nepochs: 30\nglobal_batch: 32\n", shopDays("market", 140, 1e5, 0, 0))
	rows := predictedTable(t, path, "--job", job)
	if got := strings.Join(rows[0], ","); got != "shop,day,step,sales,sales_actual,promotion,promotion_actual,error" || len(rows) != 3 {
		t.Fatal(rows)
	}
	for i, row := range rows[1:] {
		sales, _ := strconv.ParseFloat(row[3], 64)
		actual, _ := strconv.ParseFloat(row[4], 64)
		promotion, _ := strconv.ParseFloat(row[5], 64)
		if row[1] != fmt.Sprint("2023-05-", 20+i) || row[2] != fmt.Sprint(2+i) || !(math.Abs(sales/actual-1) < 0.1) || math.Abs(promotion) > 0.2 {
			t.Error(row)
		}
	}
}

func TestForecastFlags(t *testing.T) {
	file := filepath.Join(t.TempDir(), "t.csv")
	write(t, file, shopHeader+shopDays("kiosk", 100, 10, 0, 0.3))
	for flags, want := range map[string]string{
		"--quantiles 0.05,0.95": "quantiles: [0.05, 0.5, 0.95]",
		"--known promotion":     "known: promotion",
		"--horizon 5":           "horizon: [1, 5]",
		"--horizon 60":          "only 100 rows, of which 60 are held out",
	} {
		out, err := typed(t, append([]string{"init", file, "--target", "sales", "--time", "day"}, strings.Fields(flags)...)...)
		if got := fmt.Sprint(out, err); !strings.Contains(got, want) {
			t.Errorf("%s: %s\nwant %s", flags, got, want)
		}
	}
}

func TestForecastOutputForPeople(t *testing.T) {
	const rest = "model: [flatten, dense]\nloss: mse\noptimizer: adam\nepochs: 1\nglobal_batch: 32\n"
	job, path := forecaster(t, "target: sales, window: 7, horizon: [1, 3]", rest, shopDays("kiosk", 100, 10, 0, 0.3)+shopDays("market", 100, 20, 0, 0.3))
	t.Chdir(filepath.Dir(job))

	// Each step of each series counts as a prediction.
	if out, err := typed(t, "predict", path, "t.csv", "--out", "f.csv"); err != nil || out != "wrote 6 predictions to f.csv\n" {
		t.Errorf("predict: %v\n%s", err, out)
	}

	out := typedLine(t, "init t.csv --target sales --time day --by shop --horizon 3 --out auto.yaml")
	if !regexp.MustCompile(`\nday +time .*\nshop +series `).MatchString(out) || !strings.Contains(readText(t, "auto.yaml"), "day: ignore") {
		t.Errorf("init should print the roles of day and shop, and leave them out of the job's inputs:\n%s", out)
	}
}
