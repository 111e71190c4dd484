package dataset

import (
	"fmt"
	"iter"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Summary describes a dataset as it was read, for a person to check.
type Summary struct {
	Format string `json:"format"`
	Train  *Part  `json:"train"`
	// Validation and Test are nil without such data.
	Validation *Part `json:"validation,omitempty"`
	Test       *Part `json:"test,omitempty"`
	// Baseline is the result that a model has to beat, or nil.
	Baseline *Baseline `json:"baseline,omitempty"`
	// Baselines replace it if the targets are named or several: one for each column.
	Baselines []*Baseline `json:"baselines,omitempty"`
	// Forecast is nil unless the data is a series.
	Forecast *ForecastSummary `json:"forecast,omitempty"`
	// Warnings name what is suspicious, each with a remedy.
	Warnings []Warning `json:"warnings"`
}

// Parts returns the splits and their names.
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

// ForecastSummary describes how the windows of series are made.
type ForecastSummary struct {
	// Season is the number of rows after which the targets repeat; 1 if they do not.
	Season int `json:"season"`
	// Scaling is that of numeric targets: global or window.
	Scaling string `json:"scaling"`
	// Ahead names the inputs that are known in advance.
	Ahead []string `json:"ahead,omitempty"`
}

// summarizeForecast returns nil unless m is of a series.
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

// String describes the windows in a line.
func (s *ForecastSummary) String() string {
	text := "no season"
	if s.Season > 1 {
		text = "a season of " + wording.Plural(s.Season, "row")
	}
	if text = fmt.Sprintf("series: %s, %s scaling", text, s.Scaling); len(s.Ahead) > 0 {
		text += "; known in advance: " + strings.Join(s.Ahead, ", ")
	}
	return text
}
