package tables

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
)

const (
	// A network memorizes the rows of a category with at least minRareValues values of fewer than maxRareRows
	// rows each, on average; and the rows of a text by the words that fewer than maxRareWord rows have.
	minRareValues = 20
	maxRareRows   = 100
	maxRareWord   = 20
	// minProseWords is the mean number of words from which a text is prose, and not a name or a title.
	minProseWords = 12
	// maxHeldCells bounds the fields and words that are held in memory to test such columns.
	maxHeldCells = 8 << 20
	// maxInteractions bounds the tests of a suspect with a part of another column, for a wide table.
	maxInteractions = 8192
)

// spareCells returns how many words may be held beside the fields of a table. It is negative if those are too many.
func spareCells(t *profile.Table) int64 { return maxHeldCells - t.Rows*int64(len(t.Columns)) }

// suspect is an input that a network can memorize.
type suspect struct {
	profile.Column
	at    int
	words [][]int32 // of a text, by row
	index map[string]int32
}

// suspectsOf returns the inferred texts, and the inferred categories of rare values.
func suspectsOf(given *CSV, t *profile.Table, keepTexts bool) (all []*suspect) {
	spare := spareCells(t)
	for at, c := range t.Columns {
		words := int64(c.Words * float64(t.Rows-c.Missing))
		switch {
		case spare < 0, c.Task == profile.Multilabel:
			return nil
		case c.Task != "" && len(given.Targets) > 1 && 2*c.Missing > t.Rows/int64(len(given.Targets)):
			return nil // the test needs all targets in most rows
		case !isInferredInput(given, c.Name):
		case given.Missing == "drop" && c.Missing > 0: // the split must stay
		case c.Type == core.ColText && !keepTexts && words <= spare:
			spare -= words
			all = append(all, &suspect{Column: c, at: at, index: map[string]int32{}})
		case c.Type != core.ColCategory && c.Type != core.ColID:
		case c.Distinct >= minRareValues && t.Rows-c.Missing < maxRareRows*c.Distinct:
			all = append(all, &suspect{Column: c, at: at})
		}
	}
	return all
}

// addText adds the different tokens of a text. A gap is a token too.
func (s *suspect) addText(text string, o *CSV) {
	var row []int32
	add := func(word string) bool {
		id, known := s.index[word]
		if !known {
			id = int32(len(s.index))
			s.index[strings.Clone(word)] = id
		}
		row = append(row, id)
		return true
	}
	core.TokenSplitter(o.Text).Each(text, add)
	if len(row) == 0 {
		add("")
	}

	slices.Sort(row)
	s.words = append(s.words, slices.Compact(row))
}

// noiseTest finds the suspects that tell too little about the targets to make up for being memorized.
type noiseTest struct {
	*heldTable
	suspects []*suspect
}

func newNoiseTest(o *CSV, t *profile.Table, suspects []*suspect) *noiseTest {
	return &noiseTest{newHeldTable(o, namesOf(t)), suspects}
}

func (n *noiseTest) add(rows *tablefile.Rows) {
	if len(n.suspects) == 0 || !n.hold(rows) {
		return
	}
	for _, s := range n.suspects {
		if s.Type == core.ColText {
			s.addText(rows.Field(s.at), n.opts)
		}
	}
}

// report ignores the useless suspects in t, unless no input would be left.
func (n *noiseTest) report(ctx context.Context, t *profile.Table) {
	useless := slices.DeleteFunc(n.useless(ctx), func(s *suspect) bool { return t.Columns[s.at].Type != s.Type }) // its words predict
	inputs := 0
	for _, c := range t.Columns {
		if c.Type != core.ColIgnore && c.Task == "" && c.Name != n.opts.Weight && !n.opts.isMask(c.Name) {
			inputs++
		}
	}
	if len(useless) == inputs {
		return
	}

	for _, s := range useless {
		c := &t.Columns[s.at]
		c.Type, c.HighCardinality = core.ColIgnore, false
		c.Reason = "rare values, unrelated to the target"
		finding := fmt.Sprintf("its %d values are rare, and tell nothing", s.Distinct)
		if s.Type == core.ColText {
			c.Reason = "rare words that tell too little"
			finding = "a model would memorize its rare words, which tell too little"
		} else if s.HighCardinality && s.Distinct <= maxIDs {
			s.Type = core.ColID
		}
		t.Warnings = append(t.Warnings, profile.Warning{Column: c.Name, Message: fmt.Sprintf(
			"is ignored: %s about the target beyond the other columns; use %s to use it", finding, remedy.Column(c.Name, s.Type))})
	}
}

// useless returns the suspects that help neither alone nor together with another column.
func (n *noiseTest) useless(ctx context.Context) []*suspect {
	if n.rows == 0 {
		return nil
	}
	var names []string
	for _, s := range n.suspects {
		names = append(names, s.Name)
	}

	left := slices.DeleteFunc(slices.Clone(n.suspects), n.isRelatedProse)
	if slices.ContainsFunc(n.targets, (*heldColumn).isTooSmall) {
		left = slices.DeleteFunc(left, func(s *suspect) bool { return s.Type == core.ColText })
	}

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

	budget := maxInteractions / max(len(left)*responses, 1)
	return slices.DeleteFunc(left, func(s *suspect) bool { return ctx.Err() != nil || n.helpsTogether(s, pairs, budget) })
}

// isRelatedProse reports whether a long text predicts a target by itself. A network then gains from it
// even where the residuals show nothing, as from a review beside its rating.
func (n *noiseTest) isRelatedProse(s *suspect) bool {
	if s.Type != core.ColText || s.Words < minProseWords {
		return false
	}
	for _, target := range n.targets {
		for _, y := range target.responses() {
			if s.explained(stats.Residuals(y, nil)) >= s.worth() {
				return true
			}
		}
	}
	return false
}

// explained returns the fraction of some residuals that the words of a text predict.
func (s *suspect) explained(residuals []float64) float64 {
	fraction, _ := stats.Explained([][]float64{residuals}, s.words, len(s.index))
	return fraction
}

// worth returns the fraction of the residuals that a text must explain. The harm grows with its rare words.
func (s *suspect) worth() float64 {
	var rare, all float64
	for _, count := range stats.CountTokens(s.words, len(s.index)) {
		all += float64(count)
		if count < maxRareWord {
			rare += float64(count)
		}
	}
	return minUsed * rare / max(all, 1)
}

// helpsAlone reports whether a suspect explains enough of some residuals. Memorizing a text cannot cost more than
// the fraction that the other columns explain.
func (n *noiseTest) helpsAlone(s *suspect, residuals []float64, byOthers float64) bool {
	if s.Type != core.ColText {
		return n.column(s.Name).groups.Explains(residuals)
	}
	fraction := s.explained(residuals)
	return fraction >= s.worth() || fraction > max(byOthers, 0)
}

// helpsTogether reports whether the effect of another column depends on a suspect. It makes about budget tests of
// each response, on a sample of the rows.
func (n *noiseTest) helpsTogether(s *suspect, pairs *stats.Interactions, budget int) bool {
	var own stats.Tokens
	if s.Type == core.ColText {
		own = pairs.Tokens(s.words, len(s.index))
	} else {
		own = pairs.Groups(n.column(s.Name).groups)
	}

	var partners [][]float64
	for _, other := range n.suspects {
		if other != s && other.Type == core.ColText && len(partners) <= budget {
			partners = append(partners, pairs.Tokens(other.words, len(other.index)).Indicators()...)
		}
	}
	for _, c := range n.inputs {
		switch {
		case c.name == s.Name || len(partners) > budget:
		case c.index == nil:
			partners = append(partners, pairs.Ranks(c.numbers))
		default:
			groups := pairs.Groups(c.groups)
			if s.Type != core.ColText && pairs.ExplainedByBoth(own, groups) {
				return true
			}
			budget-- // also if its values are too rare for an indicator
			partners = append(partners, groups.Indicators()...)
		}
	}

	worth := s.worth()
	return slices.ContainsFunc(partners, func(z []float64) bool { return pairs.Explained(own, z) > worth })
}
