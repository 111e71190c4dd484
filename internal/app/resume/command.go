package resume

import (
	"context"
	"maps"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// repeats reports whether n is the command with which another release began a training, although its job differs.
func (n *Successor) repeats(ctx context.Context, t *Training) bool {
	if !t.ofOtherRelease() {
		return false
	}

	old, err := n.decode(t, t.Job.Spec)
	switch {
	case err != nil:
		return false
	case !maps.Equal(t.Job.Files, n.Job.Files):
		return t.Job.Edition < edition.First && t.Job.Source == n.Job.Source && n.sameFolder(ctx, t, old)
	case t.Job.Source != n.Job.Source: // lockstep.torch writes each job into a new folder
		return t.Job.Edition < edition.First && sameModule(old, n.Spec)
	case t.Job.Command != "":
		return t.Job.Command == n.Job.Command
	}
	return differsByDefaults(n.Written, old, n.Spec)
}

// sameFolder reports whether n repeats a `train FOLDER` of release 0.6 or older, which read the folder as a whole,
// where n finds splits.
func (n *Successor) sameFolder(ctx context.Context, t *Training, old *job.Spec) bool {
	folder := old.Data.Train.Path
	if source, err := filepath.Abs(folder); err != nil || source != t.Job.Source {
		return false
	}

	var splits []job.Setting
	for field, name := range n.Spec.Data.Fields() {
		if within, err := filepath.Rel(folder, name); err == nil && filepath.IsLocal(within) {
			splits = append(splits, n.Spec.Copy(field))
		}
	}
	split, err := old.With(splits...)
	if err != nil || !differsByDefaults(n.Written, split, n.Spec) {
		return false
	}

	files, err := prepare.Digests(ctx, old, n.Root)
	return err == nil && maps.Equal(files, t.Job.Files)
}

// sameModule reports whether lockstep.torch of release 0.6 wrote old for the call that gives now. It chose no
// seed, and had another order of fields.
func sameModule(old, now *job.Spec) bool {
	if old.Data.Format != "arrays" || old.Start.Weights != moduleWeights {
		return false
	}
	return !slices.ContainsFunc(changedFields(old, now), func(field string) bool {
		return (field != "seed" || old.Has(field)) && !reflect.DeepEqual(old.Value(field), now.Value(field))
	})
}

// differsByDefaults reports whether a written job, which is completed to now, may once have been completed to old. Releases
// up to 0.7 did not record the command, so a setting that was removed from an automatic job looks like an old default.
func differsByDefaults(written, old, now *job.Spec) bool {
	written, old, now = resolve.Respelled(written), resolve.Respelled(old), resolve.Respelled(now)
	if !samePretrained(old, now) {
		return false
	}

	for _, field := range changedFields(old, now) {
		stated := written.Value(field)
		switch {
		case field == "seed": // completing never chooses one
			return false
		case field == "model" && written.Auto != nil:
		case written.Auto == nil && reflect.DeepEqual(stated, now.Value(field)): // it has no defaults
			return false
		case !agree(stated, old.Value(field), now.Value(field)):
			return false
		}
	}
	return true
}

// samePretrained compares the pretrained models of two jobs, apart from the copies of their config.json.
func samePretrained(a, b *job.Spec) bool {
	return slices.EqualFunc(a.Pretrained, b.Pretrained, func(p, q job.Pretrained) bool {
		return !slices.ContainsFunc(slices.Concat(a.Keys(p.Path), b.Keys(q.Path)), func(key string) bool {
			return key != "config" && !reflect.DeepEqual(a.Value(p.Path+"."+key), b.Value(q.Path+"."+key))
		})
	})
}

// agree reports whether two completed values are equal in all that the user has stated.
func agree(stated, old, now any) bool {
	if stated == nil || reflect.DeepEqual(old, now) || reflect.DeepEqual(old, stated) {
		return true
	}

	statedParts, oldParts, nowParts := partsOf(stated), partsOf(old), partsOf(now)
	if statedParts == nil { // a short form, which names a kind or gives one field
		statedParts = map[any]any{}
		for key, value := range nowParts {
			if key == stated {
				return oldParts[key] != nil
			}
			if reflect.DeepEqual(value, stated) {
				statedParts[key] = stated
			}
		}
		if len(statedParts) == 0 {
			return false
		}
	}
	if _, isList := stated.([]any); oldParts == nil || isList && len(oldParts) != len(nowParts) {
		return false
	}

	for key, value := range statedParts {
		if nowParts[key] == nil { // completing has moved it, as it does the mode of a pretrained model
			continue
		}
		if !agree(value, oldParts[key], nowParts[key]) {
			return false
		}
	}
	return true
}

// partsOf returns the fields of a mapping or the items of a list, or nil for a scalar.
func partsOf(value any) map[any]any {
	parts := map[any]any{}
	switch value := value.(type) {
	case map[string]any:
		for key, item := range value {
			parts[key] = item
		}
	case []any:
		for i, item := range value {
			parts[i] = item
		}
	default:
		return nil
	}
	return parts
}
