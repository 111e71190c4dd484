package startmodel

import (
	"encoding/json"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// KeepRules returns the job with data.rules set to the version of the data rules that a model was trained with, given
// the model file's metadata. A job that is nil, or that sets data.rules itself, is returned unchanged.
func KeepRules(spec *job.Spec, metadata map[string]string) *job.Spec {
	if spec == nil || spec.Data.Rules() == 0 || spec.Has("data.rules") {
		return spec
	}
	if v := int(rulesOf(job.Reader{Kinds: spec.Net.Custom}, metadata)); v != spec.Data.Rules() {
		if with, err := spec.With(job.Setting{Path: "data.rules", Value: v}); err == nil {
			return with
		}
	}
	return spec
}

// rulesOf returns the version of the rules for reading data that a model file was trained with.
func rulesOf(r job.Reader, metadata map[string]string) rules.Version {
	var stated int64
	if own, err := r.Decode("model", []byte(metadata[MetaJob]), nil); err == nil {
		stated, _ = own.Value("data.rules").(int64)
	}
	var provenance struct{ Edition int }
	var fit shard.Fit
	if json.Unmarshal([]byte(metadata[MetaProvenance]), &provenance) != nil && stated == 0 &&
		json.Unmarshal([]byte(metadata[shard.MetaFit]), &fit) == nil && isEarly(fit) {
		return rules.First
	}
	return rules.Stored(rules.Version(stated), provenance.Edition)
}

// isEarly reports whether a model's preprocessing parameters were written by release 0.1 or 0.2 and include categories.
// Categories are the only thing for which the rules version matters in those files. Files of later releases are
// recognized by the ranges that they store for numeric inputs.
func isEarly(fit shard.Fit) bool {
	hasRange := slices.ContainsFunc(fit.Columns, func(c shard.Column) bool { return c.Low != 0 || c.High != 0 })
	return !hasRange && fit.Splitter == 0 && slices.ContainsFunc(fit.Columns, func(c shard.Column) bool { return c.Categories != nil })
}

// StateRules returns the version of the data-reading rules (data.rules) to store in a model file, or nil if the field
// should be omitted. The second argument is the version of the numerics that the file records, or 0 if it records none.
// The field is omitted if readers can infer it from that version.
func StateRules(spec *job.Spec, edition int) any {
	if v := spec.Data.Rules(); v != 0 && (edition == 0 || v != int(rules.Stored(0, edition))) {
		return v
	}
	return nil
}
