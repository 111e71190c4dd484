package resolve

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobinput/weights"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// newValues lists the table columns that contain values unknown to the start model, such as new categories. A job
// learns from those values only if it sets start.grow.
type newValues struct {
	columns []string
	canGrow bool // true if the network can take additional input features
}

// newValuesOf finds the table columns with values that the model being continued has never seen. The manifest must
// describe the new data before they are adapted to that model. The result is empty if the job already specifies
// start.grow.
func newValuesOf(spec *job.Spec, old *weights.Origin, m *shard.Manifest) newValues {
	if old == nil || spec.Has("start.grow") || spec.Start.Vocabulary != "" {
		return newValues{}
	}
	columns := spec.Data.NewValues(m, old.Data)
	hasGrown := slices.ContainsFunc(old.Data.Fit.Columns, func(c shard.Column) bool { return len(c.Extensions) > 0 })
	// Older releases cannot read a model whose inputs were once extended with start.grow. A job that continues such a
	// model therefore gets start.grow even if its data have no new values.
	if len(columns) == 0 && !hasGrown {
		return newValues{}
	}

	for _, keepsTargets := range []bool{true, false} {
		grown := *m
		if spec.Data.Grow(&grown, old.Data, keepsTargets) != nil {
			continue
		}
		plan, err := withAnyTraining(spec, m).CheckInput(dataset.InputOf(&grown), placeholderSteps)
		if err != nil {
			continue
		}
		if inputs, _ := old.Ends(plan); !inputs {
			return newValues{}
		}
		return newValues{columns, old.CanGrow(plan, &grown)}
	}
	return newValues{columns: columns}
}

// withGrowth sets start.grow if the job must extend the inputs of the model that it continues, to cover new values in
// the data. The caller must then read the data again. A job that does not need the field is returned unchanged, so that
// older workers can still run it. A job that may not get this default is also returned unchanged.
func (n newValues) withGrowth(spec *job.Spec) (*job.Spec, error) {
	if !n.canGrow || !(&draft.Draft{Spec: spec}).MayUseNewFields() {
		return spec, nil
	}

	next, err := spec.With(job.Setting{Path: "start.grow", Value: true})
	if err != nil {
		return nil, err
	}
	return stage{origin: defaults.Default, reason: "the data have values that are new to the start model, or its inputs have grown before"}.record(spec, next), nil
}

// warnings returns a warning about the columns whose new values the job will not learn. A job with start.grow gets no
// warning.
func (n newValues) warnings() []dataset.Warning {
	if len(n.columns) == 0 {
		return nil
	}

	advice := "the model's layers cannot take new features, so train a new model to learn them"
	if n.canGrow {
		advice = "use " + remedy.Set("start.grow", true) + " to learn them"
	}
	return []dataset.Warning{{Field: "start.weights", Message: fmt.Sprintf(
		"the columns %s have values that are new to the start model, such as other categories, or numbers beyond its range; %s", someNames(n.columns), advice)}}
}

// someNames formats up to ten names for a message, and adds the number of omitted names.
func someNames(names []string) string {
	const most = 10
	if len(names) > most {
		return fmt.Sprintf("%q and %d more", names[:most], len(names)-most)
	}
	return fmt.Sprintf("%q", names)
}
