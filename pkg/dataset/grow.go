package dataset

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Grow is Continue for the inputs of a job with start.grow. The columns of a table with a target keep their old
// features, and get further ones for what those cannot express: see [Spec.NewValues].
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
	for i, then := range old.Fit.Columns { // Continue has given m their order
		if !then.Token {
			addFeatures(&m.Fit.Columns[i], &then, now[then.Name])
		}
	}
	return tables.LayOut(o, m)
}

// WithColumnsOf returns s with data.other_columns standing only for the columns of an earlier training.
func (s Spec) WithColumnsOf(old *shard.Manifest) Spec {
	if o, ok := s.Options.(*CSV); ok && o.OtherColumns != "" {
		s.Options = tables.WithOthers(*o, old.Fit)
	}
	return s
}

// NewValues returns the input columns of a table that need Grow to learn their values: those with numbers and dates
// in another range, the first gaps, and in named inputs also new words and categories. m has the fit of the new data alone.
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

// addFeatures gives c the features that the fit now needs and the fit then lacks, and reports whether there are any.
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

// extension returns the quantiles for a further rank of a column, or nil if its features resolve the new values.
// Changing the old rank instead would change predictions, and extending only its ends would not resolve values
// that crowd within one of its steps.
func extension(then, now *shard.Column) []float64 {
	switch {
	case then.Tails || now.Low == 0 && now.High == 0: // unbounded, or without values
		return nil
	case len(then.Quantiles) > 0 && len(now.Quantiles) > 0:
		resolves := func(old []float64) bool { return resolves(old, now.Quantiles) }
		if !resolves(then.Quantiles) && !slices.ContainsFunc(then.Extensions, resolves) {
			return now.Quantiles
		}
	case then.Clip != 0 && exceeds(now.Low, now.High, then.Low, then.High):
		return []float64{now.Low, now.High}
	case outlasts(now, then): // with room for as long again, or each further day would need a feature
		return []float64{now.Low, now.High + (now.High - then.Low)}
	}
	return nil
}

const (
	// chanceQuantiles is the number of quantiles at each end that a new sample of the same numbers may have outside the old range.
	chanceQuantiles = 3
	// maxRankChange is the largest Kolmogorov-Smirnov distance between numbers that share a rank.
	maxRankChange = 0.2
)

// resolves reports whether ranks among old quantiles suit numbers with the quantiles now.
func resolves(old, now []float64) bool {
	low, high := old[0], old[len(old)-1]
	chance := min(chanceQuantiles, len(now)/2)
	if now[chance] < low || now[len(now)-1-chance] > high || exceeds(now[0], now[len(now)-1], low, high) {
		return false
	}

	before, after := encoder.NewQuantile(old), encoder.NewQuantile(now)
	return !slices.ContainsFunc(now, func(v float64) bool { return math.Abs(before.Rank(v)-after.Rank(v)) > maxRankChange })
}

// outlasts reports whether new dates are later than the features of a column resolve. That happens without
// exceeding the recorded range if a model continues every month, as each training widens the range.
func outlasts(now, then *shard.Column) bool {
	end := then.Shift + float64(then.Clip*then.Scale)
	for _, e := range then.Extensions {
		end = max(end, e[len(e)-1])
	}
	return now.Type == core.ColDate && now.High > max(end, then.High)
}

// exceeds reports whether a range goes so far beyond an old one that predictions would warn of it.
func exceeds(low, high, oldLow, oldHigh float64) bool {
	margin := float64(tables.RangeMargin * (oldHigh - oldLow))
	return low < oldLow-margin || high > oldHigh+margin
}
