package resolve

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// differences returns a warning for each setting that makes a job compute something different from the trained model
// that it continues.
func differences(spec *job.Spec, old *startmodel.Model) (all []dataset.Warning) {
	h := &heir{draft.Draft{Spec: spec}, old}
	compare := func(path string, now, then any) {
		if now, then := shortText(now), shortText(then); now != then {
			all = append(all, dataset.Warning{Field: path, Message: fmt.Sprintf(
				"is %s, but %s was trained with %s, so this job does not continue exactly where that model stopped; remove the field to inherit the model's value", now, spec.Start.Weights, then)})
		}
	}
	if h.sameFormat() {
		for _, f := range h.encodingFields() {
			if f.Name == "data.rules" {
				// Compare the versions in effect, because a model file may state the default that the job omits.
				now, then := spec.Data.Rules(), old.Job.Data.Rules()
				if now == then || now > then && mayRaiseRules(old.Job) {
					continue
				}
			}
			// Skip the fields that do not change how the old records are encoded.
			if !slices.Contains([]string{"data.length", "data.vocabulary", "data.unknown", "data.missing"}, f.Name) {
				compare(f.Name, valueOr(spec, f), valueOr(old.Job, f))
			}
		}
	}
	if h.sameTask() {
		all = append(all, h.swappedColumns()...)
	}
	for i, t := range spec.Data.Tokenizers() {
		if input, _ := old.Keeps(&spec.Start); input && old.Data != nil {
			if then := old.Data.Fit.TokenizerOf(t.Input); then != nil && then.SHA256 != t.SHA256 {
				all = append(all, dataset.Warning{Field: fmt.Sprintf("data.tokenizers[%d]", i), Message: fmt.Sprintf(
					"%s was trained with different tokenizer files than those of %s; to keep the tokenizer that it was trained with, use %s", spec.Start.Weights, t.Model, remedy.Set("model", spec.Start.Weights))})
			}
		}
	}
	for _, p := range spec.Pretrained {
		if then := h.entryOf(p); then != nil && h.keepsLayersOnTop(p, *then) {
			compare(p.Path+".output", asHead(p.Output), asHead(then.Output))
			compare(p.Path+".pooling", p.Pooling, then.Pooling)
			compare(p.Path+".normalize", p.Normalize, then.Normalize)
		}
	}
	return all
}

// unreadColumns warns about columns of the training table that the job does not read, because it inherited its list of
// inputs from the model that it continues. The warning is not limited to new columns, because a model file does not
// show whether an unlisted column existed in the old data.
func unreadColumns(spec *job.Spec, old *startmodel.Model, train *dataset.Part) []dataset.Warning {
	now, ok := spec.Data.Options.(*dataset.CSV)
	if !ok || old.Job == nil || len(now.Inputs) == 0 || now.Target == "" || len(spec.Pretrained) > 0 && !spec.Start.Standalone {
		return nil // A job without a target already gets a warning when its data are read.
	}
	then, ok := old.Job.Data.Options.(*dataset.CSV)
	if !ok || !maps.EqualFunc(now.Inputs, then.Inputs, slices.Equal) {
		return nil
	}
	splitBy := []string{"", spec.Data.Test.Group, spec.Data.Test.Time, spec.Data.Validation.Group, spec.Data.Validation.Time}
	var unread []string
	for _, c := range train.Columns {
		if c.Role+c.Input+then.Columns[c.Name] == "" && now.Columns[c.Name] != "ignore" && !slices.Contains(splitBy, c.Name) {
			unread = append(unread, c.Name)
		}
	}
	if unread == nil {
		return nil
	}
	return []dataset.Warning{{Field: "data.columns", Message: fmt.Sprintf(
		"the columns %s are not read, because the start model was trained without them; to learn from them, train a new model, or else set their type to ignore", someNames(unread))}}
}

// swappedColumns warns if the job lists the same target columns, or the same two texts of a pair, as its start model
// but in a different order.
func (h *heir) swappedColumns() (all []dataset.Warning) {
	paths := []string{"data.target"}
	for _, t := range h.Data.Tokenizers() {
		paths = append(paths, "data.inputs."+t.Input)
	}
	for _, path := range paths {
		now, then := draft.Texts(h.Value(path)), draft.Texts(h.old.Job.Value(path))
		if !slices.Equal(now, then) && len(now) == len(then) && finetune.Within(now, then) && !h.Has("outputs") {
			all = append(all, dataset.Warning{Field: path, Kind: finding.StartModel, Message: fmt.Sprintf("is %v, but %s was trained with %v; list the columns in that order", now, h.Start.Weights, then)})
		}
	}
	return all
}

// valueOr returns the value of a field, or the field's default if the job does not specify it.
func valueOr(spec *job.Spec, f nn.Field) any {
	if spec.Has(f.Name) {
		return spec.Value(f.Name)
	}
	return f.Default
}

// shortText formats a value as a short string for comparisons and warnings. Equivalent spellings, such as 3 and [3, 3],
// give the same string.
func shortText(value any) string {
	if items, ok := value.(list); ok && len(items) > 0 && !slices.ContainsFunc(items, func(v any) bool { return shortText(v) != shortText(items[0]) }) {
		value = items[0]
	}
	text := fmt.Sprint(value)
	switch {
	case value == nil || text == "":
		return "the default"
	case len(text) > 60:
		return fmt.Sprintf("a text of %d bytes (CRC %08x)", len(text), crc32.ChecksumIEEE([]byte(text)))
	}
	return text
}
