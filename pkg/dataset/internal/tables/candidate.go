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
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
)

const (
	// A column gets a warning, or is used, if it explains these fractions of the variance that the inputs leave. A
	// weaker one would do more harm than good, as a network memorizes the rows by its unique words.
	minWarned, minUsed = 0.03, 0.15
	// minTestedRows is the number of rows below which the test may miss even words that determine the target.
	minTestedRows = 100
	// maxReviewedBytes is the length at which values are cut.
	maxReviewedBytes = 128
)

var (
	// keyName matches the name of a column that says that it only identifies rows.
	keyName = regexp.MustCompile(`(?i:^(.*[_ .-])?(id|uuid|guid|key|index|idx|no|nr)\.?$|^(unnamed: 0|#|row[_ .]?(number|num|names?)?)$)|[a-z]I[dD]$`)
	// hashShape matches hashes and UUIDs.
	hashShape = regexp.MustCompile(`[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}|\b[0-9a-fA-F]{8,}\b`)
)

// candidate is a column that looks like an identifier, with its values in some rows, in the order of the file.
type candidate struct {
	profile.Column
	at     int
	rows   int64    // of the table
	values []string // "" if missing
	paths  bool     // of files, which count as codes
}

func (c *candidate) add(rows *tablefile.Rows) {
	field := rows.Field(c.at)
	if rows.Missing(c.at, field) {
		field = ""
	}
	c.values = append(c.values, strings.Clone(strings.ToValidUTF8(field[:min(len(field), maxReviewedBytes)], "")))
}

// mostly reports whether a condition holds for more than a fraction of the values.
func (c *candidate) mostly(fraction float64, holds func(string) bool) bool {
	var yes, all float64
	for _, v := range c.values {
		if v != "" {
			if all++; holds(v) {
				yes++
			}
		}
	}
	return yes > fraction*all
}

// isWorded reports whether the values are phrases, in contrast to codes.
func (c *candidate) isWorded() bool {
	return !c.paths && c.mostly(0.3, func(v string) bool {
		spaced := strings.ContainsFunc(v, func(r rune) bool {
			return unicode.IsSpace(r) || unicode.In(r, unicode15.Han, unicode15.Hiragana, unicode15.Thai)
		})
		return spaced && len(wordsOf(v)) > 0
	})
}

// isNumbered reports whether the values are names such as "Control 17", which are often given by the target.
func (c *candidate) isNumbered() bool {
	return c.mostly(0.9, func(v string) bool {
		n, err := strconv.ParseInt(v[len(strings.TrimRight(v, "0123456789")):], 10, 64)
		return err == nil && n <= c.rows
	}) && c.Type == core.ColIgnore
}

// numbers returns the values as numbers, with NaN for missing ones; or nil if they are not numbers.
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

// followsRows reports whether numbers mostly rise or mostly fall from row to row.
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

// tokens are the features of a candidate in each row, as places in names.
type tokens struct {
	names []string
	rows  [][]int32
}

// tokenize splits the values. It passes over repeated ones, unless the column is lost for want of a name: the
// test must measure how well unseen values predict the target.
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

// splitWords returns the words and numbers of a value, as the type text reads them.
func splitWords(v string) (words []string) {
	encoder.Splitter{Lower: true}.Each(v, func(word string) bool {
		if strings.ContainsFunc(word, func(r rune) bool { return unicode15.IsLetter(r) || unicode15.IsDigit(r) }) {
			words = append(words, word)
		}
		return true
	})
	return words
}

// wordsOf returns the words of a value that have no digits.
func wordsOf(v string) []string {
	return slices.DeleteFunc(splitWords(v), func(word string) bool { return strings.ContainsFunc(word, unicode15.IsDigit) })
}

// prefixesOf returns the letters before the digits of codes such as FUEL4839.
func prefixesOf(v string) (prefixes []string) {
	for _, word := range splitWords(v) {
		if i := strings.IndexFunc(word, unicode15.IsDigit); i > 0 {
			prefixes = append(prefixes, word[:i])
		}
	}
	return prefixes
}

// parts returns the recurring parts of codes. It leaves out those that fill a run of rows: they only tell
// the position in the file, which may be sorted by the target.
func (c *candidate) parts(split func(string) []string) tokens {
	t := c.tokenize(func(v string) []string { return split(hashShape.ReplaceAllString(v, " ")) })
	spans, place := make([]struct{ first, last, count int }, len(t.names)), 0
	for _, row := range t.rows {
		place += min(len(row), 1)
		for _, token := range row {
			s := &spans[token]
			if s.last, s.count = place, s.count+1; s.count == 1 {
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

// reading is a way to use a candidate. finding says what predicts the target, with %q for a token.
type reading struct {
	tokens
	finding, advice string
}

// readings returns the ways to use an ignored column, other than as phrases.
func (c *candidate) readings() (all []reading) {
	use := func(columnType string) string { return "use " + remedy.Column(c.Name, columnType) }
	if numbers := c.numbers(); numbers == nil {
		all = append(all, reading{c.parts(splitWords), "parts such as %q predict", use("text")},
			reading{c.parts(prefixesOf), "prefixes such as %q predict", "give them a column of their own"})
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

// mayPredict reports whether the values have anything in common that could predict a target.
func (c *candidate) mayPredict() bool {
	return c.isWorded() || c.Type == core.ColIgnore && slices.ContainsFunc(c.readings(), func(r reading) bool {
		return slices.ContainsFunc(r.rows, func(row []int32) bool { return len(row) > 0 })
	})
}

// explains returns the largest fraction of any target's residuals that the reading explains, and its finding.
func (r reading) explains(targets [][][]float64) (fraction float64, finding string) {
	for _, residuals := range targets {
		if f, best := stats.Explained(residuals, r.rows, len(r.names)); f > fraction {
			fraction, finding = f, strings.Replace(r.finding, "%q", strconv.Quote(r.names[best]), 1)
		}
	}
	return fraction, finding
}

// judge reports whether the column is to be read as text, and returns its warning or "". Only phrases are used
// unasked, as a code that predicts the target may well have been made from it.
func (c *candidate) judge(targets [][][]float64, usable bool) (used bool, warning string) {
	var readings []reading
	if c.isWorded() {
		words := reading{c.tokenize(wordsOf), "words such as %q predict", "use " + remedy.Column(c.Name, "text")}
		if fraction, finding := words.explains(targets); fraction >= minUsed && usable && c.mayBeText() {
			return true, fmt.Sprintf("is read as text, as %s the target; use %s unless it is known before the target", finding, remedy.Column(c.Name, "ignore"))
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
			return false, fmt.Sprintf("column %d has no name and is ignored, but %s the target; name it in the header if it is known before the target", c.at+1, finding)
		default:
			return false, fmt.Sprintf("is ignored as an identifier, but %s the target; %s if they are known before the target", finding, r.advice)
		}
	}
	if len(targets) > 0 && len(c.values) < minTestedRows && c.mayBeText() && c.sharesWords() {
		return false, fmt.Sprintf("is ignored as an identifier, and %d training rows are too few to test whether its words predict the target; "+
			"use %s if they do, or else ignore", len(c.values), remedy.Column(c.Name, "text"))
	}
	return false, ""
}

// mayBeText reports whether the values are phrases, and neither they nor the name suggest a key.
func (c *candidate) mayBeText() bool {
	return c.Name != "" && !keyName.MatchString(c.Name) && c.isWorded() && !c.isNumbered()
}

// isPhrases reports whether the column may be a text, and has words that a model could learn from.
func (c *candidate) isPhrases(targets [][][]float64) bool {
	if !c.mayBeText() {
		return false
	}
	fraction, _ := reading{tokens: c.tokenize(wordsOf)}.explains(targets)
	return fraction > 0 || c.sharesWords()
}

// sharesWords reports whether most values have a word that some other values have too, but not all.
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
