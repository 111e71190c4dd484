// Package jobview prints a job while it runs and when it has ended: a progress bar, the results of its epochs,
// and the validation and test results. All commands that follow a job share it.
package jobview

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/wrap"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A training step is repeated when its gradients overflow, which happens occasionally even in healthy jobs. These
// constants are a minimum number of repeated steps and a minimum fraction of all steps. A job's final summary mentions
// the repeated steps only if they reach both.
const (
	minRepeats          = 5
	minRepeatedFraction = 0.05
)

// Watch shows a job's progress until the job ends, and returns its final state.
func Watch(ctx context.Context, c *client.Client, r job.Reader, id string, out io.Writer, observers ...runner.Observer) (*pb.Job, error) {
	p := NewProgress(r, out)
	defer p.Close()
	return runner.Follow(ctx, c, id, append(slices.Clip(observers), p.Update)...)
}

// WatchJSON prints each update of a job as JSON, and returns an error unless the job succeeds.
func WatchJSON(ctx context.Context, c *client.Client, id string, out io.Writer) error {
	var last *pb.Job
	err := c.Watch(ctx, id, func(r *pb.WatchResponse) error {
		var errs []error
		for _, p := range r.GetPoints() {
			errs = append(errs, display.JSONLine(out, map[string]any{"point": jobjson.PointOf(p)}))
		}
		if r.GetJob() != nil {
			last = r.GetJob()
			errs = append(errs, display.JSONLine(out, map[string]any{"job": jobjson.JobOf(last)}))
		}
		return errors.Join(errs...)
	})
	if err != nil {
		return err
	}
	return runner.ClusterOutcome(last)
}

// Conclude prints the validation and test results of a job's model, or returns an error if the job did not succeed.
//
// The model file may store further results on the validation and test records, such as the scores of a language model's
// answers. The caller passes them as a [model.HeldOut], or nil if they are not available.
func Conclude(j *pb.Job, out io.Writer, learned *model.HeldOut, newValues *jobjson.NewValues, baselines ...*dataset.Baseline) error {
	if err := runner.ClusterOutcome(j); err != nil {
		return err
	}
	return display.Lines(out, conclusion(j, learned, newValues, baselines, display.TerminalWidth(out)))
}

// conclusion returns the lines of a job's final result. A width of 0 means that the output is not a terminal. A
// terminal gets a compact form, with one line per split and only one example of an answer that training changed.
func conclusion(j *pb.Job, learned *model.HeldOut, newValues *jobjson.NewValues, baselines []*dataset.Baseline, width int) (lines []string) {
	if n := j.GetRepeatedSteps(); n >= minRepeats && float64(n) >= minRepeatedFraction*float64(runner.FinishedSteps(j)) {
		lines = append(lines, "repeated steps "+display.Thousands(n)+": gradients grew suddenly, which cost time; the learning rate may be too high")
	}
	e := runs.Result(j)
	if text := compareWithStart(runs.Start(j.GetHistory()), e); text != "" {
		lines = append(lines, text)
	}
	if e != nil && e.ValidationLoss != nil {
		lines = append(lines, splitLines("validation", e.GetValidationLoss(), e.GetValidationMetrics(), width)...)
	}
	if e != nil && e.TestLoss != nil {
		lines = slices.Concat(lines, splitLines("test", e.GetTestLoss(), e.GetTestMetrics(), width), NaiveTexts(j.GetNaive(), e.GetTestMetrics()))
	}
	for _, b := range baselines {
		lines = append(lines, b.String())
	}
	lines = slices.Concat(lines, learnedLines(j, learned, width), runner.NewValuesLines(newValues))
	for _, text := range runner.Shortfalls(j, learned) {
		lines = append(lines, "warning: "+text)
	}

	var wrapped []string
	for _, line := range lines {
		wrapped = append(wrapped, wrap.Sentence(display.OneLine(line), width)...)
	}
	return append(wrapped, "weights sha256:"+j.GetWeightsSha256())
}

// splitLines formats the loss and the metrics of the validation or test split.
func splitLines(split string, loss float64, metrics map[string]float64, width int) []string {
	first := []string{split + " loss " + display.Number(loss)}
	if width == 0 {
		return append(first, display.MetricTexts(split+" ", metrics)...)
	}
	return display.WrapLine(strings.Join(append(first, display.MetricTexts("", metrics)...), display.Gap), width)
}

// learnedLines formats the additional results on a job's validation and test records, such as the scores of a language
// model's answers. On a terminal it shows only one example of an answer that training changed.
func learnedLines(j *pb.Job, learned *model.HeldOut, width int) []string {
	if width == 0 || learned == nil || learned.Answers == nil || len(learned.Answers.Changed) == 0 {
		return runner.HeldOutLines(j, learned)
	}
	brief, scores := *learned, *learned.Answers
	brief.Answers, scores.Changed = &scores, nil
	return append(runner.HeldOutLines(j, &brief), changeLines(learned.Answers.Changed[0], width)...)
}

// compareWithStart returns a warning if training has raised the validation or test loss by more than 1%, and ""
// otherwise. The arguments are the evaluation results of the initial weights and of the final model. There is no
// warning if early stopping has selected the model.
func compareWithStart(start, model *pb.EpochResult) string {
	if start == nil || start.GetSeen() {
		return ""
	}
	split, before, after := "test", start.GetTestLoss(), model.GetTestLoss()
	if start.ValidationLoss != nil {
		split, before, after = "validation", start.GetValidationLoss(), model.GetValidationLoss()
	}
	if !model.GetKept() && after > before+math.Abs(before)/100 {
		return fmt.Sprintf("warning: the %s loss rose from %s at the start to %s; try a lower learning rate, or set early_stop to keep the best parameters", split, display.Number(before), display.Number(after))
	}
	return ""
}
