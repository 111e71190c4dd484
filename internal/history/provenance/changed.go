package provenance

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Changed is the error that [Locate] returns if the data differs from what the model was trained on, so much that the
// job stored in the model file no longer fits the data. Use [Compare] to describe the differences.
type Changed struct {
	// Data holds the job and the descriptions of its dataset splits. Unlike in other prepared jobs, the network has not
	// been planned.
	Data *prepare.Job

	err error
}

func (c *Changed) Error() string { return "the data have changed: " + cause(c.err) }

// asChangedError checks whether a failure to prepare the recorded job was caused by changed data. If the data differs
// from what the model recorded, it returns a *Changed error. Otherwise it returns err.
func asChangedError(ctx context.Context, spec *job.Spec, root string, p *model.Provenance, err error) error {
	if !hasRecordedWeights(ctx, &spec.Start, root) {
		// A job takes its data encoding from its initial weights, so a wrong weights file would also change the
		// records. The data may therefore not be at fault.
		return err
	}

	all, unreadable := prepare.ReadData(ctx, spec, root)
	if unreadable != nil {
		return err
	}

	split := func(m *shard.Manifest) *prepare.Split {
		if m == nil {
			return nil
		}
		return &prepare.Split{Manifest: m}
	}
	j := &prepare.Job{Spec: spec, Root: root, Train: split(all.Train), Validation: split(all.Validation), Test: split(all.Test)}
	if ChangedField(j, p) == "" {
		return err
	}
	return &Changed{j, err}
}

// hasRecordedWeights reports whether the job's initial weights are known to be the ones that the model recorded, by
// their checksum. It also returns true if the job starts from neither weights nor a vocabulary.
func hasRecordedWeights(ctx context.Context, s *job.Start, root string) bool {
	if s.Weights == "" {
		return s.Vocabulary == ""
	}
	d, err := s.Scope.DigestOf(ctx, s.Scope.Path(root, s.Weights))
	return err == nil && d.SHA256 == s.SHA256
}

// ChangedField returns the job field, such as data.test, of the first split whose records differ from those that the
// model recorded. It returns "" if all splits match. Later splits are not reported, because they may differ only
// through an encoding that was fitted on changed training data.
func ChangedField(j *prepare.Job, p *model.Provenance) string {
	for _, s := range sourcesOf(j, p) {
		if len(s.differing()) > 0 {
			return "data." + string(s.split)
		}
	}
	return ""
}
