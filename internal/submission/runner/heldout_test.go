package runner

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const forecastJob = `name: f
data: {format: series, train: t.csv, test: {last: 8}, target: y, window: 4}
model: [flatten, dense]
loss: {quantile: [0.1, 0.5, 0.9]}
optimizer: adam
epochs: 1
global_batch: 8
`

func TestShortfalls(t *testing.T) {
	type metrics = map[string]float64
	naive := metrics{"rmse": 90, "seasonal_rmse": 62.1}
	for _, c := range []struct {
		test, naive, baseline metrics
		intervals             *heldout.Intervals
		want                  string
	}{
		{test: metrics{"rmse": 60, "coverage": 0.75}, naive: naive},
		{test: metrics{"rmse": 64}, naive: naive, want: "does not beat the last-season baseline: test rmse 64"},
		{test: metrics{"mae": 5}, naive: metrics{"rmse": 9, "mae": 4}, want: "does not beat the last-value baseline: test mae"},
		{test: metrics{"rmse": 60, "coverage": 0.54}, naive: naive, want: "80 % intervals cover only 54 % of the test rows; `--set calibrate=true`"},
		{test: metrics{"coverage": 0.54}, intervals: &heldout.Intervals{Level: 0.8, Checked: new(0.78)}},
		{test: metrics{"coverage": 0.54}, intervals: &heldout.Intervals{Level: 0.8, Checked: new(0.6)}, want: "covered only 60 % of the test rows"},
		{test: metrics{"ndcg_at_10": 0.1}, naive: metrics{"ndcg_at_10": 0.2}, want: "does not beat the most popular items"},
		{test: metrics{"price/rmse": 3}, baseline: metrics{"price/rmse": 4}},
		{test: metrics{"price/rmse": 4}, baseline: metrics{"price/rmse": 4}, want: "does not beat its baseline: test price/rmse"},
		{test: metrics{"accuracy": 0.5}, baseline: metrics{"accuracy": 0.6}, want: "more training data"},
		{test: metrics{"accuracy": 0.96}, baseline: metrics{"accuracy": 0.95}},
		{test: metrics{"accuracy": 0.95, "roc_auc": 0.8}, baseline: metrics{"accuracy": 0.95}, want: "predict --threshold"},
	} {
		j := &pb.Job{SpecYaml: []byte(forecastJob), Naive: c.naive, Baseline: c.baseline, History: []*pb.EpochResult{{TestLoss: new(1.0), TestMetrics: c.test}}}
		got := Shortfalls(j, &heldout.Result{Intervals: c.intervals})
		if len(got) != min(len(c.want), 1) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

// Intervals that cover more than their level may still be widened, and the output says why.
func TestOutputExplainsCalibration(t *testing.T) {
	for want, c := range map[string]heldout.Intervals{
		"84 % of the held-out rows; the model makes them 0.9 times":   {Calibrated: 0.801, Factors: []float64{0.9}},
		"should cover 90 %, as no value falls below a lower end of 0": {Calibrated: 0.9, Factors: []float64{1.3}, Zeros: true},
		"should cover 88 %, as those rows are few":                    {Calibrated: 0.88, Factors: []float64{1.1}},
	} {
		c.Level, c.Uncalibrated = 0.8, 0.84
		if got := intervalLines(&c)[0]; !strings.Contains(got, want) {
			t.Errorf("%s\nwant %s", got, want)
		}
	}
}

func TestOutputNamesRefit(t *testing.T) {
	for steps, want := range map[int64]string{0: "with `--set data.refit=true` it does", 9: "has learned from all rows"} {
		j := &pb.Job{SpecYaml: []byte(forecastJob), History: []*pb.EpochResult{{RefitSteps: steps}}}
		if got := HeldOutLines(j, nil); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("with a refit of %d steps: %q", steps, got)
		}
	}
}

func TestOutputNamesCalibrationOnlyIfItApplies(t *testing.T) {
	for text, want := range map[string]bool{
		forecastJob: true,
		strings.Replace(forecastJob, "{quantile: [0.1, 0.5, 0.9]}", "mse", 1): false,
		strings.Replace(forecastJob, "test: {last: 8}, ", "", 1):              false,
	} {
		j := &pb.Job{SpecYaml: []byte(text + "calibrate: true\n")}
		got := strings.Join(HeldOutLines(j, nil), "\n")
		if !specOf(j).Calibrate || strings.Contains(got, "applies their calibration") != want {
			t.Errorf("%sgives %q", text, got)
		}
	}
}
