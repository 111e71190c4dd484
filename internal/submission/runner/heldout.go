package runner

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// coverageSlack is the tolerance for prediction intervals that contain too few of the true values. The user is
	// warned if the measured fraction is below the intervals' nominal level by more than this.
	coverageSlack = 0.1
	// usefulAUC is the minimum ROC AUC at which a classifier with poor accuracy is still worth trying with a lower
	// decision threshold.
	usefulAUC = 0.6
)

// specOf decodes a job's settings. It returns an empty Spec if this program cannot decode them, for example because the
// job uses custom layers.
func specOf(j *pb.Job) *job.Spec {
	spec, err := job.Reader{}.Decode(j.GetName(), j.GetSpecYaml(), nil)
	if err != nil {
		return &job.Spec{}
	}
	return spec
}

// HeldOutLines returns summary lines on how a successful job used its validation and test data, such as for calibration
// or for choosing a threshold. The second argument holds those results from the model file, and may be nil.
func HeldOutLines(j *pb.Job, learned *heldout.Result) (lines []string) {
	spec := specOf(j)
	switch {
	case learned != nil && learned.Intervals != nil:
		lines = intervalLines(learned.Intervals)
	case learned != nil && learned.Threshold != nil:
		lines = thresholdLines(learned.Threshold)
	case learned != nil && learned.Labels != nil:
		lines = []string{labelThresholdsLine(learned.Labels)}
	case learned != nil:
		lines = tasks.Report(*learned)
	case calibrates(spec):
		lines = []string{"coverage is that of the network's quantiles; predict applies their calibration"}
	}
	if learned != nil && learned.Temperature != nil {
		lines = slices.Insert(lines, 0, temperatureLine(learned.Temperature))
	}
	series := tasks.Of(spec).Reads == task.Series
	ownRows := func(f dataset.Files) bool { return !f.IsZero() && f.Path == "" }
	if RefitSteps(j) > 0 {
		lines = append(lines, "refit: the model has learned from all rows of data.train; the results above are from before it saw the held-out ones")
	} else if series && (ownRows(spec.Data.Test) || ownRows(spec.Data.Validation)) {
		lines = append(lines, "the model has not learned from the newest rows, which are held out; with "+remedy.Set("data.refit", true)+" it does")
	}
	return lines
}

// calibrates reports whether a job calibrates its prediction intervals. Unlike prepare.Job.Calibrates, it does not need
// the job's data.
func calibrates(spec *job.Spec) bool {
	net := nn.Spec{Loss: spec.Net.Loss}
	if len(spec.Net.Outputs) == 1 {
		net.Loss = spec.Net.Outputs[0].Loss
	}
	return spec.Calibrate && len(net.Quantiles()) > 1 && !(spec.Data.Test.IsZero() && spec.Data.Validation.IsZero())
}

func temperatureLine(t *heldout.Temperature) string {
	from := fmt.Sprintf("%d training and %d validation", t.Training, t.Validation)
	if t.Training == 0 {
		from = fmt.Sprintf("%d validation", t.Validation)
	} else if t.Validation == 0 {
		from = fmt.Sprintf("%d training", t.Training)
	}
	return fmt.Sprintf("calibration: temperature %v, estimated from %s records; %s turns it off", t.Value, from, remedy.Set("calibrate", false))
}

func intervalLines(c *heldout.Intervals) []string {
	factors := fmt.Sprint(slices.Min(c.Factors))
	if most := slices.Max(c.Factors); most != slices.Min(c.Factors) {
		factors += fmt.Sprint(" to ", most)
	}
	check := "no other rows are left to check that; data.test and data.validation together would"
	if c.Checked != nil {
		check = fmt.Sprintf("calibrated on the validation rows alone, they cover %s of the test rows", percent(*c.Checked))
	}
	aim := ""
	if c.Uncalibrated > c.Level-0.01 && percent(c.Calibrated) != percent(c.Level) {
		// The intervals already reach their nominal level, so explain why they are widened anyway.
		reason := "those rows are few"
		if c.Zeros {
			reason = "no value falls below a lower end of 0"
		}
		aim = fmt.Sprintf(" and should cover %s, as %s", percent(c.Calibrated), reason)
	}
	return []string{fmt.Sprintf("calibration: the %s intervals covered %s of the held-out rows%s; the model makes them %s times as wide",
		percent(c.Level), percent(c.Uncalibrated), aim, factors), "calibration: " + check}
}

func percent(fraction float64) string { return fmt.Sprintf("%.0f %%", 100*fraction) }

func thresholdLines(t *heldout.Threshold) []string {
	split, f := "validation", t.Validation
	if t.Test != nil {
		split, f = "test", *t.Test
	}
	precision, recall := display.Number(f.Precision()), display.Number(f.Recall())
	scores := fmt.Sprintf("precision %s (%d of %d), recall %s (%d of %d)", precision, f.Correct, f.Predicted, recall, f.Correct, f.Actual)
	if f.Weights.Actual+f.Weights.Predicted > 0 {
		scores = fmt.Sprintf("precision %s, recall %s, both with the weights of the rows", precision, recall)
	}
	return []string{
		fmt.Sprintf("threshold %v for %q has the best F1 on the validation data; predict --threshold auto uses it", t.Probability, t.Class),
		"at that threshold: " + split + " " + scores,
	}
}

func labelThresholdsLine(t *heldout.LabelThresholds) string {
	thresholds := fmt.Sprint("threshold ", t.Common)
	if len(t.Own) > 0 {
		thresholds += ", with exceptions for " + display.Plural(len(t.Own), "label") + ","
	}
	split := "validation"
	if t.Split == shard.Train {
		split = "training"
	}
	return fmt.Sprintf("%s was chosen on the %s data; the results above and all predictions use it", thresholds, split)
}

// Shortfalls returns a warning for each baseline that a job's model does not beat on held-out data. It adds a warning
// if the model's prediction intervals cover too few values. The second argument holds the calibration results from the
// model file, and may be nil.
func Shortfalls(j *pb.Job, learned *heldout.Result) (warnings []string) {
	e := runs.Result(j)
	split, measured := "test", e.GetTestMetrics()
	if measured == nil && specOf(j).Data.Test.IsZero() {
		split, measured = "validation", e.GetValidationMetrics()
	}
	rival, baselines := "its baseline", j.GetBaseline()
	if len(j.GetNaive()) > 0 {
		rival, baselines = bestNaive(j.GetNaive(), measured)
	}
	for _, name := range slices.Sorted(maps.Keys(baselines)) {
		own, ok := measured[name]
		if lower := strings.HasSuffix(name, "rmse") || strings.HasSuffix(name, "mae"); !ok || lower && own < baselines[name] || !lower && own > baselines[name] {
			continue
		}
		advice := "more training data or other inputs may help"
		if name == "accuracy" && measured["roc_auc"] >= usefulAUC {
			advice = "its roc_auc shows that it ranks the records well, so try `lockstep predict --threshold`"
		}
		warnings = append(warnings, fmt.Sprintf("the model does not beat %s: %s %s %s against %s; %s",
			rival, split, name, display.Number(own), display.Number(baselines[name]), advice))
	}
	return append(warnings, coverageWarnings(j, split, measured, learned)...)
}

// bestNaive chooses the naive baseline to compare a model with, and returns its description and score. For a
// recommender, the baseline recommends the most popular items. For a forecaster, it is either the last value or the last
// season, whichever is better on the first metric that the model also reports.
func bestNaive(naive, measured map[string]float64) (string, map[string]float64) {
	if ndcg, recommends := naive["ndcg_at_10"]; recommends {
		return "the most popular items", map[string]float64{"ndcg_at_10": ndcg}
	}
	for _, name := range []string{"rmse", "mae", "accuracy"} {
		last, ok := naive[name]
		if _, both := measured[name]; !ok || !both {
			continue
		}
		if seasonal, ok := naive[shard.SeasonalPrefix+name]; ok && seasonal < last {
			return "the last-season baseline", map[string]float64{name: seasonal}
		}
		return "the last-value baseline", map[string]float64{name: last}
	}
	return "", nil
}

func coverageWarnings(j *pb.Job, split string, measured map[string]float64, learned *heldout.Result) []string {
	if learned != nil && learned.Intervals != nil {
		if c := learned.Intervals; c.Checked != nil && *c.Checked < c.Level-coverageSlack {
			return []string{fmt.Sprintf("even after calibration, the %s prediction intervals covered only %s of the test rows, because the errors have grown since the validation rows. "+
				"The model's calibration includes those rows, but errors may grow further", percent(c.Level), percent(*c.Checked))}
		}
		return nil
	}
	coverage, ok := measured["coverage"]
	if !ok {
		return nil
	}
	spec := specOf(j)
	levels := spec.Net.Quantiles()
	if len(levels) < 2 || spec.Calibrate || coverage >= levels[len(levels)-1]-levels[0]-coverageSlack {
		return nil
	}
	return []string{fmt.Sprintf("the %s intervals cover only %s of the %s rows; %s widens them",
		percent(levels[len(levels)-1]-levels[0]), percent(coverage), split, remedy.Set("calibrate", true))}
}
