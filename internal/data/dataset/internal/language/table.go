package language

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func isCSV(name string) bool { return filekind.Holds(name, filekind.Delimited) }

// HoldsChats reports whether a job's CSV files contain conversations. If the training file is CSV, only that file is
// checked. Otherwise the held-out files are.
func HoldsChats(ctx context.Context, o *Language, e *core.Env, train core.Split, heldOut []core.Split) bool {
	if isCSV(train.Files.Path) {
		return o.holdsChats(ctx, e, train)
	}
	return slices.ContainsFunc(heldOut, func(s core.Split) bool { return o.holdsChats(ctx, e, s) })
}

// forSplit returns the options with which to read a split. These are the job's own options, except for a CSV file that
// is passed to a trained model. Such a file is read as a table if it holds prompts to answer, or if it has the columns
// of texts or conversations. That is so even if the model was trained on plain text.
func (o *Language) forSplit(ctx context.Context, e *core.Env, s core.Split) *Language {
	if s.Path != datafile.NewRecords || o.HasExamples(s.Files.Path) || !s.Unlabelled && o.firstRow(ctx, e, s, fieldKeys{PromptsOnly: true}) == nil {
		return o
	}
	table := *o
	table.Table = true
	return &table
}

// holdsChats reports whether s is a CSV file whose first row is a conversation, or a prompt with its answer.
func (o *Language) holdsChats(ctx context.Context, e *core.Env, s core.Split) bool {
	x := o.firstRow(ctx, e, s, fieldKeys{})
	return x != nil && (x.Messages != nil || x.Unanswered)
}

// firstRow parses the first row of a CSV file, and returns nil if the row is not a valid example.
//
// Older releases read a CSV file as plain text if they could not parse its first row. To preserve that behavior under
// their versions of data.rules, firstRow also returns nil for a row that only newer releases can parse.
func (o *Language) firstRow(ctx context.Context, e *core.Env, s core.Split, keys fieldKeys) (first *example) {
	keys.Rules = rules.Version(o.Rules)
	if isCSV(s.Files.Path) {
		// Ignore the error: a file that cannot be read as a table is treated as plain text.
		_ = o.tableRecords(ctx, e, s, func(_ *datafile.File, record []byte, _ place) error {
			x, err := keys.Parse(record)
			if err == nil && (!x.Novel || keys.Rules.MessagesInStrings()) && (!x.LooseRole || keys.Rules.LooseRoles()) {
				first = &x
			}
			return io.EOF
		})
	}
	return first
}

// tableRecords calls f with the rows of CSV or Excel files, as JSON objects.
func (o *Language) tableRecords(ctx context.Context, e *core.Env, s core.Split, f func(*datafile.File, []byte, place) error) error {
	options := &tablefile.Options{Header: true, Quotes: true, Sniff: true, Separator: ',', Encoding: o.Encoding, Unlabeled: s.Unlabelled,
		WholeObjects: true, SoleColumns: o.keys(s).Names(), MissingWords: []string{""}, Numeric: func(string) bool { return false }}
	// The expected column names help the table reader to find the header row.
	wanted := []shard.Column{{Name: cmp.Or(o.Prompt, "prompt")}}
	if !s.Unlabelled {
		wanted = append(wanted, shard.Column{Name: cmp.Or(o.Answer, "completion")})
	}
	rows, err := tablefile.Open(ctx, e.Dir, tablefile.File{Field: s.Path, Name: s.Files.Path, Training: s.Fitted}, options, wanted)
	if err != nil {
		return err
	}
	defer rows.Close()
	for {
		var record []byte
		err := rows.Next()
		if err == nil {
			record, err = o.rowObject(&rows.Row)
		}
		at := place{field: s.Path, file: rows.Source.Name, line: rows.Line, table: rows, unusual: rows.HasSoleColumn}
		switch bad := tablefile.RowError(err); {
		case err == io.EOF:
			return nil
		case bad != nil && s.Unlabelled:
			at.bad = (*core.Error)(bad)
		case err != nil:
			return err
		}
		if err := f(rows.Source, record, at); err != nil {
			return err
		}
	}
}

// takesNullOfSQL reports whether \N, the NULL of SQL exports, is read as null in the given column. In prompt and text
// columns it remains a string, because a null there would fail the job.
func (o *Language) takesNullOfSQL(column string) bool {
	return rules.Version(o.Rules).NullsOfSQL() && !slices.Contains([]string{o.Prompt, "prompt", "instruction", "text"}, column)
}

// rowObject converts a table row to a JSON object with string values. Empty cells and SQL's \N become null.
func (o *Language) rowObject(row *tablefile.Row) ([]byte, error) {
	object := map[string]any{}
	for at, name := range row.Names {
		text := row.Text(at)
		if err := row.CheckText(name, text); err != nil {
			return nil, err
		}
		switch word := unicode15.ToLower(row.Field(at)); {
		case name == "":
		case word == "", row.Field(at) == cell.NullOfSQL && o.takesNullOfSQL(name):
			object[name] = nil
		// The label rates the answer, so pass it on as a boolean or a number.
		case name == "label" && slices.Contains([]string{"true", "false", "0", "1"}, word):
			object[name] = json.RawMessage(word)
		default:
			object[name] = text
		}
	}
	return json.Marshal(object)
}
