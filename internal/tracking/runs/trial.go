package runs

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Trial describes the role of a run in a hyperparameter search. JSON names may be added, but never changed.
type Trial struct {
	Search string `json:"search"` // the ID of the search, which all of its runs share
	// Number counts the trials from 1. The baseline, which trains the unchanged job, has number 0. If one of the trials
	// has the same settings as the baseline, the run gets that trial's number instead.
	Number   int  `json:"number"`
	Baseline bool `json:"baseline,omitempty"` // whether the run trains the unchanged job file
	// The search ranks trials by Metric on Split.
	Metric   string `json:"metric"`
	Split    string `json:"split"`
	Maximize bool   `json:"maximize,omitempty"`
	// Done is true once Result is final. Result is NaN if the metric is undefined.
	Done   bool           `json:"done,omitempty"`
	Result jobjson.Number `json:"result"`
	// Stopped is the epoch after which successive halving stopped the trial, or 0 if the trial was not stopped. The
	// Result of a stopped trial is the metric of that epoch.
	Stopped int  `json:"stopped,omitempty"`
	Best    bool `json:"best,omitempty"` // whether the trial was the winner when the search last ended
	// Importance is the result of the whole search that `lockstep tune` prints. Only the best trial has it.
	Importance []Importance `json:"importance,omitempty"`
	// DataRoot is where the best trial of a local search found its data.
	DataRoot string `json:"data_root,omitempty"`
}

// Importance is the fraction of the variance in the results that one hyperparameter explains on its own.
type Importance struct {
	Field string  `json:"field"`
	Share float64 `json:"share"` // from 0 to 1
}

// TrainCommand returns the command that trains the model of the best trial of a local search, which keeps no models.
// It returns "" for any other run.
func (s Store) TrainCommand(r *Run) string {
	if r.Trial == nil || !r.Trial.Best {
		return ""
	}
	file, err := filepath.Abs(s.file(r.ID, jobFile))
	if err != nil {
		return ""
	}

	// Release 0.11 and earlier did not record the data root. By default it is the folder of the job file.
	root := cmp.Or(r.Trial.DataRoot, filepath.Dir(r.File))
	return "lockstep train " + remedy.ShellPath(file) + " --data-root " + remedy.ShellWord(root)
}

// stopped is the state of a trial that successive halving stopped.
const stopped = "stopped"

// JoinSearch makes the run a trial of a search, unless it is one already.
func (rec *Recorder) JoinSearch(t Trial) { rec.run.Trial = cmp.Or(rec.run.Trial, &t) }

// SetTrial updates the Trial and the settings of a finished run. It does nothing if the run belongs to another search.
// If the trial was stopped early, the run is truncated to the epoch after which it was stopped.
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

// Equal reports whether two trials are equal, treating NaN results as equal.
func (t Trial) Equal(other Trial) bool { return fmt.Sprint(t) == fmt.Sprint(other) }

// truncate cuts the files of a stopped trial down to the given number of epochs. How far the trial got before its job
// was cancelled depends on timing, so that part is dropped. The caller must write the returned run to run.json.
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
		r.Result = &history[i]
		// Drop the test results if there are validation results. Test results describe a finished model, which a
		// stopped trial lacks.
		if r.Result.ValidationLoss != nil {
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
