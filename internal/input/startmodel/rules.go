package startmodel

import (
	"encoding/json"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// KeepRules returns a job, which may be nil, with the data.rules of the model file that has this metadata.
// Rules that the job names stay.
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

// rulesOf returns the version of the rules of a model file.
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

// isEarly reports whether a fit is of release 0.1 or 0.2, and has categories: only for those do the versions read
// the files of these releases differently. Later fits have the ranges of numeric inputs.
func isEarly(fit shard.Fit) bool {
	hasRange := slices.ContainsFunc(fit.Columns, func(c shard.Column) bool { return c.Low != 0 || c.High != 0 })
	return !hasRange && fit.Splitter == 0 && slices.ContainsFunc(fit.Columns, func(c shard.Column) bool { return c.Categories != nil })
}

// StateRules returns data.rules for the job in a model file, or nil if it is left out. edition is that of the
// file's provenance, or 0 if it has none.
func StateRules(spec *job.Spec, edition int) any {
	if v := spec.Data.Rules(); v != 0 && (edition == 0 || v != int(rules.Stored(0, edition))) {
		return v
	}
	return nil
}
