package resolve

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Preshuffling shuffles the training records once, before they are stored. Whether a job needs it depends on the size
// of its encoded records. Package dataset therefore decides while it writes the shards, and a later stage records the
// decision in the job.

// Data returns the job's data section in the form in which this package passes it to package dataset. Unless the job
// sets the field "preshuffle", the result allows the records of a large dataset to be shuffled once before they are
// stored.
func Data(spec *job.Spec, root string) dataset.Spec {
	data := spec.Data
	if !leavesPreshuffleOpen(spec) {
		return data
	}

	// Records that hold several epochs back to back must stay in order; see resolver.draws.
	start, _ := startmodel.Read(spec, root) // Ignore the error: it is reported later, when the weights are loaded.
	if start.Training == nil || start.Training.Draws <= 1 {
		data.Preshuffle = dataset.PreshuffleLarge
	}
	return data
}

func leavesPreshuffleOpen(spec *job.Spec) bool {
	needsOrder := spec.InOrder || spec.Draws > 1 || spec.FeedSteps > 0
	declines := spec.Has("preshuffle") || !(&draft.Draft{Spec: spec}).MayUseNewFields()
	return !defaults.Of(spec).Resolved && !needsOrder && !declines
}

// preshuffle writes "preshuffle: true" into a job whose training records were preshuffled by default.
func (r *resolver) preshuffle(context.Context) (*job.Spec, error) {
	d := r.draft()
	if r.data.Train.Preshuffled {
		d.Set("preshuffle", true)
	}
	return d.Apply()
}
