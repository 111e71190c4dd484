package search

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
)

// recordedRuns returns the runs of a search whose user has also set a field for all trials.
func recordedRuns(report *Report, o Objective) (all []runs.Summary) {
	for _, trial := range report.All() {
		run := runs.Summary{Trial: new(o.Label("s", trial, false)), Overrides: map[string]string{"epochs": "10"}}
		for _, setting := range trial.Settings {
			path, value, _ := strings.Cut(setting, "=")
			run.Overrides[path] = value
		}
		all = append(all, run)
	}
	return all
}

// In the function loss, the term of the learning rate has a variance of 1.42, and the other terms have 0.03 together.
func TestEstimatedImportancesMatchTheFunction(t *testing.T) {
	const want = 1.42 / 1.45
	for seed := range 3 {
		report := do(t, study(t, parse(t, seed, "random", 30), 1, false))
		got, used := EstimateImportances(recordedRuns(report, Objective{}))
		if used != 30 || len(got) != 4 {
			t.Fatalf("seed %d: %d trials give %v, want 30 trials and four hyperparameters", seed, used, got)
		}
		if got[0].Field != "optimizer.adam.lr" || math.Abs(got[0].Share-want) > 0.15 {
			t.Errorf("seed %d: got %v, want about %.2f for the learning rate", seed, got, want)
		}

		// A search that maximizes the negated function is the same search.
		if negated, _ := EstimateImportances(recordedRuns(report, Objective{Maximize: true})); !slices.Equal(negated, got) {
			t.Errorf("seed %d: a maximized metric gives %v, want %v", seed, negated, got)
		}
	}
}

func TestImportancesAreNotEstimatedFromFewTrials(t *testing.T) {
	all := recordedRuns(do(t, study(t, parse(t, 1, "random", 5), 1, false)), Objective{})
	all[5].Trial.Done = false
	for n := range len(all) + 1 {
		if got, _ := EstimateImportances(all[:n]); got != nil {
			t.Errorf("%d runs give %v, want nothing", n, got)
		}
	}
}
