package resolve

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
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

	start, _ := startmodel.Read(spec, root) // Ignore the error: it is reported later, when the weights are loaded.
	if !keepsOrderOf(start.Training, markOf(spec).Version.Table()) {
		data.Preshuffle = dataset.PreshuffleLarge
	}
	return data
}

// keepsOrderOf reports whether a job must leave its records in the order of their files, because the job that trained
// its start model did so. That earlier job may be nil.
func keepsOrderOf(earlier *job.Spec, t defaults.Table) bool {
	switch {
	case earlier == nil:
		return false
	case t.MixesSortedData: // Records that hold several epochs back to back must stay in order; see resolver.draws.
		return earlier.Draws > 1
	}
	return earlier.Data.Preshuffle != dataset.PreshuffleAlways
}

func leavesPreshuffleOpen(spec *job.Spec) bool {
	mark := markOf(spec)
	needsOrder := spec.InOrder || spec.Draws > 1 || spec.FeedSteps > 0
	declines := spec.Has("preshuffle") || spec.Has("edition") && spec.Edition == edition.First
	return mark.Version.Table().Preshuffles && !mark.EndsDefaults() && !needsOrder && !declines
}

// preshuffle writes "preshuffle: true" into a job whose training records were preshuffled by default.
//
// It writes false only when normalize runs the stages on a copy of the job without its default values. normalize then
// sees that the field is needed, and keeps the user's explicit "preshuffle: false".
func (r *resolver) preshuffle(context.Context) (*job.Spec, error) {
	d, m := r.draft(), r.data.Train
	if m.Records > shard.WindowFor(m.RecordBytes()) && Data(r.spec, r.root).Preshuffle == dataset.PreshuffleLarge {
		d.Set("preshuffle", m.Preshuffled)
	}
	return d.Apply()
}
