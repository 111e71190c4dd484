package runs

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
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

// stopped is the state of a trial that successive halving stopped.
const stopped = "stopped"

// JoinSearch makes the run a trial of a search, unless it is one already.
func (rec *Recorder) JoinSearch(t Trial) { rec.run.Trial = cmp.Or(rec.run.Trial, &t) }

// SetTrial replaces the Trial and the settings of a run that has ended. It leaves a run of another
// search alone. The run of a stopped trial then ends with the epoch after which it was stopped.
func (s Store) SetTrial(id string, t Trial, settings []string) error {
	r, err := s.read(id)
	if err != nil || r.Trial == nil || r.Trial.Search != t.Search {
		return err
	}
	if slices.Equal(r.Settings, settings) && r.Trial.Equal(t) {
		return nil
	}
	if t.Stopped > 0 && r.Trial.Stopped == 0 {
		if r, err = s.truncate(id, int32(t.Stopped)); err != nil {
			return err
		}
	}
	r.Trial, r.Settings = &t, settings
	text, err := encode(r)
	if err != nil {
		return err
	}
	return replace(s.file(id, runFile), text)
}

// Equal reports whether t and other are the same, also if their results are NaN.
func (t Trial) Equal(other Trial) bool { return fmt.Sprint(t) == fmt.Sprint(other) }

// truncate drops the epochs and steps that a stopped trial computed before its job was cancelled,
// which depend on timing. It returns the run as run.json must have it.
func (s Store) truncate(id string, epochs int32) (*Run, error) {
	r, err := s.open(id)
	if err != nil {
		return nil, err
	}
	points, err := s.Steps(id)
	if err != nil {
		return nil, err
	}
	var steps []*pb.StepPoint
	for _, p := range points {
		if p.GlobalStep <= int64(epochs)*r.Job.StepsPerEpoch {
			steps = append(steps, p.Proto())
		}
	}
	history := slices.DeleteFunc(r.Job.History, func(e jobjson.Epoch) bool { return e.Epoch >= epochs })
	for i := range history {
		if r.Result = &history[i]; r.Result.ValidationLoss != nil { // the test results are those of a finished model
			r.Result.TestLoss, r.Result.TestMetrics = nil, nil
		}
	}
	j := &r.Job
	j.State, j.Reason, j.Error = stopped, fmt.Sprintf("successive halving stopped it after epoch %d", epochs), ""
	j.Epoch, j.Step, j.WeightsSHA256, j.History = epochs, 0, "", []jobjson.Epoch{}
	text, err := encode(history)
	if err != nil {
		return nil, err
	}
	return r, errors.Join(replace(s.file(id, epochsFile), text), replaceBy(s.file(id, stepsFile), func(w io.Writer) error { return writeSteps(w, steps) }))
}
