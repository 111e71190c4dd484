package tuning

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/search"
)

// addValidation gives the job of a local search a validation set if it has none. On a cluster, the leader does that.
//
// If the job cannot be prepared, it stays as it is. The trials then report the error, unless they read other files.
func (t *Tuning) addValidation(ctx context.Context, root string) {
	// A search that is resumed must keep its splits, even if an earlier release began it without a validation set.
	if stored, begun := search.Begun(t.StudyFile); begun && !stored.Validated || !t.job.Resolved.Data.Validation.IsZero() {
		return
	}
	given, err := t.job.Trial(nil)
	if err != nil {
		return
	}
	baseline, err := t.given.Resolve(ctx)
	if err != nil {
		return
	}

	for _, overrides := range resolve.SearchValidations(given, baseline.Spec, baseline.Train.Manifest.Records) {
		spec, err := t.resolve(ctx, overrides, root)
		if err == nil {
			_, err = resolve.ReadData(ctx, spec, root)
		}
		if err == nil {
			t.useValidation(overrides)
			t.job.Resolved = spec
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
