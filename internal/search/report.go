package search

import (
	"fmt"
	"slices"
)

// Report holds the baseline and the trials of a hyperparameter search.
type Report struct {
	Baseline Trial
	Trials   []Trial
}

// Add adds the baseline or the next trial. If a trial with the same number exists, it is replaced.
func (r *Report) Add(t Trial) {
	switch {
	case t.Number == BaselineNumber:
		r.Baseline = t
	case t.Number < len(r.Trials):
		r.Trials[t.Number] = t
	default:
		r.Trials = append(r.Trials, t)
	}
}

// All returns the baseline followed by the trials, or nil if the baseline has not started.
func (r *Report) All() []Trial {
	if !r.Baseline.Baseline {
		return nil
	}
	return append([]Trial{r.Baseline}, r.Trials...)
}

// Best returns the complete trial with the lowest result, or the baseline if that is better. It
// returns nil if none is complete.
func (r *Report) Best() (best *Trial) {
	for i := range r.Trials {
		if t := &r.Trials[i]; t.Complete() && (best == nil || t.Result < best.Result) {
			best = t
		}
	}
	if r.Baseline.Complete() && (best == nil || r.Baseline.Result < best.Result) {
		return &r.Baseline
	}
	return best
}

// Winner returns the best trial of a finished search, or an error that explains why there is none.
func (r *Report) Winner(o Objective) (*Trial, error) {
	if len(r.Trials) > 0 && !slices.ContainsFunc(r.Trials, func(t Trial) bool { return t.Error == "" }) {
		return nil, fmt.Errorf("every trial failed; trial 1: %s", r.Trials[0].Error)
	}
	if best := r.Best(); best != nil {
		return best, nil
	}
	return nil, fmt.Errorf("no trial finished with a defined %s; choose another search.metric, or narrow the ranges in search.fields", o)
}
