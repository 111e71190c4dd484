package tune

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// Check returns an error if the search would rank different loss functions by their values. It
// returns warnings about fields that may make trials incomparable in any metric. format is that of
// the job's data.
func (s *Search) Check(format string) (warnings []string, err error) {
	for _, f := range s.Fields {
		names := f.names()
		switch {
		case path.Base(s.Metric) == "loss" && changesLoss(names), s.Metric == "loss" && names[0] == "outputs" && containsAny(names, "weight"):
			return nil, fmt.Errorf("search.fields: %s changes the loss function, so the losses of the trials are not comparable; "+
				"set search.metric to one of the job's metrics, such as rmse or accuracy", f.Path)
		case changesEvaluation(names, format):
			warnings = append(warnings, fmt.Sprintf("search.fields: %s changes what the trials are evaluated on, so their %s may not be comparable", f.Path, s.Metric))
		}
	}
	return warnings, nil
}

// names returns the names in the field's path, without indexes. It adds the keys in which the
// values of a list differ, so that loss is found in `outputs[0]: [{loss: mse}, {loss: mae}]`.
func (f *Field) names() []string {
	var names []string
	for name := range strings.SplitSeq(f.Path, ".") {
		name, _, _ = strings.Cut(name, "[")
		names = append(names, strings.TrimSpace(name))
	}
	for _, v := range f.Values {
		names = append(names, differingKeys(f.Values[0], v)...)
	}
	return names
}

// differingKeys returns the keys, at any depth, under which two YAML values differ.
func differingKeys(a, b any) (keys []string) {
	if settingText(a) == settingText(b) {
		return nil
	}
	listA, _ := a.([]any)
	listB, _ := b.([]any)
	for i := range min(len(listA), len(listB)) {
		keys = append(keys, differingKeys(listA[i], listB[i])...)
	}
	mapA, _ := a.(map[string]any)
	mapB, _ := b.(map[string]any)
	for _, m := range []map[string]any{mapA, mapB} {
		for key := range m {
			if settingText(mapA[key]) != settingText(mapB[key]) {
				keys = append(append(keys, key), differingKeys(mapA[key], mapB[key])...)
			}
		}
	}
	return keys
}

// changesLoss reports whether a field is a part of the loss of an output: the function itself, a
// regularization term, or the scale of its target.
func changesLoss(names []string) bool {
	return containsAny(names, "loss", "normalise_target", "gaussian_sample") ||
		names[0] == "recipe" && (len(names) == 1 || containsAny(names, "smoothing"))
}

// changesEvaluation reports whether a field defines a metric, or the records or targets that it is
// computed on.
func changesEvaluation(names []string, format string) bool {
	switch names[0] {
	case "metrics":
		return true
	case "outputs":
		return containsAny(names, "metrics", "target")
	case "recipe":
		return containsAny(names, "noise", "mask", "discriminator")
	case "data":
		return containsAny(names, "validation", "test", "target", "horizon") || format == "text" && containsAny(names, "tokens", "vocabulary", "lower", "tokenizer")
	}
	return false
}

func containsAny(names []string, wanted ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(wanted, name) })
}
