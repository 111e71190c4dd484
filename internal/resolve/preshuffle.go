package resolve

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/input/startmodel"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Whether a job is preshuffled depends on the size of its encoded records. So package dataset decides while it writes
// the shards, and a stage then records that in the job.

// Data returns the data section of a job as resolving reads it.
func Data(spec *job.Spec, root string) dataset.Spec {
	data := spec.Data
	if !leavesPreshuffleOpen(spec) {
		return data
	}

	// The stage draws compares the records with those of the start model, in their order.
	start, _ := startmodel.Read(spec, root) // loading the weights reports the error
	if start.Training == nil || start.Training.Draws <= 1 || spec.Has("draws") {
		data.Preshuffle = dataset.PreshuffleLarge
	}
	return data
}

func leavesPreshuffleOpen(spec *job.Spec) bool {
	mark := markOf(spec)
	needsOrder := spec.InOrder || spec.Draws > 1 || spec.FeedSteps > 0
	declines := spec.Has("preshuffle") || spec.Has("edition") && spec.Edition == edition.First
	return mark.Version.Table().Preshuffles && !mark.EndsDefaults() && !needsOrder && !declines
}

// preshuffle states the field for data that exceed a shuffle window, the only ones for which the default matters.
func (r *resolver) preshuffle(context.Context) (*job.Spec, error) {
	d, m := r.draft(), r.data.Train
	if leavesPreshuffleOpen(r.spec) && m.Records > shard.WindowFor(m.RecordBytes()) {
		d.Set("preshuffle", m.Preshuffled)
	}
	return d.Apply()
}
