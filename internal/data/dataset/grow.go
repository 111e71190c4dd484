package dataset

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Grow is like [Spec.Continue], but for a job that sets start.grow, which lets the network gain input features. In a
// table with a target, each input column keeps the features that it had in the earlier model. A column gets additional
// features if the old ones cannot represent its new values. [Spec.NewValues] lists those columns.
func (s Spec) Grow(m, old *shard.Manifest, targets bool) error {
	fresh := m.Fit
	o, ok := s.Options.(*CSV)
	if err := s.Continue(m, old, true, targets); err != nil || !ok || o.Target == "" {
		return err
	}

	o = tables.WithDefaults(o)
	if len(old.Fit.Vocabulary) > 0 {
		m.Fit.Vocabulary = joinVocabulary(old.Fit.Vocabulary, fresh.Vocabulary, o.Text.Vocabulary)
	}

	now := columnsByName(fresh.Columns)
	for i, then := range old.Fit.Columns { // Continue has already put the columns of m in the same order as the old ones.
		if !then.Token {
			addFeatures(&m.Fit.Columns[i], &then, now[then.Name])
		}
	}
	return tables.LayOut(o, m)
}

// WithColumnsOf returns a copy of s in which data.other_columns applies only to the columns that an earlier model was
// trained on. old is that model's manifest.
func (s Spec) WithColumnsOf(old *shard.Manifest) Spec {
	if o, ok := s.Options.(*CSV); ok && o.OtherColumns != "" {
		s.Options = tables.WithOthers(*o, old.Fit)
	}
	return s
}

// NewValues returns the input columns of a table whose new values the model can learn only after [Spec.Grow]. These are
// columns with numbers or dates in a different range, and columns that have missing values for the first time. If the
// inputs are named, columns with new words or categories are included too.
// A column whose rare values already share one category, because of max_categories, never gets new categories.
//
// m must hold the fit of the new data alone, and old is the manifest of the earlier model.
func (s Spec) NewValues(m, old *shard.Manifest) (columns []string) {
	o, ok := s.Options.(*CSV)
	if !ok || o.Target == "" {
		return nil
	}

	o = tables.WithDefaults(o)
	named, words := len(m.Input.Features) > 0, old.Fit.Vocabulary
	newWords := len(words) > 0 && len(joinVocabulary(words, m.Fit.Vocabulary, o.Text.Vocabulary)) > len(words)

	fresh := columnsByName(m.Fit.Columns)
	for _, then := range old.Fit.Columns {
		now, grown := fresh[then.Name], then
		if now == nil || now.Type != then.Type {
			continue
		}

		newText := then.Type == core.ColText && newWords && m.Fit.TokenizerOf(tables.InputOfColumn(o, then.Name)) == nil
		newCategories := len(now.Categories) > 0 && !then.Other && len(joinCategories(then.Categories, now.Categories)) > len(then.Categories)
		if addFeatures(&grown, &then, now) || named && (newText || newCategories) {
			columns = append(columns, then.Name)
		}
	}
	return columns
}

func columnsByName(columns []shard.Column) map[string]*shard.Column {
	byName := make(map[string]*shard.Column, len(columns))
	for i := range columns {
		byName[columns[i].Name] = &columns[i]
	}
	return byName
}

// addFeatures extends the input column c with the features that the new data needs and the earlier model lacks. It
// reports whether it added any. The last two arguments describe the same column: first as it was in the earlier model,
// and then as it was fitted on the new data.
func addFeatures(c, then, now *shard.Column) (added bool) {
	if now.Indicator && !then.Indicator {
		c.Indicator, added = true, true
	}
	for _, feature := range now.Calendar {
		if !slices.Contains(then.Calendar, feature) {
			c.Calendar, added = append(slices.Clip(c.Calendar), feature), true
		}
	}
	if quantiles := extension(then, now); quantiles != nil {
		c.Extensions, added = append(slices.Clip(then.Extensions), quantiles), true
	}
	return added
}

// extension decides whether a numeric or date column needs an additional feature for the new data. Such a feature
// encodes a value by its rank among quantiles, and extension returns those quantiles. It returns nil if the existing
// features can already distinguish the new values.
//
// Replacing the old quantiles instead would change the model's predictions. Extending only their ends would not
// separate new values that are crowded between two old quantiles.
func extension(then, now *shard.Column) []float64 {
	switch {
	case then.Tails || now.Low == 0 && now.High == 0: // Either the old encoding is unbounded, or the new data has no values.
		return nil
	case len(then.Quantiles) > 0 && len(now.Quantiles) > 0:
		resolves := func(old []float64) bool { return resolves(old, now.Quantiles) }
		if !resolves(then.Quantiles) && !slices.ContainsFunc(then.Extensions, resolves) {
			return now.Quantiles
		}
	case then.Clip != 0 && exceeds(now.Low, now.High, then.Low, then.High):
		return []float64{now.Low, now.High}
	// Let the new date feature extend into the future by the time span of all data so far. Otherwise every further day
	// of data would need another feature.
	case outlasts(now, then):
		return []float64{now.Low, now.High + (now.High - then.Low)}
	}
	return nil
}

const (
	// chanceQuantiles is how many of the lowest and of the highest quantiles may fall outside the old range by chance,
	// if the new data comes from the same distribution.
	chanceQuantiles = 3
	// maxRankChange is the largest Kolmogorov-Smirnov distance between a column's old and new distributions at which
	// the column can keep encoding values by their rank among the old quantiles.
	maxRankChange = 0.2
)

// resolves reports whether a feature that ranks values among the earlier model's quantiles can still distinguish the
// values of the new data. The arguments are the quantiles of the old and of the new data.
func resolves(old, now []float64) bool {
	low, high := old[0], old[len(old)-1]
	chance := min(chanceQuantiles, len(now)/2)
	if now[chance] < low || now[len(now)-1-chance] > high || exceeds(now[0], now[len(now)-1], low, high) {
		return false
	}

	before, after := encoder.NewQuantile(old), encoder.NewQuantile(now)
	return !slices.ContainsFunc(now, func(v float64) bool { return math.Abs(before.Rank(v)-after.Rank(v)) > maxRankChange })
}

// outlasts reports whether the new data has dates later than any that the column's features can distinguish. Checking
// the recorded range is not enough. Each training widens that range, so a model that is retrained every month never
// exceeds it by much.
func outlasts(now, then *shard.Column) bool {
	end := then.Shift + float64(then.Clip*then.Scale)
	for _, e := range then.Extensions {
		end = max(end, e[len(e)-1])
	}
	return now.Type == core.ColDate && now.High > max(end, then.High)
}

// exceeds reports whether the range from low to high extends so far beyond the old range that prediction would warn
// about its values.
func exceeds(low, high, oldLow, oldHigh float64) bool {
	margin := float64(tables.RangeMargin * (oldHigh - oldLow))
	return low < oldLow-margin || high > oldHigh+margin
}
