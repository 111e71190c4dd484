package dataset

import (
	"context"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/series"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// Cell is one input of a table's record, as the file has it.
type Cell struct {
	Text string
	// Missing reports that Text stands for a missing value, or that a series lacks the row.
	Missing bool
	// Column is the name of its column.
	Column string
	// First and End are, for a word of a text or a column beside it, the positions of its tokens in the input: First to
	// End, exclusive.
	First, End int
}

// EachWithCells is Each for callers that show the inputs of a record: one cell per input
// column, row by row for a window, or one per word of a text. Formats without columns have
// no cells. spec must be that of the stream.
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
	first := 0 // token of the column in the only input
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

// words returns the words of a text, or of a pair, as they are written. It joins the tokens that a
// pretrained tokenizer makes of one word, and leaves out those that it adds.
func words(t *shard.Tokenizer, columns, texts []string) (cells []Cell) {
	var e tokenizer.Encoding
	texts = slices.Concat([]string{t.Prompt + texts[0]}, texts[1:])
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

// sameWord reports whether a token continues a word. White space belongs to a neighbor.
func sameWord(text string, word, token tokenizer.Span) bool {
	before, after := text[word.Start:word.End], text[token.Start:token.End]
	if token.Start < word.End || strings.TrimSpace(before) == "" || strings.TrimSpace(after) == "" {
		return true
	}
	last, _ := utf8.DecodeLastRuneInString(before)
	first, _ := utf8.DecodeRuneInString(after)
	return token.Start == word.End && inWord(last) && inWord(first)
}

// inWord reports whether a character is part of a word. In scripts without spaces, every token is a word.
func inWord(r rune) bool {
	return r == '\'' || r == '’' || unicode.In(r, unicode15.L, unicode15.M, unicode15.Nd) &&
		!unicode.In(r, unicode15.Han, unicode15.Hiragana, unicode15.Katakana, unicode15.Thai)
}
