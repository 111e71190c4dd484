package resolve

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// adoptWordGroups sets the optimizer's parameter groups for the word embeddings of a table's text columns, in a job
// that continues a trained model. The groups must match that model's layers and the job's optimizer. It reports whether
// it has handled the job's groups.
//
// An embedding gets a group only if it had one when the model was trained. The group is copied from the job in the
// argument if that job has one, and otherwise from the trained model.
func (h *heir) adoptWordGroups(from *job.Spec) bool {
	trained := cmp.Or(h.old.Training, h.old.Job)
	if h.Has("groups") || !hasOnlyWordGroups(from) && !hasOnlyWordGroups(trained) {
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

// fitWordGroup adjusts the parameter group of a word embedding to the optimizer that the job will use. That is the
// job's own optimizer if it specifies one, and otherwise the inherited optimizer in the second argument.
func (h *heir) fitWordGroup(group object, adopted nn.Node) object {
	optimizer := adopted
	if own := h.Net.Optimizer; own.Kind != "" || own.Fields["lr"] != nil {
		optimizer = nn.Node{Kind: cmp.Or(own.Kind, adopted.Kind), Fields: own.Fields}
	}

	factor, rate := draft.Number(group["lr_factor"]), draft.Number(optimizer.Fields["lr"])
	switch {
	case group["epsilon"] == nil || factor == 0:
		return group
	case !draft.SuitsWordGroups(optimizer):
		return object{"match": group["match"], "lr_factor": draft.SlowWords}
	// The embedding's rate is too high, so lower it. The factor 2 leaves a margin for rounding.
	case factor*rate > 2*draft.MaxWordStep:
		return draft.Overlay(group, object{"lr_factor": draft.ScaleRate(draft.MaxWordStep, 1/rate)})
	}
	return group
}

func hasOnlyWordGroups(spec *job.Spec) bool {
	return len(spec.Net.Groups) > 0 && len(draft.WordGroups(spec)) == len(spec.Net.Groups)
}
