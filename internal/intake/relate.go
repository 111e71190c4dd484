package intake

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/manifests"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Earlier is an earlier job that has the same data as a new one.
type Earlier struct {
	Spec []byte          // Spec is the resolved job file.
	At   *cluster.Cursor // At is the position of the job's checkpoint. It is nil if only the same job is of use.
}

// Relation says what a new job can take from an earlier job. The zero value stands for an unrelated job.
type Relation struct {
	// Same means that both jobs train the same model, as for [Intake.SameSettings].
	Same bool
	// Edited means that the new job has changed something that need not affect the finished steps, such as the number of
	// epochs. It may continue from the earlier job's checkpoint, unless Refusal says why not.
	Edited  bool
	Refusal string
}

// Relate compares a new job with any number of earlier jobs, in one child process.
func (in *Intake) Relate(ctx context.Context, op *cluster.Submit, earlier []Earlier) ([]Relation, error) {
	return relateTask(in.reader).Call(ctx, in.quick, relatives{op.Spec, op.TrainManifest, op.TestManifest, op.ValidationManifest, earlier})
}

// JobDigest returns the digest by which workers recognize the checkpoints of a new job.
func JobDigest(op *cluster.Submit) string {
	return manifests.Digest(op.Spec, op.TrainManifest, op.TestManifest, op.ValidationManifest)
}

// relatives is the input of the child process of Intake.Relate.
type relatives struct {
	Spec, Train, Test, Validation []byte
	Earlier                       []Earlier
}

func relateTask(reader job.Reader) child.Task[relatives, []Relation] {
	return child.Task[relatives, []Relation]{Name: "relate", Do: func(ctx context.Context, r relatives) ([]Relation, error) {
		next, err := reader.DecodeResolved("job.yaml", r.Spec)
		if err != nil {
			return nil, err
		}
		splits, err := manifests.Decode(r.Train, r.Test, r.Validation)
		if err != nil {
			return nil, err
		}
		data := dataset.Manifests{Train: splits[0], Test: splits[1], Validation: splits[2]}

		relations, normal := make([]Relation, len(r.Earlier)), resolve.Comparable(next.Spec())
		for i, e := range r.Earlier {
			progress.Advance(ctx)
			relations[i] = e.relate(reader, next.Spec(), normal, data)
		}
		return relations, nil
	}}
}

// relate compares an earlier job with the next one. normal is the result of resolve.Comparable for the next job.
func (e Earlier) relate(reader job.Reader, next, normal *job.Spec, data dataset.Manifests) Relation {
	resolved, err := reader.DecodeResolved("job.yaml", e.Spec)
	if err != nil { // The job may have the custom layers of another program.
		return Relation{}
	}
	old := resolved.Spec()

	changed := resolve.ChangedComparableFields(resolve.Comparable(old), normal)
	isEdit := func(field string) bool { return slices.Contains(prepare.RemainingStepFields(), field) }
	switch {
	case len(changed) == 0 && sameSettings(old, next):
		return Relation{Same: true}
	case e.At == nil, len(changed) > 0 && !slices.ContainsFunc(changed, isEdit):
		return Relation{}
	}

	if err = prepare.CheckEditedFields(changed); err == nil {
		at := checkpoint.Cursor{Epoch: int(e.At.Epoch), Step: int(e.At.Step)}
		err = prepare.CheckEditedJob(old, next, data, at, reader.Kinds.Recipes)
	}
	if err != nil {
		return Relation{Edited: true, Refusal: err.Error()}
	}
	return Relation{Edited: true}
}
