package tables

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
)

const (
	// These thresholds apply to a column that looks like an identifier. Both are fractions of the residual variance,
	// which is the variance of the target that the other inputs leave unexplained. The column gets a warning if it
	// explains at least minWarned, and can become an input if it explains at least minUsed. A weaker column would do
	// more harm than good, because a network memorizes the rows by the column's unique words.
	minWarned, minUsed = 0.03, 0.15
	// minTestedRows is the number of rows that the statistical test of words needs. With fewer rows, the test may miss
	// even words that determine the target.
	minTestedRows = 100
	// maxReviewedBytes is the length to which field values are truncated before they are tested.
	maxReviewedBytes = 128
)

var (
	// keyName matches column names that denote a row identifier, such as "user_id", "index" or "Unnamed: 0".
	keyName = regexp.MustCompile(`(?i:^(.*[_ .-])?(id|uuid|guid|key|index|idx|no|nr)\.?$|^(unnamed: 0|#|row[_ .]?(number|num|names?)?)$)|[a-z]I[dD]$`)
	// hashShape matches hashes and UUIDs.
	hashShape = regexp.MustCompile(`[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}|\b[0-9a-fA-F]{8,}\b`)
)

// candidate is a column that looks like an identifier but may still help to predict a target. It holds the column's
// values in a sample of the rows, in file order.
type candidate struct {
	profile.Column
	at     int
	rows   int64    // number of rows in the whole table
	values []string // one per sampled row; "" if the value is missing
	paths  bool     // The values are file paths, which are treated as codes rather than phrases.
}

func (c *candidate) add(rows *tablefile.Rows) {
	field := rows.Field(c.at)
	if rows.Missing(c.at, field) {
		field = ""
	}
	c.values = append(c.values, strings.Clone(strings.ToValidUTF8(field[:min(len(field), maxReviewedBytes)], "")))
}

// mostly reports whether the predicate is true for more than the given fraction of the column's non-missing values.
func (c *candidate) mostly(fraction float64, holds func(string) bool) bool {
	var yes, all float64
	for _, v := range c.values {
		if v != "" {
			all++
			if holds(v) {
				yes++
			}
		}
	}
	return yes > fraction*all
}

// looksLikePhrases reports whether the column's values are natural-language phrases rather than codes or file paths.
func (c *candidate) looksLikePhrases() bool {
	return !c.paths && c.mostly(0.3, func(v string) bool {
		spaced := strings.ContainsFunc(v, func(r rune) bool {
			return unicode.IsSpace(r) || unicode.In(r, unicode15.Han, unicode15.Hiragana, unicode15.Thai)
		})
		return spaced && len(wordsOf(v)) > 0
	})
}

// isNumbered reports whether the column is ignored and holds numbered labels such as "Control 17". Such labels are
// often derived from the target.
func (c *candidate) isNumbered() bool {
	return c.mostly(0.9, func(v string) bool {
		n, err := strconv.ParseInt(v[len(strings.TrimRight(v, "0123456789")):], 10, 64)
		return err == nil && n <= c.rows
	}) && c.Type == core.ColIgnore
}

// numbers parses the column's values as numbers, using NaN for missing values. It returns nil if any value is not a
// number.
func (c *candidate) numbers() (all []float64) {
	for _, v := range c.values {
		n, err := strconv.ParseFloat(strings.Replace(v, ",", ".", 1), 64)
		if v == "" {
			n = math.NaN()
		} else if err != nil {
			return nil
		}
		all = append(all, n)
	}
	return all
}

// followsRows reports whether the numbers mostly increase or mostly decrease from one row to the next, as row numbers
// do.
func followsRows(numbers []float64) bool {
	up, down := 0, 0
	for i := 1; i < len(numbers); i++ {
		if numbers[i] > numbers[i-1] {
			up++
		} else if numbers[i] < numbers[i-1] {
			down++
		}
	}
	return 4*min(up, down) <= max(up, down)
}

// tokens holds the features, such as words, that were extracted from a column that looks like an identifier. rows[i]
// lists the features of row i, as indexes into the slice names.
type tokens struct {
	names []string
	rows  [][]int32
}

// tokenize splits each of the column's values into tokens. A value that has occurred before gets no tokens, because the
// test must measure how well unseen values predict the target. The exception is a column without a name. It is ignored
// for lack of a name and not because its values are unique, so its repeated values count too.
func (c *candidate) tokenize(split func(string) []string) tokens {
	t, index, seen := tokens{rows: make([][]int32, len(c.values))}, map[string]int32{}, map[string]bool{}
	for row, v := range c.values {
		if seen[v] && c.Name != "" {
			continue
		}
		seen[v] = true
		for _, name := range split(v) {
			if _, known := index[name]; !known {
				index[name], t.names = int32(len(t.names)), append(t.names, name)
			}
			if !slices.Contains(t.rows[row], index[name]) {
				t.rows[row] = append(t.rows[row], index[name])
			}
		}
	}
	return t
}

// splitWords returns the words and numbers in v, tokenized in the same way as a column of type text.
func splitWords(v string) (words []string) {
	encoder.Splitter{Lower: true}.Each(v, func(word string) bool {
		if strings.ContainsFunc(word, func(r rune) bool { return unicode15.IsLetter(r) || unicode15.IsDigit(r) }) {
			words = append(words, word)
		}
		return true
	})
	return words
}

// wordsOf returns the words in v that contain no digits.
func wordsOf(v string) []string {
	return slices.DeleteFunc(splitWords(v), func(word string) bool { return strings.ContainsFunc(word, unicode15.IsDigit) })
}

// prefixesOf returns the letters that precede the digits in each code in v, such as "fuel" for FUEL4839.
func prefixesOf(v string) (prefixes []string) {
	for _, word := range splitWords(v) {
		if i := strings.IndexFunc(word, unicode15.IsDigit); i > 0 {
			prefixes = append(prefixes, word[:i])
		}
	}
	return prefixes
}

// parts splits the column's codes into tokens and keeps the tokens that recur. It drops a token that occurs only in one
// contiguous run of rows. Such a token merely reflects the position in the file, and the file may be sorted by the
// target.
func (c *candidate) parts(split func(string) []string) tokens {
	t := c.tokenize(func(v string) []string { return split(hashShape.ReplaceAllString(v, " ")) })
	spans, place := make([]struct{ first, last, count int }, len(t.names)), 0
	for _, row := range t.rows {
		place += min(len(row), 1)
		for _, token := range row {
			s := &spans[token]
			s.last, s.count = place, s.count+1
			if s.count == 1 {
				s.first = place
			}
		}
	}
	for i, row := range t.rows {
		t.rows[i] = slices.DeleteFunc(row, func(token int32) bool {
			s := spans[token]
			return s.count < 4 || 10*(s.last-s.first) < 11*s.count
		})
	}
	return t
}

// reading is one way to extract features from an identifier-like column, together with the warning to give if the
// features predict a target. finding is the part of the warning that describes the features, with %q as a placeholder
// for the most predictive token. advice tells the user how to use the column.
type reading struct {
	tokens
	finding, advice string
}

// readings returns the ways to extract features from an ignored column: whether its value is missing, the parts and
// prefixes of its codes, or its numbers. The caller tests phrases separately.
func (c *candidate) readings() (all []reading) {
	use := func(columnType string) string { return "use " + remedy.Column(c.Name, columnType) }
	if numbers := c.numbers(); numbers == nil {
		all = append(all, reading{c.parts(splitWords), "parts such as %q predict", use("text")},
			reading{c.parts(prefixesOf), "prefixes such as %q predict", "move them into a separate column"})
	} else if isIndex := c.Name == "" && c.Distinct >= c.rows*9/10 && c.mostly(0.99, isDigits); !isIndex && !keyName.MatchString(c.Name) && !followsRows(numbers) {
		all = append(all, reading{groupTokens(stats.Bins(numbers)), "its numbers predict", use("number")})
	}
	if c.Missing >= core.MinRows {
		filled := stats.Factor{Groups: 2}
		for _, v := range c.values {
			filled.Of = append(filled.Of, int32(min(len(v), 1)))
		}
		all = slices.Insert(all, 0, reading{groupTokens(filled), "its missing values predict", use("category")})
	}
	return all
}

func isDigits(v string) bool { return strings.Trim(v, "0123456789") == "" }

func groupTokens(f stats.Factor) tokens {
	t := tokens{names: make([]string, f.Groups)}
	for i := range f.Of {
		t.rows = append(t.rows, f.Of[i:i+1])
	}
	return t
}

// mayPredict reports whether the column's values share any features, such as words or prefixes. Without shared
// features, the column cannot predict a target.
func (c *candidate) mayPredict() bool {
	return c.looksLikePhrases() || c.Type == core.ColIgnore && slices.ContainsFunc(c.readings(), func(r reading) bool {
		return slices.ContainsFunc(r.rows, func(row []int32) bool { return len(row) > 0 })
	})
}

// explains tests how well the features extracted from an identifier-like column predict each target's residuals, which
// are what the other inputs leave unexplained. It returns the largest fraction of variance that the features explain,
// and a phrase that describes this finding for a warning.
func (r reading) explains(targets [][][]float64) (fraction float64, finding string) {
	for _, residuals := range targets {
		if f, best := stats.Explained(residuals, r.rows, len(r.names)); f > fraction {
			fraction, finding = f, strings.Replace(r.finding, "%q", strconv.Quote(r.names[best]), 1)
		}
	}
	return fraction, finding
}

// judge tests whether the column predicts the residuals of the targets. It reports whether the column should become a
// text input, and returns a warning or "". The boolean argument says whether the column may become an input at all.
//
// Only phrases become inputs automatically, because a code that predicts the target may well have been derived from the
// target.
func (c *candidate) judge(targets [][][]float64, usable bool) (used bool, warning string) {
	var readings []reading
	if c.looksLikePhrases() {
		words := reading{c.tokenize(wordsOf), "words such as %q predict", "use " + remedy.Column(c.Name, "text")}
		if fraction, finding := words.explains(targets); fraction >= minUsed && usable && c.mayBeText() {
			return true, fmt.Sprintf("the column is read as text, because %s the target; use %s unless it is known at prediction time", finding, remedy.Column(c.Name, "ignore"))
		}
		readings = append(readings, words)
	}
	if c.Type != core.ColIgnore {
		return false, ""
	}
	for _, r := range append(readings, c.readings()...) {
		switch fraction, finding := r.explains(targets); {
		case fraction < minWarned:
		case c.Name == "":
			return false, fmt.Sprintf("column %d has no name and is ignored, but %s the target; name it in the header if it is known at prediction time", c.at+1, finding)
		default:
			return false, fmt.Sprintf("the column is ignored as an identifier, but %s the target; %s if they are known at prediction time", finding, r.advice)
		}
	}
	if len(targets) > 0 && len(c.values) < minTestedRows && c.mayBeText() && c.sharesWords() {
		return false, fmt.Sprintf("the column is ignored as an identifier, and %d training rows are too few to test whether its words predict the target; "+
			"use %s if they do, or else give it the type ignore", len(c.values), remedy.Column(c.Name, "text"))
	}
	return false, ""
}

// mayBeText reports whether the column could be read as text: its values are phrases, and neither the values nor the
// column's name suggest an identifier.
func (c *candidate) mayBeText() bool {
	return c.Name != "" && !keyName.MatchString(c.Name) && c.looksLikePhrases() && !c.isNumbered()
}

// isPhrases reports whether the column could be read as text and has words that a model could learn from. Words qualify
// if they predict a target or recur across rows.
func (c *candidate) isPhrases(targets [][][]float64) bool {
	if !c.mayBeText() {
		return false
	}
	fraction, _ := reading{tokens: c.tokenize(wordsOf)}.explains(targets)
	return fraction > 0 || c.sharesWords()
}

// sharesWords reports whether most of the column's values contain a word that occurs in some of the other values, but
// not in all of them.
func (c *candidate) sharesWords() bool {
	t := c.tokenize(wordsOf)
	counts, worded := map[string]int{}, 0
	for _, row := range t.rows {
		worded += min(len(row), 1)
		for _, token := range row {
			counts[t.names[token]]++
		}
	}
	return c.mostly(0.5, func(v string) bool {
		return slices.ContainsFunc(wordsOf(v), func(word string) bool { return 1 < counts[word] && counts[word] < worded })
	})
}
