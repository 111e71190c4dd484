package dataset

import (
	"context"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/series"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Cell is one input value of a table record, as it is written in the file.
type Cell struct {
	Text string
	// Missing is true if Text stands for a missing value, or if the row is missing from a time series.
	Missing bool
	// Column is the name of the cell's column.
	Column string
	// First and End give the range of token positions that the cell occupies in the network's input. End is exclusive.
	// They are set for a word of a text, and for a column that is encoded as a token next to a text.
	First, End int
}

// EachWithCells is like Each, but also passes the record's original input values to f, for callers that display them.
// There is one cell per input column, or one per word for a text column. A window of a time series has the cells of
// each of its rows in turn. Formats without columns have no cells. spec must be the spec that the stream was created
// with.
func (s *Stream) EachWithCells(ctx context.Context, spec Spec, f func(*Record, []Cell) error) error {
	var table *CSV
	switch o := spec.Options.(type) {
	case *CSV:
		table = tables.WithDefaults(o)
	case *Series:
		table = series.Table(o, true)
	default:
		return s.Each(ctx, func(r *Record) error { return f(r, nil) })
	}
	// Ask the reader to keep the input columns too, after the columns that the caller keeps. They are removed from
	// Record.Kept again before f is called.
	keep := slices.Clone(s.Keep)
	for _, c := range s.m.Fit.Columns {
		keep = append(keep, c.Name)
	}
	ahead := s.m.Fit.RowColumns()[len(s.m.Fit.Columns):]
	return s.each(ctx, keep, func(r *Record) error {
		rows := core.DataOf(r).Window
		if rows == nil {
			rows = [][]string{r.Kept}
		}
		var cells []Cell
		for _, row := range rows {
			cells = s.appendCells(cells, table, row[min(len(s.Keep), len(row)):])
			for _, c := range ahead {
				cells = append(cells, Cell{Column: c.Name})
			}
		}
		r.Kept = r.Kept[:min(len(s.Keep), len(r.Kept))]
		return f(r, cells)
	})
}

// appendCells appends the cells of one row. The row is empty for a gap in a series.
func (s *Stream) appendCells(cells []Cell, table *CSV, row []string) []Cell {
	columns := s.m.Fit.Columns
	first := 0 // the position of the current column's first token in the unnamed input
	for i := 0; i < len(columns); i++ {
		c := columns[i]
		input := tables.InputOfColumn(table, c.Name)
		switch t := s.m.Fit.TokenizerOf(input); {
		case len(row) == 0:
			cells = append(cells, Cell{Missing: true, Column: c.Name})
		case t != nil:
			names := table.Inputs[input]
			cells = append(cells, words(t, names, row[i:i+len(names)])...)
			i += len(names) - 1
		case c.Type == core.ColText:
			n := 0
			core.TokenSplitter(core.FittedTokens(table.Text, s.m.Fit)).Each(row[i], func(token string) bool {
				cells = append(cells, Cell{Text: token, Column: c.Name, First: first + n, End: first + n + 1})
				n++
				return n < table.Text.Length
			})
		default:
			missing := tables.MeansMissing(table, c.Type, row[i])
			shown := Cell{Text: row[i], Missing: missing && (row[i] != "" || c.Type != core.ColList) || tables.IsInvalid(table, c.Name, row[i]) && !(&cell.Numbers{Rules: rules.Version(table.Rules), Unit: c.Unit}).InUnit(row[i]), Column: c.Name}
			if c.Token {
				shown.First, shown.End = first, first+1
			} else if c.Type == core.ColImage && strings.HasPrefix(shown.Text, tables.DataURL) {
				shown.Text = "(image)"
			}
			cells = append(cells, shown)
		}
		if input == "" {
			first += tables.ColWidth(c, table.Text.Length)
		}
	}
	return cells
}

// words returns one cell for each word of a text or a pair of texts, in its original spelling. It merges the subword
// tokens that a pretrained tokenizer makes from one word, and omits the special tokens that the tokenizer adds.
func words(t *shard.Tokenizer, columns, texts []string) (cells []Cell) {
	var e tokenizer.Encoding
	texts = slices.Concat([]string{t.Prompted(texts[0])}, texts[1:])
	if o := (tokenizer.Options{MaxLength: t.Length, TruncateLeft: t.TruncateLeft}); len(texts) == 2 {
		e = t.Loaded.EncodePair(texts[0], texts[1], o)
	} else {
		e = t.Loaded.Encode(texts[0], o)
	}
	var word tokenizer.Span
	for i, span := range e.Spans {
		n := e.Sequences[i]
		if n < 0 {
			continue
		}
		if i == 0 || e.Sequences[i-1] != n || !sameWord(texts[n], word, span) {
			cells, word = append(cells, Cell{Column: columns[n], First: i}), span
		}
		word.End = max(word.End, span.End)
		last := &cells[len(cells)-1]
		last.Text, last.End = strings.TrimSpace(texts[n][word.Start:word.End]), i+1
	}
	return cells
}

// sameWord reports whether a token continues the preceding word. Both are given as byte ranges of text. A token that is
// only white space is joined with its neighbor.
func sameWord(text string, word, token tokenizer.Span) bool {
	before, after := text[word.Start:word.End], text[token.Start:token.End]
	if token.Start < word.End || strings.TrimSpace(before) == "" || strings.TrimSpace(after) == "" {
		return true
	}
	last, _ := utf8.DecodeLastRuneInString(before)
	first, _ := utf8.DecodeRuneInString(after)
	return token.Start == word.End && inWord(last) && inWord(first)
}

// inWord reports whether r can be part of a word of several tokens. It is false for scripts that are written without
// spaces, so that each of their tokens becomes a word of its own.
func inWord(r rune) bool {
	return r == '\'' || r == '’' || unicode.In(r, unicode15.L, unicode15.M, unicode15.Nd) &&
		!unicode.In(r, unicode15.Han, unicode15.Hiragana, unicode15.Katakana, unicode15.Thai)
}
