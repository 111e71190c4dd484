package resolve

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/input/startmodel"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// splitter returns the job with the first splitter if its start model had that, so that the same
// data are split as they were.
func (r *resolver) splitter(context.Context) (*job.Spec, error) {
	spec, old := r.spec, r.start
	drawn := spec.Data.Test.Fraction+spec.Data.Validation.Fraction > 0
	first := old.Data != nil && old.Data.Fit.Splitter == 0 && !old.Imported() && (old.Training == nil || old.Training.Data.Splitter == 1)
	if !drawn || !first || spec.Data.Splitter != 0 || spec.Has("data.splitter") || !dataset.Has(spec.Data.Format, "splitter") {
		return spec, nil
	}
	if with, err := spec.With(job.Setting{Path: "data.splitter", Value: 1}); err == nil { // it lacks some kinds of split
		return with, nil
	}
	return spec, nil
}

// draws gives a job the draws of its start model and their order, if it has the same training records.
// Other records need not consist of draws.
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

// drawRecords returns how many of a job's training records belong to one epoch.
func drawRecords(spec *job.Spec, all int64) int { return max(int(all)/max(spec.Draws, 1), 1) }

// InTrainingFile reports whether a split has no files of its own.
func InTrainingFile(f dataset.Files) bool { return f.Path == "" && f.Images == "" }
