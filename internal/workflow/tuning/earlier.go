package tuning

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// The trials of a search must stay comparable when lockstep is upgraded in the middle of it. A study therefore stores its
// resolved baseline, and a later release derives the further trials from that job instead of from today's defaults.

// chooseBaseline decides from which job the trials of a local search are derived, and records that in t.origin.
func (t *Tuning) chooseBaseline(ctx context.Context, root string) error {
	t.origin = search.Origin{Release: defaults.Newest, Asked: t.File.CallDigest()}
	stored, trials, begun := search.Begun(t.StudyFile)
	isOlder := begun && stored.Release != defaults.Newest

	if isOlder && stored.Resolved != "" && stored.Asked == t.origin.Asked {
		baseline, err := t.File.Reader.DecodeResolved(t.StudyFile, []byte(stored.Resolved))
		if err != nil {
			return fmt.Errorf("%s is damaged; remove it to start the search over: %w", t.StudyFile, err)
		}
		t.continueWith(baseline, stored)
		return nil
	}

	// Releases up to 0.12 recorded only a hash of the baseline, so its job must come from its run.
	var recorded *runs.Trial
	var baseline job.Resolved
	if isOlder && stored.Resolved == "" {
		if baseline, recorded = t.baselineOfRun(ctx, trials.Baseline.Run); recorded == nil {
			if err := t.setAside(trials); err != nil {
				return err
			}
			begun = false
		}
	}

	// A search that is resumed must keep its splits, even if it began without a validation set.
	if !begun || stored.Validated {
		t.addValidation(ctx, root)
	}
	if recorded != nil && recorded.Metric == t.Plan.Metric && t.asksFor(baseline) {
		t.continueWith(baseline, stored)
		t.keepsStored = true
	}
	return nil
}

// baselineOfRun returns the resolved job of a run of a search, and the run's place in that search. The latter is nil if
// the run or its job is missing.
func (t *Tuning) baselineOfRun(ctx context.Context, id string) (job.Resolved, *runs.Trial) {
	store, ok, _ := t.Runs.Store() // Ignore the errors: the run then counts as missing.
	if !ok || id == "" {
		return job.Resolved{}, nil
	}
	run, errRun := store.Open(id)
	text, errText := store.Job(id)
	if errRun != nil || errText != nil {
		return job.Resolved{}, nil
	}

	// The run had its share of the workers, so restore the limits of the search's job.
	today := t.job.Resolved
	limits := []string{"resolved=true", today.Copy("workers.min").Override(), today.Copy("workers.max").Override()}
	spec, err := t.File.Reader.Decode(id, text, limits)
	if err != nil {
		return job.Resolved{}, nil
	}
	j, err := (&jobfile.Job{Spec: spec, Root: t.given.Root}).Resolve(ctx)
	if err != nil {
		return job.Resolved{}, nil
	}
	baseline, err := j.Spec.Resolved()
	if err != nil {
		return job.Resolved{}, nil
	}
	return baseline, run.Trial
}

// asksFor reports whether the search's job file could have been resolved to the given job by an earlier release.
func (t *Tuning) asksFor(baseline job.Resolved) bool {
	written, err := t.job.Trial(nil)
	return err == nil && resolve.DiffersByDefaults(written, baseline.Spec(), t.job.Resolved)
}

// continueWith derives the further trials, and the job file of the best trial, from the baseline of a stored study.
func (t *Tuning) continueWith(baseline job.Resolved, stored search.Origin) {
	t.job = *t.job.Since(baseline)
	t.Objective = t.job.Objective(t.Plan)
	t.origin.Release, t.isContinued = stored.Release, true
	fmt.Fprintf(t.On.Log, "lockstep: an earlier release began the search in %s, so its further trials keep the settings of that release\n", t.StudyFile)
}

// setAside renames a study file that cannot be continued, and reports its finished trials.
func (t *Tuning) setAside(stored search.Report) error {
	extension := filepath.Ext(t.StudyFile)
	kept := ""
	for n := 1; kept == ""; n++ {
		name := fmt.Sprintf("%s.earlier-%d%s", strings.TrimSuffix(t.StudyFile, extension), n, extension)
		if _, err := os.Lstat(name); err != nil {
			kept = name
		}
	}
	if err := atomicfile.Rename(t.StudyFile, kept); err != nil {
		return fmt.Errorf("cannot keep the trials of an earlier release; name another file with --study: %w", err)
	}

	fmt.Fprintf(t.On.Log, "lockstep: an earlier release began the search in %s, and the run with its resolved job is missing. "+
		"New trials would not be comparable with its trials, so a new study begins. The finished trials stay in %s:\n", t.StudyFile, kept)
	for _, trial := range append([]search.Trial{stored.Baseline}, stored.Trials...) {
		if trial.Done && trial.Error == "" {
			result := trial.Result
			if trial.Edition == 0 && len(trial.Results) > 0 { // The first releases stored only the results of the epochs.
				result = trial.Results[len(trial.Results)-1]
			}
			fmt.Fprintf(t.On.Log, "  %s: %s  %s\n", trial.Name(), display.Number(float64(t.Objective.Signed(result))), display.OneLine(strings.Join(trial.Settings, " ")))
		}
	}
	return nil
}
