package runs

import (
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/transport/oldtext"
)

// Summary holds the fields of a run that are displayed in lists.
type Summary struct {
	ID            string `json:"id"`
	Name          string `json:"name"`
	Owner         string `json:"owner,omitempty"` // the user who submitted the job, if that user had a certificate
	State         string `json:"state"`
	Reason        string `json:"reason,omitempty"` // why the job is in its current state
	Epoch         int32  `json:"epoch"`
	Epochs        int32  `json:"epochs"`
	Step          int64  `json:"step"`
	StepsPerEpoch int64  `json:"steps_per_epoch"`
	// RefitSteps is the number of steps in the final retraining on all records. It is set only during that retraining,
	// whose steps count toward the last epoch.
	RefitSteps   int64      `json:"refit_steps,omitempty"`
	StepFraction float64    `json:"step_fraction,omitempty"` // the progress within the current step, if steps are slow
	SubmittedAt  *time.Time `json:"submitted_at,omitempty"`
	StartedAt    *time.Time `json:"started_at,omitempty"`
	EndedAt      *time.Time `json:"ended_at,omitempty"`
	UpdatedAt    time.Time  `json:"updated_at"`
	Workers      []string   `json:"workers,omitempty"` // the workers that currently train the job, in ring order
	// Overrides holds what the user or a search has set on top of the job file, in the spelling that was typed.
	Overrides map[string]string `json:"overrides,omitempty"`
	// Settings holds the settings of the resolved job, each under one name (see settings.go). Overridden names those
	// of them that Overrides has set. Only the summaries of an Index have these two fields.
	Settings   map[string]string `json:"settings,omitempty"`
	Overridden []string          `json:"overridden,omitempty"`
	Trial      *Trial            `json:"trial,omitempty"`
	// SecondsLeft is [Run.SecondsLeft] while the run has not ended.
	SecondsLeft jobjson.Number `json:"seconds_left,omitempty"`
	// WaitsForClient is true if the job is blocked until its client answers a callback or sends a batch.
	WaitsForClient bool `json:"waits_for_client,omitempty"`
	// Results holds the model's loss and metrics on each split that was evaluated.
	Results Results `json:"results,omitempty"`
	// HigherIsBetter names the metrics in Results for which a higher value is better.
	HigherIsBetter []string `json:"higher_is_better,omitempty"`
	// Data is the split on which Loss and Metrics were measured: test, validation or training.
	Data    string          `json:"data,omitempty"`
	Loss    *jobjson.Number `json:"loss,omitempty"`
	Metrics jobjson.Metrics `json:"metrics,omitempty"`
}

// Results holds the loss and the metrics of an epoch, by split and then by name. An undefined
// metric is NaN.
type Results map[string]jobjson.Metrics

// Splits returns the names of the splits, in the order in which tables show them.
func Splits() []string { return []string{"validation", "test", NewValuesSplit, "training"} }

// NewValuesSplit is the key of [Run.NewValues] in Results.
const NewValuesSplit = "new_values"

// Results returns the loss and the metrics of the run's model by split, including its score on new values.
func (r *Run) Results() Results {
	results := ResultsOf(r.Result)
	if n := r.NewValues; results != nil && n != nil && n.Unmeasured == "" {
		results[NewValuesSplit] = jobjson.Metrics{"loss": n.Loss}
		maps.Copy(results[NewValuesSplit], n.Metrics)
	}
	return results
}

// ResultsOf returns the loss and metrics of an epoch by split. It returns nil for a nil epoch.
func ResultsOf(e *jobjson.Epoch) Results {
	if e == nil {
		return nil
	}
	results := Results{}
	add := func(split string, loss *jobjson.Number, metrics jobjson.Metrics) {
		if loss == nil && len(metrics) == 0 {
			return
		}
		// A NaN loss is stored as null and read back as nil.
		results[split] = jobjson.Metrics{"loss": jobjson.Number(math.NaN())}
		if loss != nil {
			results[split]["loss"] = *loss
		}
		maps.Copy(results[split], metrics)
	}
	add("validation", e.ValidationLoss, e.ValidationMetrics)
	add("test", e.TestLoss, e.TestMetrics)
	if e.Epoch >= 0 { // Epoch -1 evaluates the starting weights, and has no training loss.
		add("training", &e.TrainLoss, e.TrainMetrics)
	}
	return results
}

// Summary returns the fields of the run that are displayed in lists.
func (r *Run) Summary() Summary {
	j := &r.Job
	s := Summary{ID: r.ID, Name: j.Name, Owner: j.Owner, State: j.State, Reason: j.Reason, Epoch: j.Epoch, Epochs: j.Epochs, Step: j.Step, StepsPerEpoch: j.StepsPerEpoch,
		SubmittedAt: j.SubmittedAt, StartedAt: j.StartedAt, EndedAt: j.EndedAt, UpdatedAt: r.UpdatedAt, Trial: r.Trial, Results: r.Results()}
	if j.EndedAt == nil {
		s.SecondsLeft = r.SecondsLeft
		s.StepFraction, s.WaitsForClient = float64(j.StepFraction), j.WaitsForClient
		if n := len(j.History); n > 0 {
			s.RefitSteps = j.History[n-1].RefitSteps
		}
	}
	for _, m := range j.Members {
		s.Workers = append(s.Workers, m.Worker)
	}

	s.Overrides = map[string]string{}
	for _, override := range r.Overrides() {
		path, value, _ := strings.Cut(override, "=")
		s.Overrides[path] = value
	}

	for _, metrics := range s.Results {
		for name := range metrics {
			if objective.HigherIsBetter(name) {
				s.HigherIsBetter = append(s.HigherIsBetter, name)
			}
		}
	}
	s.HigherIsBetter = slices.Compact(slices.Sorted(slices.Values(s.HigherIsBetter)))

	if e := r.Result; e != nil {
		var loss jobjson.Number
		s.Data, loss, s.Metrics = e.Outcome()
		s.Loss = &loss
	}
	if s.Reason == s.State || oldtext.UsualStart(s.Reason) {
		s.Reason = ""
	}
	return s
}

// Overrides returns the settings with which the user changed the job file, each as "path=value".
func (r *Run) Overrides() []string {
	if len(r.Settings) == 0 && r.Trial == nil { // On a cluster, the overrides are recorded in the job.
		return r.Job.Settings
	}
	return r.Settings
}
