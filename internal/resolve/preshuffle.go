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

	// A job keeps the order of its start model, whose records are recognized by a digest that depends on it.
	start, _ := startmodel.Read(spec, root) // loading the weights reports the error
	if start.Training == nil || start.Training.Data.Preshuffle == dataset.PreshuffleAlways {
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

// preshuffle states the field where it is true by default. It writes false only in the trial of normalize, so that
// a job that declines the default keeps saying so.
func (r *resolver) preshuffle(context.Context) (*job.Spec, error) {
	d, m := r.draft(), r.data.Train
	if m.Records > shard.WindowFor(m.RecordBytes()) && Data(r.spec, r.root).Preshuffle == dataset.PreshuffleLarge {
		d.Set("preshuffle", m.Preshuffled)
	}
	return d.Apply()
}
