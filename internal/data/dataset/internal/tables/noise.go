package tables

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
)

const (
	// These constants define which inputs a network can memorize. A category is at risk if it has at least
	// minRareValues values that average fewer than maxRareRows rows each.
	minRareValues = 20
	maxRareRows   = 100
	// maxHeldCells limits how many fields are kept in memory to test whether columns are useful.
	maxHeldCells = 8 << 20
	// maxInteractions limits the total number of tests for interactions between a memorizable column and other columns.
	// Without a limit, a wide table would need too many.
	maxInteractions = 8192
)

// spareCells returns how many cells can still be kept in memory, under the limit maxHeldCells, in addition to all of the
// table's fields. It is negative if the fields alone exceed the limit.
func spareCells(t *profile.Table) int64 { return maxHeldCells - t.Rows*int64(len(t.Columns)) }

// suspect is a category column with so many rare values that a network could use it to memorize the training rows.
type suspect struct {
	profile.Column
	at    int
	words [][]int32 // the id of the value in each row, as the only token of that row
	index map[string]int32
}

// suspectsOf returns the inferred columns that a network could memorize. These are categories with many rare values.
// It returns nil if the table cannot be tested.
func suspectsOf(given *CSV, t *profile.Table) (all []*suspect) {
	spare := spareCells(t)
	for at, c := range t.Columns {
		switch {
		case spare < 0, c.Task == profile.Multilabel:
			return nil
		case c.Task != "" && len(given.Targets) > 1 && 2*c.Missing > t.Rows/int64(len(given.Targets)):
			return nil // The test needs rows that have every target, and there may be too few of them.
		case !isInferredInput(given, c.Name):
		// Rows without a value in this column are dropped. Ignoring the column would bring them back, and so change the
		// split.
		case given.Missing == "drop" && c.Missing > 0:
		case c.Type != core.ColCategory && c.Type != core.ColID:
		case c.Distinct >= minRareValues && t.Rows-c.Missing < maxRareRows*c.Distinct:
			all = append(all, &suspect{Column: c, at: at})
		}
	}
	return all
}

// setValues prepares a category column for the test by treating each row's value as its only word.
func (s *suspect) setValues(c *heldColumn) {
	s.words, s.index = slices.Collect(slices.Chunk(c.groups.Of, 1)), c.index
}

// noiseTest finds the input columns that carry too little information about the targets to outweigh the risk that a
// network memorizes them.
type noiseTest struct {
	*heldTable
	suspects []*suspect
	groups   *groupTest
}

func newNoiseTest(o *CSV, t *profile.Table, suspects []*suspect) *noiseTest {
	return &noiseTest{newHeldTable(o, namesOf(t)), suspects, newGroupTest(o, namesOf(t))}
}

func (n *noiseTest) add(rows *tablefile.Rows) {
	if len(n.suspects) > 0 {
		n.hold(rows)
		n.groups.add(rows)
	}
}

// report marks the useless columns as ignored in the table's profile t, unless that would leave no input at all. If
// keepsPhrases is set, it spares the category columns whose values are phrases. It returns those columns as a map from
// the column's name to its new type, "text".
func (n *noiseTest) report(ctx context.Context, t *profile.Table, keepsPhrases bool) (texts map[string]string) {
	// Spare the columns that the identifier test has meanwhile turned into text, because their words predict the
	// target. Also spare groups that explain much of the target, even if the other columns explain the same.
	useless := slices.DeleteFunc(n.useless(ctx), func(s *suspect) bool { return t.Columns[s.at].Type != s.Type || n.groups.isGroups(s.Name) })
	texts = map[string]string{}
	for _, s := range useless {
		if keepsPhrases && s.hasPhrases(t) {
			texts[s.Name] = core.ColText
		}
	}
	useless = slices.DeleteFunc(useless, func(s *suspect) bool { return texts[s.Name] != "" })

	inputs := 0
	for _, c := range t.Columns {
		if c.Type != core.ColIgnore && c.Task == "" && c.Name != n.opts.Weight && !n.opts.isMask(c.Name) {
			inputs++
		}
	}
	if len(useless) == inputs {
		return texts
	}

	var warnings []profile.Warning
	for _, s := range useless {
		warning := s.ignore(t)
		earlier := slices.IndexFunc(t.Warnings, func(w profile.Warning) bool { return w.Column == s.Name })
		if earlier < 0 {
			warnings = append(warnings, warning)
		} else {
			// Extend the earlier warning instead of replacing it. Its advice still applies, since the values may help
			// if they are read as numbers or dates.
			t.Warnings[earlier].Message += ". For now, " + warning.Message
			t.Warnings[earlier].Kind = "" // Clear the kind, because no other warning covers both parts of this message.
		}
	}
	t.Warnings = append(t.Warnings, grouped(warnings)...)
	return texts
}

// hasPhrases reports whether the distinct values of a category column are phrases that have words in common.
func (s *suspect) hasPhrases(t *profile.Table) bool {
	c := &candidate{Column: s.Column, at: s.at, rows: t.Rows, values: core.SortedKeys(s.index)}
	return c.mayBeText() && c.sharesWords()
}

// ignore marks the column as ignored in t, and returns a warning that explains why.
func (s *suspect) ignore(t *profile.Table) profile.Warning {
	kind := s.Type
	if s.HighCardinality && s.Distinct <= maxIDs {
		kind = core.ColID
	}

	c := &t.Columns[s.at]
	c.Type, c.HighCardinality = core.ColIgnore, false
	c.Reason = "rare values that tell too little"
	return profile.Warning{Column: s.Name, Message: fmt.Sprintf("the column is ignored: a model would memorize its rare values, "+
		"which tell too little about the target beyond the other columns; use %s to keep it", remedy.Column(s.Name, kind))}
}

// grouped merges more than three similar warnings into a single warning that lists all of their columns.
func grouped(warnings []profile.Warning) []profile.Warning {
	if len(warnings) <= 3 {
		return warnings
	}

	var others []string
	for _, w := range warnings[1:] {
		others = append(others, w.Column)
	}
	warnings[0].Message += wording.SameFor(others)
	return warnings[:1]
}

// useless examines the columns that a network could memorize. It returns those that do not help to predict any target,
// either alone or in interaction with another column.
func (n *noiseTest) useless(ctx context.Context) []*suspect {
	if n.rows == 0 {
		return nil
	}
	var names []string
	for _, s := range n.suspects {
		names = append(names, s.Name)
		s.setValues(n.column(s.Name))
	}

	// First test each column alone, against the part of the targets that the remaining inputs cannot explain.
	left := slices.Clone(n.suspects)
	pairs := stats.NewInteractions(n.rows, reviewRows)
	responses := 0
	for residuals, byOthers := range n.residuals(names) {
		left = slices.DeleteFunc(left, func(s *suspect) bool { return ctx.Err() != nil || n.helpsAlone(s, residuals, byOthers) })
		if len(left) == 0 {
			return nil
		}
		pairs.Add(residuals)
		responses++
	}

	// Then test whether the columns that do not help alone interact with other columns.
	budget := maxInteractions / max(len(left)*responses, 1)
	return slices.DeleteFunc(left, func(s *suspect) bool { return ctx.Err() != nil || n.helpsTogether(s, pairs, budget) })
}

// explained returns the fraction of the variance of residuals that the column's words predict.
func (s *suspect) explained(residuals []float64) float64 {
	fraction, _ := stats.Explained([][]float64{residuals}, s.words, len(s.index))
	return fraction
}

// requiredFraction returns the fraction of the residual variance that the column must explain to be worth keeping. The
// threshold grows with the harm that memorization can do. That harm depends on the fraction of rows whose value occurs
// only once, because about the same fraction of future rows will have an unknown value.
func (s *suspect) requiredFraction() float64 {
	var rare, all float64
	for _, count := range stats.CountTokens(s.words, len(s.index)) {
		all += float64(count)
		if count == 1 {
			rare += float64(count)
		}
	}
	return minUsed * rare / max(all, 1)
}

// helpsAlone reports whether the column s by itself explains enough of the residuals to be kept.
//
// The last argument is the fraction of the target's variance that the other columns explain. A model cannot lose more
// than that by memorizing this column, so the column is always kept if it explains a larger fraction.
func (n *noiseTest) helpsAlone(s *suspect, residuals []float64, byOthers float64) bool {
	if !n.column(s.Name).groups.Explains(residuals) {
		return false
	}
	// groups.Explains has found an effect, and is the more sensitive test. If the effect was too small for s.explained to
	// detect, assume the smallest fraction that s.explained can detect.
	fraction := max(s.explained(residuals), stats.MinExplained(n.rows))
	return fraction >= s.requiredFraction() || fraction > max(byOthers, 0)
}

// helpsTogether reports whether column s interacts with another column, so that the other column's effect on a target
// depends on s. It works on a sample of the rows. budget is the approximate number of tests to run for each numeric
// vector that represents a target.
func (n *noiseTest) helpsTogether(s *suspect, pairs *stats.Interactions, budget int) bool {
	own, requiredFraction := pairs.Tokens(s.words, len(s.index)), s.requiredFraction()

	var partners [][]float64
	for _, c := range n.inputs {
		switch {
		case c.name == s.Name || len(partners) > budget:
		case c.index == nil:
			partners = append(partners, pairs.Ranks(c.numbers))
		default:
			groups := pairs.Groups(c.groups)
			if pairs.ExplainedByBoth(own, groups, requiredFraction) {
				return true
			}
			budget-- // Count this column against the budget, even if its values are too rare to yield any 0/1 indicators.
			partners = append(partners, groups.Indicators()...)
		}
	}

	return slices.ContainsFunc(partners, func(z []float64) bool { return pairs.Explained(own, z) > requiredFraction })
}
