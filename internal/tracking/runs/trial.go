package runs

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
)

// Trial describes the part of a run in a hyperparameter search. Names may be added, never changed.
type Trial struct {
	Search string `json:"search"` // the same for all runs of one search
	// Number counts from 1. It is 0 for the baseline, unless a trial has the same job.
	Number   int  `json:"number"`
	Baseline bool `json:"baseline,omitempty"` // the job file as it is
	// The search ranks trials by Metric on Split.
	Metric   string `json:"metric"`
	Split    string `json:"split"`
	Maximize bool   `json:"maximize,omitempty"`
	// Done says that the search has the trial's Result, which is NaN if it is undefined.
	Done   bool           `json:"done,omitempty"`
	Result jobjson.Number `json:"result"`
	// Stopped is the epoch after which successive halving stopped the trial, and which Result is
	// of; 0 if it did not.
	Stopped int  `json:"stopped,omitempty"`
	Best    bool `json:"best,omitempty"` // the winner when the search last ended
}

// JoinSearch makes the run a trial of a search.
func (rec *Recorder) JoinSearch(t Trial) { rec.run.Trial = &t }

// SetTrial replaces the Trial and the settings of a run that has ended. It leaves a run of another
// search alone.
func (s Store) SetTrial(id string, t Trial, settings []string) error {
	r, err := s.read(id)
	if err != nil || r.Trial == nil || r.Trial.Search != t.Search {
		return err
	}
	if slices.Equal(r.Settings, settings) && fmt.Sprint(*r.Trial) == fmt.Sprint(t) { // as text, because NaN != NaN
		return nil
	}
	r.Trial, r.Settings = &t, settings
	text, err := encode(r)
	if err != nil {
		return err
	}
	return replace(s.file(id, runFile), text)
}
