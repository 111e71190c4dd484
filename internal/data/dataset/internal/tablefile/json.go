package tablefile

import (
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// namedJSON reports whether a file name has a JSON or JSON Lines extension.
func namedJSON(name string) bool { return filekind.Holds(name, filekind.AnyJSON) }

// isJSON reports whether the file should be read as JSON, judging by its name or by head, which holds its first bytes.
// An invalid file with a JSON name is still read as JSON, so that the parser's error explains what is wrong.
func (f *file) isJSON(head []byte) bool {
	return textfile.IsJSON(head) || len(head) > 0 && namedJSON(f.Source.Name)
}

// jsonError wraps a JSON parsing error with the file's name and, where possible, a remedy.
func (f *file) jsonError(err error) error {
	if errors.As(err, new(*datafile.Error)) {
		return err
	}
	if errors.Is(err, textfile.ErrTooWide) {
		err = fmt.Errorf("%w. If the keys are ids or other data, store them as values instead, in a list of records or in JSON Lines. To "+
			"remove the limit, use %s",
			err, remedy.Set("data.rules", int(rules.Default)))
	}
	return f.fileError(err)
}

// beginJSON starts reading a JSON document as a table. If the records are objects, their keys are the column names. If
// the records are arrays, they are treated like the rows of a CSV file.
func (f *file) beginJSON(wanted []shard.Column) error {
	keys, err := f.openJSON(wanted)
	if err != nil {
		return f.jsonError(err)
	}
	f.whole = true
	f.names = slices.Clone(f.json.Names)
	if f.names == nil {
		if err := f.header(false); err != nil {
			return err
		}
	}
	f.makeTypedColumns(wanted)
	if f.Options.Rules.MembersAreColumns() {
		f.findDecimalCommas(keys, indexNames(f.json.Names), firstByName(wanted))
	}
	return nil
}

// findDecimalCommas chooses the decimal separator for JSON columns that store numbers as strings and never contain a
// decimal point. As in CSV, such a column uses a decimal comma if its values, the job or the training set use one.
func (f *file) findDecimalCommas(keys []*textfile.Key, index *nameIndex, wanted map[string]*shard.Column) {
	for _, k := range keys {
		if at := index.find(k.Path); at >= 0 && !k.Point {
			trained := wanted[f.names[at]]
			f.columns[at].Comma = k.Comma || f.Options.Decimal == "," || trained != nil && trained.Decimal == ","
		}
		f.findDecimalCommas(k.Members, index, wanted)
	}
}

// openJSON determines the columns of a JSON document and opens its rows. The document's keys and its rows are cached
// separately, because the choice of columns also depends on the job.
func (f *file) openJSON(wanted []shard.Column) (keys []*textfile.Key, _ error) {
	o := f.jsonOptions(wanted)
	schema, rows, err := f.jsonSchema(o)
	if err != nil {
		return nil, err
	}
	names, err := f.jsonColumns(&schema.Root, wanted)
	if err != nil {
		return nil, err
	}

	null := ""
	if words := f.Options.MissingWords; len(words) > 0 {
		null = words[0]
	}
	f.settings = []any{f.documentSettings(o), schema.Layout, null, names}

	if rows == nil {
		f.cursor = f.openCached(f.settings)
		if f.cursor != nil {
			f.Reader, f.json = new(textfile.JSONRows), &f.cursor.facts
			return schema.Root.Members, nil
		}
		if rows, err = f.parseJSON(o); err != nil {
			return nil, err
		}
	}

	if f.Options.readsMembers() {
		rows.Select(names)
	} else {
		rows.SetNames(names)
	}
	rows.Null = null
	f.Reader, f.json = rows, &facts{Names: names, Lines: rows.Lines(), IDs: rows.IDs()}
	f.useCache(f.settings...)
	return schema.Root.Members, nil
}

// ID returns the key or index under which the current row is stored in a JSON document, or "" if it has none. r may be
// nil.
func (r *Rows) ID() string {
	if r == nil || r.json == nil || r.position < 1 || r.position > int64(len(r.json.IDs)) {
		return ""
	}
	return r.json.IDs[r.position-1]
}

// InMemory returns a Rows with the given columns that is not backed by a file. The caller supplies each row with
// SetFields.
func InMemory(o *Options, columns []shard.Column) *Rows {
	r := &Rows{Row: Row{file: file{stream: stream{Source: &datafile.File{}}, Options: o, whole: true}, numericMarkers: true}}
	r.notes = &r.Notes
	for _, c := range columns {
		r.Names = append(r.Names, c.Name)
		r.Columns = append(r.Columns, r.typedColumn(c.Name))
	}
	r.expectUnits(columns)
	return r
}
