// Package jobview prints a job while it runs and when it has ended: a progress bar, one line per epoch,
// and the validation and test results. All commands that follow a job share it.
package jobview

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Healthy jobs repeat a step now and then. The result mentions repeats from this number and this fraction of the steps on.
const (
	minRepeats          = 5
	minRepeatedFraction = 0.05
)

// Watch shows a job until it has ended, and returns it.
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
// learned is from the model file, or nil if that is not at hand.
func Conclude(j *pb.Job, out io.Writer, learned *model.HeldOut, baselines ...*dataset.Baseline) error {
	if err := runner.ClusterOutcome(j); err != nil {
		return err
	}
	var lines []string
	if n := j.GetRepeatedSteps(); n >= minRepeats && float64(n) >= minRepeatedFraction*float64(runner.FinishedSteps(j)) {
		lines = append(lines, "repeated steps "+display.Thousands(n)+": gradients grew suddenly, which cost time; the learning rate may be too high")
	}
	e := runs.OfModel(j.GetHistory())
	if text := compareWithStart(runs.Start(j.GetHistory()), e); text != "" {
		lines = append(lines, text)
	}
	if e != nil && e.ValidationLoss != nil {
		lines = append(lines, "validation loss "+display.Number(e.GetValidationLoss()))
		lines = append(lines, display.MetricTexts("validation ", e.GetValidationMetrics())...)
	}
	if e != nil && e.TestLoss != nil {
		lines = append(lines, "test loss "+display.Number(e.GetTestLoss()))
		lines = slices.Concat(lines, display.MetricTexts("test ", e.GetTestMetrics()), NaiveTexts(j.GetNaive(), e.GetTestMetrics()))
	}
	for _, b := range baselines {
		lines = append(lines, b.String())
	}
	lines = append(lines, runner.HeldOutLines(j, learned)...)
	for _, text := range runner.Shortfalls(j, learned) {
		lines = append(lines, "warning: "+text)
	}
	return display.Lines(out, append(lines, "weights sha256:"+j.GetWeightsSha256()))
}

// compareWithStart returns a sentence if the model is worse than its start weights, or else "".
// model is the result of the model's parameters.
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
