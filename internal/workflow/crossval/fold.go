package crossval

import (
	"encoding/json"
	"math"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Fold is one job of a cross-validation.
type Fold struct {
	runner.Result
	Number       int            `json:"fold"`
	Test         map[string]any `json:"test"`
	TrainRecords int64          `json:"train_records,omitempty"`
	TestRecords  int64          `json:"test_records,omitempty"`

	Spec *job.Spec `json:"-"`

	given *jobfile.Job // given hands what Plan has resolved on to the training.
}

// settings returns the overrides, in the syntax of --set, that turn the user's job into the job for this fold.
func (f *Fold) settings(spec *job.Spec) []string {
	// Marshal cannot fail on strings, integers and booleans. An override is parsed as YAML, which accepts JSON.
	text, _ := json.Marshal(f.Test)
	if spec.Has("data.refit") {
		// Turn off refitting on all the data, because a fold's model must not train on its test records.
		return []string{"data.test=" + string(text), "data.refit=false"}
	}
	return []string{"data.test=" + string(text)}
}

// File returns the path of the fold's output file, such as FOLDER/3.safetensors for fold 3.
func (f *Fold) File(folder, extension string) string {
	return filepath.Join(folder, strconv.Itoa(f.Number)+extension)
}

// Spread is the mean and the sample standard deviation of a metric over the folds.
type Spread struct {
	Mean jobjson.Number `json:"mean"`
	Std  jobjson.Number `json:"std"`
}

func spreadOf(folds []*Fold, value func(*Fold) float64) Spread {
	var mean, squares float64
	for _, f := range folds {
		mean += value(f)
	}
	mean /= float64(len(folds))
	for _, f := range folds {
		d := value(f) - mean
		squares += float64(d * d)
	}
	return Spread{jobjson.Number(mean), jobjson.Number(math.Sqrt(squares / float64(len(folds)-1)))}
}

func (s Spread) String() string {
	return display.Number(float64(s.Mean)) + " ± " + display.Number(float64(s.Std))
}

// Summary is the result of a cross-validation, as printed by `lockstep cv --json`.
type Summary struct {
	Folds     []*Fold           `json:"folds"`
	Loss      Spread            `json:"loss"`
	Metrics   map[string]Spread `json:"metrics"`
	Baselines []baselineSpread  `json:"baselines,omitempty"`
	// NewValues is nil unless every fold has a score on new values.
	NewValues *newValuesSpread `json:"new_values,omitempty"`
}

// newValuesSpread is the mean and standard deviation of the folds' scores on new values ([jobjson.NewValues]).
type newValuesSpread struct {
	Column  string            `json:"column"`
	Loss    Spread            `json:"loss"`
	Metrics map[string]Spread `json:"metrics"`
}

func summarizeNewValues(folds []*Fold) *newValuesSpread {
	if slices.ContainsFunc(folds, func(f *Fold) bool { return f.NewValues == nil || f.NewValues.Unmeasured != "" }) {
		return nil
	}
	s := &newValuesSpread{folds[0].NewValues.Column, spreadOf(folds, func(f *Fold) float64 { return float64(f.NewValues.Loss) }), map[string]Spread{}}
	for name := range folds[0].NewValues.Metrics {
		s.Metrics[name] = spreadOf(folds, func(f *Fold) float64 { return float64(f.NewValues.Metrics[name]) })
	}
	return s
}

// baselineSpread is the mean and standard deviation of a baseline's score ([dataset.Baseline]) over the folds.
type baselineSpread struct {
	Metric string `json:"metric"`
	Target string `json:"target,omitempty"`
	Spread
}

func summarize(folds []*Fold) Summary {
	s := Summary{Folds: folds, Loss: spreadOf(folds, func(f *Fold) float64 { return float64(f.Loss) }), Metrics: map[string]Spread{}}
	s.NewValues = summarizeNewValues(folds)
	for name := range folds[0].Metrics {
		s.Metrics[name] = spreadOf(folds, func(f *Fold) float64 { return float64(f.Metrics[name]) })
	}
	for _, first := range folds[0].Baselines {
		s.Baselines = append(s.Baselines, baselineSpread{first.Metric, first.Target, spreadOf(folds, func(f *Fold) float64 {
			if i := slices.IndexFunc(f.Baselines, func(b *dataset.Baseline) bool { return b.Target == first.Target }); i >= 0 {
				return f.Baselines[i].Value
			}
			return math.NaN()
		})})
	}
	return s
}
