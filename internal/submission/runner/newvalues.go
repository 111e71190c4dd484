package runner

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// newValueFolds makes a single training hold out a fifth of the values, like the default test set.
const newValueFolds = 5

// MeasureNewValues returns the second score of a job that has been trained (see [jobjson.NewValues]), or nil if the job
// needs none. If the job is a fold of a cross-validation, the second training holds out the same fold of the values.
//
// It uses a cluster or a connection of its own. The user already has the first result, so a failure or an interruption
// is only recorded as the reason why there is no second one.
func (t Target) MeasureNewValues(ctx context.Context, given *jobfile.Job) *jobjson.NewValues {
	_, isTable := given.Spec.Data.Options.(*dataset.CSV)
	if !isTable || given.Spec.Data.Test.Path != "" { // Such a job needs none, so do not read its data to find that out.
		return nil
	}

	reading, end := display.Reading(ctx, t.Log)
	j, err := given.Resolve(reading)
	end()
	if err != nil { // The data exist only on the cluster.
		return nil
	}
	plan := j.NewValues(ctx)
	if plan == nil {
		return nil
	}
	n := &jobjson.NewValues{Column: plan.Column, Unmeasured: plan.Unmeasured, Sample: plan.Sample}
	if n.Unmeasured != "" {
		return n
	}

	fold, folds := j.Spec.Data.Test.Fold, j.Spec.Data.Test.Folds
	if folds == 0 {
		fold, folds = 1, newValueFolds
		display.Warn(t.Log, fmt.Sprintf("lockstep: training a second time, to measure the model on new values of %q", n.Column))
	}
	spec, err := j.TestingNewValues(plan, fold, folds)
	if err == nil {
		t.Started = nil // The first training has served the web UI.
		err = t.With(ctx, func(ctx context.Context, c *Conn) error {
			return c.trainNewValues(ctx, &jobfile.Job{Spec: spec, Root: given.Root}, n)
		})
	}

	switch {
	case err == nil:
	case errors.Is(ctx.Err(), context.Canceled):
		n.Unmeasured = "the second training was interrupted"
	default:
		n.Unmeasured = "the second training failed: " + display.OneLine(err.Error())
	}
	return n
}

// trainNewValues trains a job, stores its test results in n, and deletes the job, whose model nobody needs.
func (c *Conn) trainNewValues(ctx context.Context, given *jobfile.Job, n *jobjson.NewValues) error {
	answer, err := c.QueueJob(ctx, given, &pb.SubmitRequest{JobYaml: given.Spec.Text(), FileName: given.Spec.Name, DataRoot: given.Root})
	if err != nil {
		return err
	}
	j, err := c.Await(ctx, answer.GetJobId())
	if err != nil {
		return err
	}
	if err := Outcome(j); err != nil {
		return err
	}

	r := NewResult(j, 0, 0)
	n.Loss, n.Metrics = r.Loss, r.Metrics
	_ = c.Delete(ctx, j.GetId()) // Ignore the error: a job that stays on the cluster does no harm.
	return nil
}

// NewValuesLines returns the lines that follow a job's usual score: its second score, and what that means. n may be nil.
func NewValuesLines(n *jobjson.NewValues) []string {
	if n == nil {
		return nil
	}
	known := fmt.Sprintf("the values of %q repeat and explain much of the target, so the usual score holds only for values that the model knows", n.Column)
	if n.Unmeasured != "" {
		return []string{known + "; there is no score for new values, because " + n.Unmeasured}
	}

	training := "a second training"
	if n.Sample > 0 {
		training += " on " + display.Thousands(n.Sample) + " rows"
	}
	score := []string{"loss " + display.Number(float64(n.Loss))}
	for _, name := range slices.Sorted(maps.Keys(n.Metrics)) {
		score = append(score, name+" "+display.Number(float64(n.Metrics[name])))
	}
	return []string{fmt.Sprintf("test on new values of %q: %s", n.Column, strings.Join(score, display.Gap)),
		known + "; the score for new values comes from " + training + " that left some out"}
}
