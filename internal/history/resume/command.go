package resume

import (
	"context"
	"maps"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// repeats reports whether the current command is the same as the command with which a different lockstep release began
// the given training. The two jobs may still differ, because defaults change between releases.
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
	case t.Job.Source != n.Job.Source:
		// lockstep.torch writes each job into a new folder, so a different source path does not rule out a match.
		return t.Job.Edition < edition.First && sameModule(old, n.Spec)
	case t.Job.Command != "":
		return t.Job.Command == n.Job.Command
	}
	return differsByDefaults(n.Written, old, n.Spec)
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
	if err != nil || !differsByDefaults(n.Written, split, n.Spec) {
		return false
	}

	files, err := prepare.Digests(ctx, old, n.Root)
	return err == nil && maps.Equal(files, t.Job.Files)
}

// sameModule reports whether an old job from lockstep.torch 0.6 and the current job come from the same Python call.
// That release set no seed and wrote the fields in a different order.
func sameModule(old, now *job.Spec) bool {
	if old.Data.Format != "arrays" || old.Start.Weights != moduleWeights {
		return false
	}
	return !slices.ContainsFunc(changedFields(old, now), func(field string) bool {
		return (field != "seed" || old.Has(field)) && !reflect.DeepEqual(old.Value(field), now.Value(field))
	})
}

// differsByDefaults reports whether the old and the current job could both result from the job that the user wrote, by
// applying the defaults of different releases.
//
// Releases up to 0.7 did not record the command. If the user has since removed a setting from an automatic job, that
// setting is therefore mistaken for an old default.
func differsByDefaults(written, old, now *job.Spec) bool {
	written, old, now = resolve.Respelled(written), resolve.Respelled(old), resolve.Respelled(now)
	if !samePretrained(old, now) {
		return false
	}

	for _, field := range changedFields(old, now) {
		stated := written.Value(field)
		switch {
		case field == "seed": // No default ever sets a seed, so the user must have changed it.
			return false
		case field == "model" && written.Auto != nil:
		case written.Auto == nil && reflect.DeepEqual(stated, now.Value(field)):
			// The job is not automatic and the user wrote the whole value, so defaults cannot explain the difference.
			return false
		case !agree(stated, old.Value(field), now.Value(field)):
			return false
		}
	}
	return true
}

// samePretrained reports whether two jobs use the same pretrained models with the same settings. It ignores the copies
// of config.json that are embedded in the jobs.
func samePretrained(a, b *job.Spec) bool {
	return slices.EqualFunc(a.Pretrained, b.Pretrained, func(p, q job.Pretrained) bool {
		return !slices.ContainsFunc(slices.Concat(a.Keys(p.Path), b.Keys(q.Path)), func(key string) bool {
			return key != "config" && !reflect.DeepEqual(a.Value(p.Path+"."+key), b.Value(q.Path+"."+key))
		})
	})
}

// agree reports whether the old and the current value of a job field match in every part that the user specified
// explicitly.
func agree(stated, old, now any) bool {
	if stated == nil || reflect.DeepEqual(old, now) || reflect.DeepEqual(old, stated) {
		return true
	}

	statedParts, oldParts, nowParts := partsOf(stated), partsOf(old), partsOf(now)
	if statedParts == nil {
		// The user wrote a shorthand: a scalar that is either the name of a kind or the value of one field.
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
		if nowParts[key] == nil {
			// The user wrote this key, but filling in the defaults has moved it to another part of the job. That
			// happens, for example, with the mode of a pretrained model.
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
