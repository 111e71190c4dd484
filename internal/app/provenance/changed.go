package provenance

import (
	"context"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Changed is the error of Locate if the records are not the recorded ones, and the job does not fit them.
// The caller says how they differ, with [Compare].
type Changed struct {
	// Data has the job and the manifests of its splits, but no network.
	Data *prepare.Job

	err error
}

func (c *Changed) Error() string { return "the data have changed: " + cause(c.err) }

// blameData returns *Changed if the data of a job that has failed with err are not the recorded ones, and otherwise err.
func blameData(ctx context.Context, spec *job.Spec, root string, p *model.Provenance, err error) error {
	if !hasItsBase(ctx, &spec.Start, root) { // a wrong base also gives other records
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

// hasItsBase reports whether a job surely has the start weights that it has recorded, or needs none.
func hasItsBase(ctx context.Context, s *job.Start, root string) bool {
	if s.Weights == "" {
		return s.Vocabulary == ""
	}
	d, err := s.Scope.DigestOf(ctx, s.Scope.Path(root, s.Weights))
	return err == nil && d.SHA256 == s.SHA256
}

// ChangedField returns the first field, such as data.test, whose files do not have the recorded records, or "".
// The later ones may differ only because they are encoded as the training data are.
func ChangedField(j *prepare.Job, p *model.Provenance) string {
	for _, s := range sourcesOf(j, p) {
		if len(s.differing()) > 0 {
			return "data." + string(s.split)
		}
	}
	return ""
}
