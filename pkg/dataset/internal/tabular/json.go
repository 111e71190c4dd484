package tabular

import (
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/source"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// namedJSON reports whether the name of a file is that of a JSON document.
func namedJSON(name string) bool {
	switch path.Ext(source.Uncompressed(name)) {
	case ".json", ".jsonl", ".ndjson":
		return true
	}
	return false
}

// beginJSON reads a JSON document as a table. Objects name the columns; lists are rows as a
// text file has them.
func (r *Rows) beginJSON(wanted []shard.Column) error {
	list, null := strings.TrimPrefix(r.Source.Field, "data."), ""
	if len(r.Options.MissingWords) > 0 {
		null = r.Options.MissingWords[0]
	}
	settings := []any{"json", r.encodingSettings(), list, null}
	if r.cursor = r.openCached(settings); r.cursor != nil {
		r.Reader, r.json = new(textfile.JSONRows), &r.cursor.facts
	} else {
		rows, err := textfile.NewJSONRows(r.text.Reader, list)
		if errors.As(err, new(*source.Error)) {
			return err
		} else if err != nil {
			return r.Source.Errorf("%v", err)
		}
		rows.Null, r.Reader, r.json = null, rows, &facts{Names: rows.Names(), Lines: rows.Lines()}
		r.useCache(settings...)
	}
	if r.whole = true; !r.json.Lines {
		r.Source.Record = &r.Number
	}
	if r.Names = slices.Clone(r.json.Names); r.Names == nil {
		if err := r.header(); err != nil {
			return err
		}
	}
	r.makeTypedColumns(wanted)
	return nil
}

// InMemory returns rows without a file, whose caller sets the fields of these columns.
func InMemory(o *Options, columns []shard.Column) *Rows {
	r := &Rows{Options: o, Source: &source.File{}, fileState: fileState{whole: true}, numericMarkers: true}
	for _, c := range columns {
		r.Names = append(r.Names, c.Name)
		r.Columns = append(r.Columns, r.typedColumn(c.Name))
	}
	r.expectUnits(columns)
	return r
}
