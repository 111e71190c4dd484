package resolve

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// splitter selects version 1 of the algorithm that splits off held-out records if the start model was trained with that
// version. The same data are then split in the same way as before.
func (r *resolver) splitter(context.Context) (*job.Spec, error) {
	spec, old := r.spec, r.start
	drawn := spec.Data.Test.Fraction+spec.Data.Validation.Fraction > 0
	first := old.Data != nil && old.Data.Fit.Splitter == 0 && !old.Imported() && (old.Training == nil || old.Training.Data.Splitter == 1)
	if !drawn || !first || spec.Data.Splitter != 0 || spec.Has("data.splitter") || !dataset.Has(spec.Data.Format, "splitter") {
		return spec, nil
	}
	// Version 1 does not support every kind of split. In that case, leave the job unchanged.
	if with, err := spec.With(job.Setting{Path: "data.splitter", Value: 1}); err == nil {
		return with, nil
	}
	return spec, nil
}

// draws copies the job fields "draws" and "shuffle" from the model that the job continues, but only if the training
// records are the same. The field "draws" is the number of epochs that the training set holds back to back, so it
// describes one particular dataset.
func (r *resolver) draws(context.Context) (*job.Spec, error) {
	spec, start := r.spec, r.start
	old := start.Training
	if old == nil || old.Draws <= 1 || spec.Has("draws") || start.Splits[shard.Train].SHA256 != startmodel.Digest(r.data.Train) {
		return spec, nil
	}
	h := &heir{draft.Draft{Spec: spec}, start}
	h.copy(old, "draws", "shuffle")
	return h.Apply()
}

// drawRecords returns the number of training records per epoch. That is less than the total if the training set holds
// several epochs back to back, as the job field "draws" indicates.
func drawRecords(spec *job.Spec, all int64) int { return max(int(all)/max(spec.Draws, 1), 1) }

// InTrainingFile reports whether a split has no files of its own, so that any records it has are held out of the
// training file.
func InTrainingFile(f dataset.Files) bool { return f.Path == "" && f.Images == "" }
