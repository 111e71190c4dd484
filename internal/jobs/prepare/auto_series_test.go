package prepare

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

// daily returns rows that begin with consecutive dates.
func daily(days int, rest func(day int) string) (rows string) {
	for i := range days {
		rows += time.Date(2023, 1, 1+i, 0, 0, 0, 0, time.UTC).Format(time.DateOnly) + "," + rest(i) + "\n"
	}
	return rows
}

// forecastOf resolves the automatic job that forecasts a week of the column sales.
func forecastOf(t *testing.T, table string, overrides ...string) *Job {
	t.Helper()
	root := t.TempDir()
	if err := os.WriteFile(filepath.Join(root, "t.csv"), []byte(table), 0o644); err != nil {
		t.Fatal(err)
	}
	j, err := autoJob(t, root, append([]string{"data={format: series, train: t.csv, target: sales, time: day, horizon: 7}"}, overrides...)...)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

// noise has no weekly pattern.
func noise(day int) float64 { return float64(day*day*day%101) / 100 }

func TestHeldOutTargetsDoNotChooseTheForecaster(t *testing.T) {
	resolve := func(weekly float64) *Job {
		return forecastOf(t, "day,sales\n"+daily(200, func(day int) string {
			if day < 140 {
				return fmt.Sprint(noise(day))
			}
			return fmt.Sprint(noise(day) + weekly*float64(day%7))
		}), "data.smoothing=true")
	}
	a, b := resolve(0), resolve(100)
	if got, want := string(b.Spec.Canonical()), string(a.Spec.Canonical()); got != want {
		t.Errorf("with other held-out targets, the job is\n%s\nwant\n%s", got, want)
	}
	if b.Train.Manifest.Shards[0].SHA256 != a.Train.Manifest.Shards[0].SHA256 {
		t.Error("the training records depend on the held-out targets")
	}
}

func TestKnownColumnsNeedAHorizonOfFutureRows(t *testing.T) {
	for future, want := range map[int]bool{1: false, 7: true} {
		j := forecastOf(t, "day,revenue,sales\n"+daily(200+future, func(day int) string {
			if day >= 200 {
				return "1.5,"
			}
			return fmt.Sprint(3*noise(day), ",", noise(day))
		}))
		known, warned := j.Spec.Has("data.known"), j.Table.Column("revenue").Leak != ""
		if known != want || warned != want {
			t.Errorf("with %d rows without a target, revenue is known: %v, and a leak: %v; want %v", future, known, warned, want)
		}
	}
}

func TestShortSeriesDoNotOutvoteTheNaiveForecast(t *testing.T) {
	table := "day,shop,sales\n"
	for shop, days := range []int{100, 3, 2} {
		table += daily(days, func(day int) string { return fmt.Sprint("shop", shop, ",", noise(day)+float64(day%7)) })
	}
	if text := string(forecastOf(t, table, "data.by=shop", "data.smoothing=false").Spec.Canonical()); !strings.Contains(text, "naive") {
		t.Errorf("the job has no path of the naive forecast:\n%s", text)
	}
}

// A job file gets smoothing and the mean unless it declines.
func TestForecasterOfAJobFile(t *testing.T) {
	table := "day,sales\n" + daily(100, func(day int) string { return fmt.Sprint(noise(day)) })
	for _, c := range []struct {
		set           string
		rows, outputs int // of the input beyond the window, and for each step
	}{
		{"model=auto", 5 * 7, 4},
		{"data.smoothing=false", 0, 4},
		{"model.auto.one_line=false", 0, 4},
		{"loss={quantile: {quantiles: [0.1, 0.5, 0.9], mean: false}}", 5 * 7, 3},
		{"loss={quantile: {quantiles: [0.5], mean: false}}", 5 * 7, 1},
	} {
		j := forecastOf(t, table, "data.window=14", c.set)
		if in, out := j.Train.Manifest.Input.Shape, j.Plan.Outputs()[0].Value.Shape; in[0] != 14+c.rows || !slices.Equal(out, []int{7, c.outputs}) {
			t.Errorf("%+v: the input is %v, the output %v", c, in, out)
		}
	}
}

func TestAJobFileGivesTheForecasterOfTheOneLineCommand(t *testing.T) {
	root := forecastOf(t, "day,sales\n"+daily(100, func(day int) string { return fmt.Sprint(noise(day)) })).Root
	complete := func(oneLine bool, overrides ...string) (fields string) {
		spec, err := job.Decode("job.yaml", []byte("name: auto\ndata: {train: t.csv, target: sales, time: day, horizon: 7}\n"), overrides)
		if err == nil {
			spec.Auto.OneLine = oneLine
			spec, _, err = Complete(t.Context(), spec, root)
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range job.Schema() {
			fields += fmt.Sprintln(f.Name, spec.Value(f.Name))
		}
		return fields
	}
	if got, want := complete(false), complete(true); got != want {
		t.Errorf("the job file gives\n%s\nthe command\n%s", got, want)
	}
}

func TestUnevenTimesAreNotGaps(t *testing.T) {
	table, at := "day,sales\n", 0
	for i := range 200 {
		at += []int{1, 2, 5, 5, 9}[i%5]
		table += fmt.Sprintln(at, ",", noise(i))
	}
	if text := string(forecastOf(t, table).Spec.Canonical()); !strings.Contains(text, "regular: false") {
		t.Errorf("the job takes the rows as evenly spaced:\n%s", text)
	}
}
