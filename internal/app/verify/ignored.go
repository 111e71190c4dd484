package verify

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// absentColumns returns the ignored columns of the recorded job that the job j has dropped, because its table lacks them.
func absentColumns(recorded *job.Spec, j *prepare.Job) []string {
	kept := j.Spec.Keys("data.columns")
	return slices.DeleteFunc(recorded.Keys("data.columns"), func(name string) bool { return slices.Contains(kept, name) })
}

// restoreColumns writes the model of j to path as the recorded job would have written it. The two jobs differ only
// in ignored columns, which a model file names, but which change nothing else in it.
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
