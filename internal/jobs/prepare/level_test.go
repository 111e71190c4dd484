package prepare_test

import (
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

// levelOfFields returns the feature level that a job needs for its fields alone. The level of the whole job would not
// show it, because a new job has the newest edition.
func levelOfFields(t *testing.T, spec *job.Spec) int {
	return withoutEdition(t, spec).FeatureLevel()
}

func withoutEdition(t *testing.T, spec *job.Spec) *job.Spec {
	t.Helper()
	without, err := spec.With(job.Setting{Path: "edition"})
	if err != nil {
		t.Fatal(err)
	}
	return without
}
