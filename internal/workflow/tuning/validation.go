package tuning

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
)

// addValidation gives the job of a local search a validation set if it has none. On a cluster, the leader does that.
//
// If the job cannot be prepared, it stays as it is. The trials then report the error, unless they read other files.
func (t *Tuning) addValidation(ctx context.Context, root string) {
	if !t.job.Resolved.Data.Validation.IsZero() {
		return
	}
	baseline, err := t.given.Resolve(ctx)
	if err != nil {
		return
	}

	for _, overrides := range resolve.SearchValidations(baseline.Spec, baseline.Train.Manifest.Records) {
		spec, err := t.job.Trial(overrides)
		if err != nil {
			continue
		}
		if j, err := (&jobfile.Job{Spec: spec, Root: root}).Resolve(ctx); err == nil {
			t.useValidation(overrides)
			t.job.Resolved = j.Spec
			t.Objective = t.job.Objective(t.Plan)
			return
		}
	}
}

// useValidation applies the overrides that give the job a validation set, both to the trials and to the best job file.
func (t *Tuning) useValidation(overrides []string) {
	t.File.Overrides = slices.Concat(t.File.Overrides, overrides)
	t.job.Overrides = slices.Concat(t.job.Overrides, overrides)
	fmt.Fprintf(t.On.Log, "the job has no validation set to rank the trials on, so it gets %s\n", strings.Join(overrides, " and "))
}
