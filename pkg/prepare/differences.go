package prepare

import (
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/startmodel"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// differences returns a warning for each setting by which a resolved job computes something else than its start model.
func differences(spec *job.Spec, old *startmodel.Model) (all []dataset.Warning) {
	h := &heir{draft{Spec: spec}, old}
	compare := func(path string, now, then any) {
		if now, then := brief(now), brief(then); now != then {
			all = append(all, dataset.Warning{Field: path, Message: fmt.Sprintf(
				"is %s, but %s was trained with %s, so the job does not start as that model ended; remove the field to inherit it", now, spec.Start.Weights, then)})
		}
	}
	if h.sameFormat() {
		for _, f := range h.encodingFields() {
			if !slices.Contains([]string{"data.length", "data.vocabulary", "data.unknown", "data.missing"}, f.Name) { // the same records stay the same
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
					"%s was trained with other tokenizer files than those of %s; model: %[1]s uses its own", spec.Start.Weights, t.Model)})
			}
		}
	}
	for _, p := range spec.Pretrained {
		if then := h.entryOf(p); then != nil && h.sameEnd(p, *then) {
			compare(p.Path+".output", asHead(p.Output), asHead(then.Output))
			compare(p.Path+".pooling", p.Pooling, then.Pooling)
			compare(p.Path+".normalize", p.Normalize, then.Normalize)
		}
	}
	return all
}

// swappedColumns warns of targets, and of the texts of a pair, that are those of the start model in another order.
func (h *heir) swappedColumns() (all []dataset.Warning) {
	paths := []string{"data.target"}
	for _, t := range h.Data.Tokenizers() {
		paths = append(paths, "data.inputs."+t.Input)
	}
	for _, path := range paths {
		now, then := texts(h.Value(path)), texts(h.old.Job.Value(path))
		if !slices.Equal(now, then) && len(now) == len(then) && within(now, then) && !h.Has("outputs") {
			all = append(all, dataset.Warning{Field: path, Message: fmt.Sprintf("is %v, but %s was trained with %v; list the columns in that order", now, h.Start.Weights, then)})
		}
	}
	return all
}

// valueOr returns the value of a field, or its default.
func valueOr(spec *job.Spec, f nn.Field) any {
	if spec.Has(f.Name) {
		return spec.Value(f.Name)
	}
	return f.Default
}

// brief returns a value as short text that is the same for all ways to write it.
func brief(value any) string {
	if items, ok := value.(list); ok && len(items) > 0 && !slices.ContainsFunc(items, func(v any) bool { return brief(v) != brief(items[0]) }) {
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
