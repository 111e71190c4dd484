package resolve

import (
	"reflect"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

// This file compares jobs, in order to recognize a command that is repeated after an interruption.

// PlacementFields lists the job fields that only control where and when a job runs. They do not affect its model.
func PlacementFields() []string {
	return []string{"name", "priority", "workers.min", "workers.max", "workers.prefer", "workers.labels", "workers.records", "workers.features", "workers.verify",
		"checkpoint.every", "checkpoint.keep"}
}

// ChangedFields returns the fields in which two jobs differ. It ignores different spellings of the same value, and
// fields that only control where and when a job runs.
func ChangedFields(a, b *job.Spec) []string {
	return ChangedComparableFields(Comparable(a), Comparable(b))
}

// ChangedComparableFields is like [ChangedFields], for two results of [Comparable]. It saves time if one job is compared
// with many.
func ChangedComparableFields(a, b *job.Spec) (changed []string) {
	var fields []string
	for _, field := range slices.Concat(a.Keys(""), b.Keys("")) {
		// Compare these sections key by key, because only some of their keys prevent resuming.
		if field != "workers" && field != "checkpoint" && (field != "early_stop" || !a.Has(field) || !b.Has(field)) {
			fields = append(fields, field)
			continue
		}
		for _, key := range slices.Concat(a.Keys(field), b.Keys(field)) {
			fields = append(fields, field+"."+key)
		}
	}
	for _, field := range slices.Compact(slices.Sorted(slices.Values(fields))) {
		if !slices.Contains(PlacementFields(), field) && a.Copy(field).Override() != b.Copy(field).Override() {
			changed = append(changed, field)
		}
	}
	return changed
}

// DiffersByDefaults reports whether the old and the current job could both result from the job that the user wrote, by
// applying the defaults of different releases.
//
// It is for the jobs of releases that did not record what the user asked for. If the user has since removed a setting
// from an automatic job, that setting is mistaken for an old default.
func DiffersByDefaults(written, old, now *job.Spec) bool {
	written, old, now = Respelled(written), Respelled(old), Respelled(now)
	if !samePretrained(Comparable(old), Comparable(now)) {
		return false
	}

	for _, field := range ChangedFields(old, now) {
		stated := written.Value(field)
		switch {
		case field == "seed": // No default ever sets a seed, so the user must have changed it.
			return false
		case field == "model" && written.Auto != nil, field == "edition" && stated == nil:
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
