package search

import (
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
)

// BaselineNumber is the Trial.Number of the baseline, which is the training of the unchanged job.
const BaselineNumber = -1

// Trial is one training run in a hyperparameter search. Trials are stored in files, so JSON names may be added, but
// never changed.
type Trial struct {
	Number   int       `json:"number"` // counts from 0, or is BaselineNumber
	Settings []string  `json:"settings"`
	Places   []float64 `json:"places"` // each value's position in its hyperparameter's range, from 0 to 1
	// Results holds the metric after each epoch; NaN where it is undefined.
	Results []jobjson.Number `json:"results"`
	Outcome
	// Stopped is the epoch after which successive halving stopped the trial, or 0 if the trial was not stopped.
	Stopped int    `json:"stopped,omitempty"`
	Error   string `json:"error,omitempty"`
	Done    bool   `json:"done"`
	// Baseline is true for the training of the unchanged job. It is also true for a trial whose settings leave the job
	// unchanged, and which therefore reuses the baseline's results.
	Baseline bool `json:"baseline,omitempty"`
	// Edition is the numerics version of the build that trained the trial, or 0 if that build did not record it.
	Edition uint32 `json:"edition,omitempty"`

	ended bool // Training is over, but successive halving may still mark the trial as stopped.
}

// Outcome holds the result of one training run.
type Outcome struct {
	Job string `json:"job,omitempty"`
	Run string `json:"run,omitempty"` // the ID of the recorded run; empty if runs are not recorded
	// Result is the metric of the delivered model. For a stopped trial, it is the metric of the epoch after which the
	// trial was stopped. It is NaN if the metric is undefined or the trial failed.
	Result        jobjson.Number `json:"result"`
	WeightsSHA256 string         `json:"weights_sha256,omitempty"`
}

// Name returns "trial 3", counting from 1, or "the baseline".
func (t *Trial) Name() string {
	if t.Number == BaselineNumber {
		return "the baseline"
	}
	return fmt.Sprint("trial ", t.Number+1)
}

// Complete reports whether the trial delivered a model with a defined result. Only such a trial
// can win.
func (t *Trial) Complete() bool {
	return t.Done && t.Stopped == 0 && t.Error == "" && !math.IsNaN(float64(t.Result))
}

// finish marks a trial as done, given the error of its training. For a stopped trial it drops the epochs after the
// stopping point, because their number depends on timing.
func (t *Trial) finish(err error) {
	t.Done, t.Result = true, finite(float64(t.Result))
	switch {
	case t.Stopped > 0:
		t.Results = t.Results[:t.Stopped]
		t.Result, t.WeightsSHA256 = t.Results[t.Stopped-1], ""
	case err != nil:
		t.Error, t.Result = err.Error(), jobjson.Number(math.NaN())
	}
}

// finite turns infinities into NaN, which also happens when a result is stored as JSON.
func finite(v float64) jobjson.Number {
	if math.IsInf(v, 0) {
		v = math.NaN()
	}
	return jobjson.Number(v)
}

// bestOf returns the best result within the given number of initial epochs, or NaN if none is defined.
func (t *Trial) bestOf(epochs int) float64 {
	best := math.NaN()
	for _, r := range t.Results[:min(epochs, len(t.Results))] {
		if v := float64(r); !math.IsNaN(v) && !(v >= best) {
			best = v
		}
	}
	return best
}
