package tablefile

import (
	"errors"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// namedJSON reports whether the name of a file is that of a JSON document.
func namedJSON(name string) bool {
	switch path.Ext(datafile.Uncompressed(name)) {
	case ".json", ".jsonl", ".ndjson":
		return true
	}
	return false
}

// beginJSON reads a JSON document as a table. Objects name the columns; lists are rows as a
// text file has them.
func (f *file) beginJSON(wanted []shard.Column) error {
	keys, err := f.openJSON(wanted)
	if errors.As(err, new(*datafile.Error)) {
		return err
	} else if err != nil {
		return f.fileError(err)
	}
	f.whole = true
	if f.names = slices.Clone(f.json.Names); f.names == nil {
		if err := f.header(false); err != nil {
			return err
		}
	}
	if f.makeTypedColumns(wanted); f.Options.Rules.MembersAreColumns() {
		f.findDecimalCommas(keys, indexNames(f.json.Names), firstByName(wanted))
	}
	return nil
}

// findDecimalCommas reads a column of strings without decimal points as CSV would: with a decimal comma if they,
// the job or the training set have one.
func (f *file) findDecimalCommas(keys []*textfile.Key, index *nameIndex, wanted map[string]*shard.Column) {
	for _, k := range keys {
		if at := index.find(k.Path); at >= 0 && !k.Point {
			trained := wanted[f.names[at]]
			f.columns[at].Comma = k.Comma || f.Options.Decimal == "," || trained != nil && trained.Decimal == ","
		}
		f.findDecimalCommas(k.Members, index, wanted)
	}
}

// openJSON finds the columns of a document, and its rows. The cache has its keys apart from its rows,
// because the columns also depend on the job.
func (f *file) openJSON(wanted []shard.Column) (keys []*textfile.Key, _ error) {
	o, list, null := f.Options, strings.TrimPrefix(f.Source.Field, "data."), ""
	if len(o.MissingWords) > 0 {
		null = o.MissingWords[0]
	}
	members := o.Rules.MembersAreColumns() && !o.WholeObjects
	var single []string // the columns by which a document is one new record
	if members && o.Unlabeled {
		single = columnNames(wanted)
	}
	document := []any{"json", f.encodingSettings(), list, single}
	choose := func(keys []*textfile.Key) (names []string, settings []any) {
		if names = textfile.Paths(keys); members {
			names = f.jsonColumns(keys, wanted)
		}
		return names, []any{document, null, members, names}
	}
	if f.readFact(&keys, document) {
		_, settings := choose(keys)
		if f.cursor = f.openCached(settings); f.cursor != nil {
			f.Reader, f.json, f.settings = new(textfile.JSONRows), &f.cursor.facts, settings
			return keys, nil
		}
	}
	rows, err := textfile.NewJSONRows(func() (_ io.Reader, err error) {
		f.text, err = f.openText()
		return f.text, err
	}, list, single...)
	if err != nil {
		return nil, err
	}
	f.keepFact(rows.Keys(), document)
	names, settings := choose(rows.Keys())
	if members {
		rows.Select(names)
	}
	rows.Null, f.Reader, f.json = null, rows, &facts{Names: names, Lines: rows.Lines()}
	f.useCache(settings...)
	return rows.Keys(), nil
}

// InMemory returns rows without a file, whose caller sets the fields of these columns.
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
