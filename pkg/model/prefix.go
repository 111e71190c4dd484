package model

import (
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// withoutPrefix returns the job without its field shared_prefix. Only training needs that field, so a model file need
// not ask for the edition that introduced it, and earlier releases can predict with the model.
func withoutPrefix(spec *job.Spec) (*job.Spec, error) {
	if !spec.Has("shared_prefix") {
		return spec, nil
	}

	changes := []job.Setting{{Path: "shared_prefix"}}
	if spec.Net.Int8 || spec.Net.Mixed { // The field has implied the edition, on which int8 products depend.
		changes = append(changes, job.Setting{Path: "edition", Value: edition.Numerics(spec.Edition)})
	}
	return spec.With(changes...)
}
