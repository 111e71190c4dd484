package prepare

import (
	"context"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

const (
	// The training that measures new values uses at most about this many rows. A pretrained model is much slower, and
	// needs fewer.
	maxMeasuredRows, maxMeasuredRowsPretrained = 100_000, 10_000
)

// NewValues is the plan for a second training, which measures a model on new values of a column whose groups explain
// the target.
type NewValues struct {
	Column string `json:"column"`
	Values int    `json:"values"` // the number of distinct values, counted up to a few thousand
	// Unmeasured says why there can be no second training. It is empty if there can.
	Unmeasured string `json:"unmeasured,omitempty"`
	// Sample is the approximate number of rows to use, or 0 for all.
	Sample int64 `json:"sample,omitempty"`
}

// NewValues returns the plan for the job's second score. It returns nil if the table needs none, or if the job's first
// score does not come from rows that are drawn at random. It reads the table once.
func (j *Job) NewValues(ctx context.Context) *NewValues {
	data := j.Spec.Data
	test, validation := data.Test, data.Validation
	isRandom := test.Fraction > 0 || test.Folds > 0 || test.IsZero() && validation.Fraction > 0
	// An empty group is how a job says that only known values matter.
	if !isRandom || j.Spec.Has("data.test.group") || data.Group()+test.Time+validation.Time+test.NewValues != "" {
		return nil
	}
	groups := dataset.FindGroups(ctx, data, j.Root)
	if groups.Column == "" {
		return nil
	}

	n := &NewValues{Column: groups.Column, Values: groups.Values}
	limit := int64(maxMeasuredRows)
	if len(j.Spec.Pretrained) > 0 {
		limit = maxMeasuredRowsPretrained
	}
	switch {
	case !groups.CanHoldOut():
		n.Unmeasured = fmt.Sprintf("its %d values are too few to hold some out", groups.Values)
	case j.Spec.Start.Weights != "":
		n.Unmeasured = "the model in start.weights may already know all of its values"
	case j.Train.Manifest.Records > limit:
		n.Sample = limit
	}
	return n
}

// TestingNewValues returns the same job, but with one fold of the column's values as its test set.
func (j *Job) TestingNewValues(n *NewValues, fold, folds int) (*job.Spec, error) {
	test := map[string]any{"new_values": n.Column, "fold": fold, "folds": folds, "seed": j.Spec.Data.Test.Seed}
	if n.Sample > 0 {
		test["sample"] = n.Sample
	}
	for _, key := range []string{"column", "copies"} {
		if value := j.Spec.Value("data.test." + key); value != nil {
			test[key] = value
		}
	}
	name := fmt.Sprintf("%.50s-new-values", j.Spec.Name) // A name has at most 63 characters.
	settings := []job.Setting{{Path: "name", Value: name}, {Path: "data.test", Value: test}, {Path: "data.refit"}}
	if n.Sample > 0 {
		settings = append(settings, j.fitted().SampleSettings(n.Sample, folds)...)
	}
	return j.Spec.With(settings...)
}
