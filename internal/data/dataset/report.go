package dataset

import (
	"fmt"
	"iter"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Summary describes a dataset as it was read, for a person to check.
type Summary struct {
	Format string `json:"format"`
	Train  *Part  `json:"train"`
	// Validation and Test summarize the held-out splits. Each is nil if the dataset has no such split.
	Validation *Part `json:"validation,omitempty"`
	Test       *Part `json:"test,omitempty"`
	// Baseline is the score of a trivial prediction, which a model has to beat. It may be nil.
	Baseline *Baseline `json:"baseline,omitempty"`
	// Baselines has one baseline per target column. It is used instead of Baseline if the targets are named, or if
	// there are several.
	Baselines []*Baseline `json:"baselines,omitempty"`
	// Forecast describes how a time series is prepared. It is nil for other data.
	Forecast *ForecastSummary `json:"forecast,omitempty"`
	// Warnings lists anything suspicious in the data. Each warning suggests a fix.
	Warnings []Warning `json:"warnings"`
}

// Parts yields the name and the summary of each split that exists, in the order training, validation, test.
func (s *Summary) Parts() iter.Seq2[string, *Part] {
	return func(yield func(string, *Part) bool) {
		if !yield("training", s.Train) || s.Validation != nil && !yield("validation", s.Validation) {
			return
		}
		if s.Test != nil {
			yield("test", s.Test)
		}
	}
}

// ForecastSummary describes how the input windows of a time series are prepared.
type ForecastSummary struct {
	// Season is the seasonal period of the targets, in rows. It is 1 if they have no seasonality.
	Season int `json:"season"`
	// Scaling is "global" if numeric targets are scaled over the whole training set, and "window" if they are scaled
	// for each input window.
	Scaling string `json:"scaling"`
	// Ahead lists the inputs whose future values are known in advance.
	Ahead []string `json:"ahead,omitempty"`
}

// summarizeForecast returns the ForecastSummary of m, or nil if m does not describe a time series.
func summarizeForecast(m *shard.Manifest) *ForecastSummary {
	f := m.Fit.Forecast
	if f == nil {
		return nil
	}
	s := &ForecastSummary{Season: f.Season, Scaling: core.ScalingGlobal}
	if f.WindowScaling {
		s.Scaling = core.ScalingWindow
	}
	for _, c := range f.Ahead {
		s.Ahead = append(s.Ahead, strings.TrimSuffix(c.Name, core.AheadSuffix))
	}
	return s
}

// String returns a one-line description of how the input windows of the time series are prepared.
func (s *ForecastSummary) String() string {
	text := "no season"
	if s.Season > 1 {
		text = "a season of " + wording.Plural(s.Season, "row")
	}
	text = fmt.Sprintf("series: %s, %s scaling", text, s.Scaling)
	if len(s.Ahead) > 0 {
		text += "; known in advance: " + strings.Join(s.Ahead, ", ")
	}
	return text
}
