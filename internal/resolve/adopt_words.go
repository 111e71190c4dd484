package resolve

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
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

		fields := source.Value(path)
		if source.Has(path+".epsilon") && cmp.Or(h.Net.Optimizer.Kind, from.Net.Optimizer.Kind) != source.Net.Optimizer.Kind {
			fields = object{"match": []string{match}, "lr_factor": draft.SlowWords}
		}
		groups = append(groups, fields)
	}
	if len(groups) > 0 {
		h.Replace("groups", groups)
	}
	return true
}

func hasOnlyWordGroups(spec *job.Spec) bool {
	return len(spec.Net.Groups) > 0 && len(draft.WordGroups(spec)) == len(spec.Net.Groups)
}
