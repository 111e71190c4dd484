package tagged

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// TextColumn is the column from which prediction reads a plain text, if a row has no list of words.
const TextColumn = "text"

func wordColumns() []string { return []string{"tokens", "words"} }

func tagColumns() []string { return []string{"ner_tags", "tags", "labels"} }

// wordColumns returns the names of the columns that may hold the words, the preferred one first.
func (o *Tagged) wordColumns(orText bool) []string {
	names := wordColumns()
	if o.Words != "" {
		names = []string{o.Words}
	}
	if orText && o.Words != TextColumn {
		names = append(names, TextColumn)
	}
	return names
}

// openTable opens all rows of a split's files.
func (o *Tagged) openTable(ctx context.Context, e *core.Env, s core.Split) (*tablefile.Rows, error) {
	options := &tablefile.Options{Header: true, Quotes: true, Sniff: true, Separator: ',', Encoding: o.Encoding, Unlabeled: s.Unlabelled,
		Named: s.Keep, MissingWords: []string{""}, Numeric: func(string) bool { return false }}
	// The expected column name helps the table reader to find the header row.
	wanted := []shard.Column{{Name: o.wordColumns(false)[0]}}
	return tablefile.Open(ctx, e.Dir, tablefile.File{Field: s.Path, Name: s.Files.Path, Training: s.Fitted}, options, wanted)
}

// findColumns looks up the given column names in a table, and returns the indexes of the columns that exist, in the
// given order. If none exists, it returns an error that ends with the given advice.
func findColumns(rows *tablefile.Rows, names []string, advice string) (at []int, err error) {
	for _, name := range names {
		if i := slices.Index(rows.Names, name); i >= 0 {
			at = append(at, i)
		}
	}
	if at == nil {
		err = rows.Source.NoColumnf("%s; its columns are %s; %s", strings.Join(names, " or "), wording.ClipList(rows.Names), advice)
	}
	return at, err
}

// readTable calls f with the sentences of a table.
func (o *Tagged) readTable(ctx context.Context, e *core.Env, s core.Split, f func(*row) error) error {
	rows, err := o.openTable(ctx, e, s)
	if err != nil {
		return err
	}
	defer rows.Close()
	words, tags, err := o.tableColumns(rows, !s.Unlabelled)
	if err != nil {
		return err
	}
	keep, err := rows.Find(s.Keep)
	for err == nil {
		r := &row{}
		switch err := rows.Next(); {
		case err == io.EOF:
			return nil
		case tablefile.RowError(err) != nil:
			r.err = tablefile.RowError(err)
		case err != nil:
			return err
		case s.Unlabelled:
			r.sentence, r.err = newSentence(rows, words)
		default:
			r.sentence, r.err = taggedSentence(rows, words[0], tags)
			r.names = rows.Columns[tags].Classes
		}
		r.src, r.table, r.line, r.kept = rows.Source, rows, rows.Line, rows.Take(keep)
		err = f(r)
	}
	return err
}

func (o *Tagged) tableColumns(rows *tablefile.Rows, labelled bool) (words []int, tags int, err error) {
	words, err = findColumns(rows, o.wordColumns(!labelled), "set data.words to the column with the words"+remedy.OnCommandLine("use --text to select it for a trained model"))
	if err != nil || !labelled {
		return words, 0, err
	}
	names := tagColumns()
	if o.Target != "" {
		names = []string{o.Target}
	}
	at, err := findColumns(rows, names, "set data.target to the column with the tags")
	if err != nil {
		return nil, 0, err
	}
	return words, at[0], nil
}

// taggedSentence returns the words and the tags of the current row. Each of the two cells is either a list or a
// space-separated string.
func taggedSentence(rows *tablefile.Rows, words, tags int) (s sentence, err error) {
	items := func(at int) ([]string, error) {
		if rows.Field(words) == cell.NullOfSQL && rows.Field(tags) == cell.NullOfSQL {
			return []string{}, nil
		}
		list, err := parseList(rows.Field(at))
		if err != nil && !strings.HasPrefix(rows.Field(tags), "[") {
			list, err = append([]string{}, strings.Fields(rows.Field(at))...), nil
		}
		if err != nil {
			return nil, fmt.Errorf("column %q %w", rows.Names[at], err)
		}
		return list, rows.CheckText(rows.Names[at], rows.Field(at))
	}
	if s.Words, err = items(words); err != nil {
		return s, err
	}
	s.Tags, err = items(tags)
	if err == nil && len(s.Tags) != len(s.Words) {
		err = fmt.Errorf("the sentence has %s but %s; give each word one tag", wording.Plural(len(s.Words), "word"), wording.Plural(len(s.Tags), "tag"))
	}
	if err != nil {
		return sentence{}, err
	}
	return s, nil
}

// newSentence returns the sentence to predict from the current row. It uses the first of the given columns that is not
// empty, which holds a list of words or a plain text.
func newSentence(rows *tablefile.Rows, columns []int) (sentence, error) {
	for _, at := range columns {
		field := rows.Fields()[at] // Use the untrimmed field, because the character offsets of words count leading spaces.
		if err := rows.CheckText(rows.Names[at], field); err != nil {
			return sentence{}, err
		}
		if words, err := parseList(rows.Field(at)); err == nil {
			return sentence{Words: words}, nil
		} else if field != "" {
			return sentence{Text: strings.Clone(field)}, nil
		}
	}
	return sentence{}, nil
}

// parseList parses a list of strings or numbers, in JSON or Python syntax.
func parseList(field string) ([]string, error) {
	var values []json.RawMessage
	if !encoder.Bracketed(field) || json.Unmarshal([]byte(field), &values) != nil && json.Unmarshal(pythonToJSON(field), &values) != nil {
		return nil, fmt.Errorf(`is %q; expected a list, such as ["a", "b"]`, wording.Clip(field))
	}
	items := make([]string, len(values))
	for i, v := range values {
		switch {
		case v[0] == '"':
			_ = json.Unmarshal(v, &items[i]) // Ignore the error: v has already been validated as JSON.
		case v[0] == '-' || '0' <= v[0] && v[0] <= '9':
			items[i] = string(v)
		default:
			return nil, errors.New("has the element " + wording.Clip(string(v)) + "; expected strings or numbers")
		}
	}
	return items, nil
}

// pythonToJSON converts a Python list with single-quoted strings, as pandas writes it to CSV files, to JSON.
func pythonToJSON(list string) (out []byte) {
	var quote byte // quote is the character that opened the current string, or 0 outside of strings.
	for i := 0; i < len(list); i++ {
		switch c := list[i]; {
		case c == '\\' && strings.HasPrefix(list[i+1:], "x"):
			out, i = append(out, `\u00`...), i+1
		case c == '\\' && strings.HasPrefix(list[i+1:], "'"):
			out, i = append(out, '\''), i+1
		case c == '\\' && i+1 < len(list):
			out, i = append(out, list[i:i+2]...), i+1
		case c == quote || quote == 0 && (c == '\'' || c == '"'):
			out, quote = append(out, '"'), quote^c
		case c == '"':
			out = append(out, `\"`...)
		default:
			out = append(out, c)
		}
	}
	return out
}
