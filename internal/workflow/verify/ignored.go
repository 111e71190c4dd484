package verify

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// absentColumns returns the ignored columns that are in the model's recorded job but missing from the current table.
// They have been removed from the prepared job.
func absentColumns(recorded *job.Spec, j *prepare.Job) []string {
	kept := j.Spec.Keys("data.columns")
	return slices.DeleteFunc(recorded.Keys("data.columns"), func(name string) bool { return slices.Contains(kept, name) })
}

// restoreColumns rewrites a retrained model with the recorded job's column list, and saves it to path. This is needed
// when the current table lacks some ignored columns. Those columns appear in a model file's metadata, but affect
// nothing else in it.
func restoreColumns(path string, trained *model.File, j *prepare.Job, recorded *job.Spec, p *model.Provenance) error {
	spec, err := j.Spec.With(recorded.Copy("data.columns"))
	if err != nil {
		return err
	}
	provenance, err := trained.Provenance()
	if err != nil {
		return err
	}
	provenance.Job = p.Job
	metadata, err := provenance.Metadata(spec, j.Train.Manifest)
	if err != nil {
		return err
	}

	tensors := make([]checkpoint.Tensor, len(trained.Weights))
	for i, t := range trained.Weights {
		tensors[i] = checkpoint.Tensor{Name: t.Name, Shape: t.Shape, F32: t.F32, I32: t.I32, BF16: t.BF16, Stream: t.Stream}
	}
	_, err = checkpoint.SaveModel(path, tensors, metadata)
	return err
}
