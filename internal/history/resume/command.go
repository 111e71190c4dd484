package resume

import (
	"context"
	"maps"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// repeats reports whether the current command continues a training although their jobs differ. Either a different
// release began the training with the same command, or the command names the training's resolved job.
func (n *Successor) repeats(ctx context.Context, t *Training) bool {
	if n.isResolvedJobOf(ctx, t) {
		return true
	}
	if !t.ofOtherRelease() {
		return false
	}

	old, err := n.decode(t, t.Job.Spec)
	switch {
	case err != nil:
		return false
	case !maps.Equal(t.Job.Files, n.Job.Files):
		return t.Job.Edition < edition.First && t.Job.Source == n.Job.Source && n.sameFolder(ctx, t, old)
	case t.Job.Source != n.Job.Source:
		// lockstep.torch writes each job into a new folder, so a different source path does not rule out a match.
		return t.Job.Edition < edition.First && sameModule(old, n.Spec)
	case t.Job.Command != "":
		return t.Job.Command == n.Job.Command
	}
	return resolve.DiffersByDefaults(n.Written, old, n.Spec)
}

// isResolvedJobOf reports whether the current job is resolved, and has the same settings and data as a training.
func (n *Successor) isResolvedJobOf(ctx context.Context, t *Training) bool {
	if !defaults.Of(n.Spec).Resolved || len(t.Resolved) == 0 || !maps.Equal(t.Job.Files, n.Job.Files) {
		return false
	}
	old, err := n.earlier(ctx, t)
	if err != nil || old.Spec().Name != n.Spec.Name {
		return false
	}
	now, err := n.current(ctx)
	return err == nil && len(resolve.ChangedFields(old.Spec(), now.Spec)) == 0
}

// sameFolder reports whether the current command repeats a `lockstep train FOLDER` of release 0.6 or older. Those
// releases read the whole folder as training data, whereas this release looks for splits in it.
func (n *Successor) sameFolder(ctx context.Context, t *Training, old *job.Spec) bool {
	folder := old.Data.Train.Path
	if source, err := filepath.Abs(folder); err != nil || source != t.Job.Source {
		return false
	}

	// Give the old job the splits that this release has found in the folder, so that the two jobs can be compared.
	var splits []job.Setting
	for field, name := range n.Spec.Data.Fields() {
		if within, err := filepath.Rel(folder, name); err == nil && filepath.IsLocal(within) {
			splits = append(splits, n.Spec.Copy(field))
		}
	}
	split, err := old.With(splits...)
	if err != nil || !resolve.DiffersByDefaults(n.Written, split, n.Spec) {
		return false
	}

	files, err := prepare.Digests(ctx, old, n.Root)
	return err == nil && maps.Equal(files, t.Job.Files)
}

// sameModule reports whether an old job from lockstep.torch 0.6 and the current job come from the same Python call.
// That release set no seed and wrote the fields in a different order.
func sameModule(old, now *job.Spec) bool {
	if old.Data.Format != "arrays" || old.Start.Weights != job.ModuleWeights {
		return false
	}
	return !slices.ContainsFunc(resolve.ChangedFields(old, now), func(field string) bool {
		return (field != "seed" || old.Has(field)) && !reflect.DeepEqual(old.Value(field), now.Value(field))
	})
}
