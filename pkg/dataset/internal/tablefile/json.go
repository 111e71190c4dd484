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
	list, null := strings.TrimPrefix(f.Source.Field, "data."), ""
	if len(f.Options.MissingWords) > 0 {
		null = f.Options.MissingWords[0]
	}
	settings := []any{"json", f.encodingSettings(), list, null}
	if f.cursor = f.openCached(settings); f.cursor != nil {
		f.Reader, f.json, f.settings = new(textfile.JSONRows), &f.cursor.facts, settings
	} else {
		rows, err := textfile.NewJSONRows(func() (_ io.Reader, err error) {
			f.text, err = f.openText()
			return f.text, err
		}, list)
		if errors.As(err, new(*datafile.Error)) {
			return err
		} else if err != nil {
			return f.fileError(err)
		}
		rows.Null, f.Reader, f.json = null, rows, &facts{Names: rows.Names(), Lines: rows.Lines()}
		f.useCache(settings...)
	}
	f.whole = true
	if f.names = slices.Clone(f.json.Names); f.names == nil {
		if err := f.header(false); err != nil {
			return err
		}
	}
	f.makeTypedColumns(wanted)
	return nil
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
