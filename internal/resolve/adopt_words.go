package resolve

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// adoptWordGroups fits the groups of a table's texts to the adopted layers and the optimizer. Only the embeddings that had a
// group get one: that of the job whose training is adopted, or else their old one. It reports whether it has set the groups.
func (h *heir) adoptWordGroups(from *job.Spec) bool {
	trained := cmp.Or(h.old.Training, h.old.Job)
	if h.Has("groups") || !h.Defaults().RegularizesTexts || !hasOnlyWordGroups(from) && !hasOnlyWordGroups(trained) {
		return false
	}

	var groups list
	old, now := draft.WordGroups(trained), draft.WordGroups(from)
	for _, match := range slices.Sorted(maps.Keys(old)) {
		source, path := trained, old[match]
		if now[match] != "" {
			source, path = from, now[match]
		}

		fields, _ := source.Value(path).(object)
		groups = append(groups, h.fitWordGroup(fields, from.Net.Optimizer))
	}
	if len(groups) > 0 {
		h.Replace("groups", groups)
	}
	return true
}

// fitWordGroup returns a group for the job's optimizer, which replaces the adopted one.
func (h *heir) fitWordGroup(group object, adopted nn.Node) object {
	optimizer := adopted
	if h.Has("optimizer") {
		optimizer = h.Net.Optimizer
	}

	factor, rate := draft.Number(group["lr_factor"]), draft.Number(optimizer.Fields["lr"])
	switch {
	case group["epsilon"] == nil || factor == 0:
		return group
	case !draft.SuitsWordGroups(optimizer):
		return object{"match": group["match"], "lr_factor": draft.SlowWords}
	case factor*rate > 2*draft.MaxWordStep: // with room for rounding
		return draft.Overlay(group, object{"lr_factor": draft.ScaleRate(draft.MaxWordStep, 1/rate)})
	}
	return group
}

func hasOnlyWordGroups(spec *job.Spec) bool {
	return len(spec.Net.Groups) > 0 && len(draft.WordGroups(spec)) == len(spec.Net.Groups)
}
