package search

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/shortname"
)

// Task describes the properties of a job that determine whether the trials of a hyperparameter search can be compared.
type Task struct {
	// Format is the job's data format.
	Format string
	// Contrastive means that a record is scored against the other records of its batch.
	Contrastive bool
	// BatchLoss means that the loss depends on the size of the batch.
	BatchLoss bool
	// HeldOut means that the evaluation records are split off from the training file.
	HeldOut bool
}

// Check returns an error if the trials of the search cannot be compared, because they would be ranked by the values of
// different loss functions, or some would get an easier evaluation. It returns warnings about other hyperparameters
// that may make trials incomparable.
func (s *Search) Check(task Task) (warnings []string, err error) {
	for _, f := range s.Fields {
		names := f.names()
		switch {
		case path.Base(s.Metric) == "loss" && changesLoss(names), s.Metric == "loss" && names[0] == "outputs" && containsAny(names, "weight"):
			return nil, fmt.Errorf("search.fields: %s changes the loss function, so the losses of the trials are not comparable; "+
				"set search.metric to one of the job's metrics, such as rmse or accuracy", f.Path)
		case task.Contrastive && names[0] == "global_batch":
			return nil, fmt.Errorf("search.fields: %s cannot be searched with a contrastive loss: the smallest batch would always win, "+
				"because it has the fewest wrong candidates. Remove it from the search, and use the largest batch that fits in memory", f.Path)
		case task.BatchLoss && names[0] == "global_batch" && s.Metric == "loss":
			return nil, fmt.Errorf("search.fields: %s cannot be searched, because this loss is computed over the whole batch, "+
				"and is not comparable between batch sizes. Remove it from the search", f.Path)
		case task.Format == "language" && names[0] == "data" && containsAny(names, "length"):
			return nil, fmt.Errorf("search.fields: %s cannot be searched, because trials with different lengths are scored on different "+
				"tokens and records. Remove it from the search, and set a length that fits your texts", f.Path)
		case f.changesEvaluation(names, task):
			warnings = append(warnings, fmt.Sprintf("search.fields: %s changes what the trials are evaluated on, so their %s may not be comparable", f.Path, s.Metric))
		}
	}
	return warnings, nil
}

// names returns the components of the field's path, without list indexes. It adds the keys in which the field's values
// differ, so that the name "loss" is found in `outputs[0]: [{loss: mse}, {loss: mae}]`.
func (f *Field) names() []string {
	var names []string
	for name := range strings.SplitSeq(shortname.Expand(f.Path), ".") {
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

// changesLoss reports whether a job field, given by its path components, affects the definition of the loss: the loss
// function itself, a regularization term, or the scale of the target.
func changesLoss(names []string) bool {
	return containsAny(names, "loss", "normalise_target", "gaussian_sample") ||
		names[0] == "recipe" && (len(names) == 1 || containsAny(names, "smoothing"))
}

// changesEvaluation reports whether a field changes a metric's definition, or the records or targets on which it is
// computed.
func (f *Field) changesEvaluation(names []string, task Task) bool {
	switch names[0] {
	case "metrics":
		return true
	case "outputs":
		return containsAny(names, "metrics", "target", "mask")
	case "recipe":
		return containsAny(names, "noise", "mask", "discriminator")
	case "model": // A different language model uses different tokens.
		return task.Format == "language" && (len(names) == 1 || containsAny(names[len(names)-1:], "pretrained", "model"))
	case "data":
		if f.Path != "data" {
			names = names[:min(len(names), 2)]
		}
		return slices.ContainsFunc(names[1:], func(key string) bool { return !f.keepsRecords(key, task) })
	}
	return false
}

// keepsRecords reports whether varying the given key of the job's data section is known not to change the records and
// targets on which trials are evaluated.
func (f *Field) keepsRecords(key string, task Task) bool {
	switch key {
	case "normalise", "normalise_target", "missing_indicator", "max_categories", "unknown", "window", "known", "calendar", "scaling", "season",
		"image", "scale", "mean", "std", "size", "grey", "stretch", "interpolation", "crop_pct", "crop_rounding", "background":
		return true
	// If the data are one continuous text, the keys in this case determine the target tokens.
	case "tokens", "vocabulary", "lower", "tokenizer", "length":
		return task.Format != "text"
	// In a contrastive task, the keys in this case determine the candidates against which a record is scored.
	case "columns", "inputs":
		return !task.Contrastive
	case "train":
		return !task.HeldOut
	case "missing":
		return !strings.Contains(fmt.Sprint(f.Values), "drop")
	}
	return false
}

func containsAny(names []string, wanted ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(wanted, name) })
}
