package tablefile

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
)

// Derived is a table whose rows are computed from those of another, and stand in for them. It has the
// same columns. Numbers are written as programs do, and a missing value is an empty field.
type Derived struct {
	// From has read the other table to its end.
	From *Rows
	// Notes say what was assumed or left out on the way; passes do not repeat them.
	Notes []Note
	// Pass begins a pass over the rows. Its result returns the next row with its line, or io.EOF.
	Pass func() func() (fields []string, line int, err error)
}

// Open begins a pass over a part of the rows.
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
