package tablefile

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
)

// Derived is a table whose rows are computed from the rows of a source table, and are read in their place. It has the
// same columns as the source. Its numbers use a plain decimal point, and a missing value is an empty field.
type Derived struct {
	// From is the reader of the source table, which must have been read to the end.
	From *Rows
	// Notes are the warnings about what was assumed or dropped while deriving the rows. Passes over the derived rows do
	// not repeat them.
	Notes []Note
	// Pass starts a pass over the derived rows. Each call of the returned function yields the next row and its line
	// number, or io.EOF.
	Pass func() func() (fields []string, line int, err error)
}

// Open starts a pass over the derived rows that belong to part.
func (d *Derived) Open(ctx context.Context, doing string, part partition.Part) *Rows {
	from, o := d.From, *d.From.files.options
	o.MissingWords, o.Invalid = nil, nil
	r := &Rows{Part: part, target: -1, Notes: slices.Clip(from.Notes),
		files: files{File: File{Name: from.Source.Name}, ctx: ctx}, Row: Row{Number: -1, Names: from.Names, arrangement: arrangement{width: len(from.Names)}}}
	r.file = file{Options: &o, names: from.Names, notes: &r.Notes, whole: true, hadTotal: true,
		stream: stream{Source: &datafile.File{Field: from.Source.Field, Name: from.Source.Name}, ctx: ctx, doing: doing, typed: true,
			Reader: &derivedRows{next: d.Pass(), format: from.Reader.Format()}}}
	for at, name := range r.Names {
		r.Columns = append(r.Columns, r.typedColumn(name))
		r.Columns[at].Remarks = from.Columns[at].Remarks
	}
	return r
}

// derivedRows is the rowReader of a Derived table.
type derivedRows struct {
	next   func() ([]string, int, error)
	line   int
	format textfile.Format
}

// Next implements rowReader.
func (d *derivedRows) Next() (fields []string, err error) {
	fields, d.line, err = d.next()
	return fields, err
}

// Line implements rowReader.
func (d *derivedRows) Line() int { return d.line }

// Format implements rowReader.
func (d *derivedRows) Format() textfile.Format { return d.format }
