package answer

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
)

// Place is what locates a record in a table of predictions.
type Place string

// The places, which are also the names of their columns.
const (
	Record Place = "record" // its number
	Line   Place = "line"
	File   Place = "file"
)

// Request says what a user wants to see of predictions.
type Request struct {
	// Keep names the fields of Prediction.Kept.
	Keep []string
	// Top is the number of classes or items; 0 if the user names none.
	Top int
	// New means that the records are not those of the job, Targets that their targets are known.
	New, Targets bool
	// Place is "" for a table without one. Files means that lines belong to several files.
	Place Place
	Files bool
	// IDs means that the records have ids, which get a column.
	IDs bool
}

// Frame adds to the layout of an answer what every record has: its place and kept columns before, and its error after.
func (q Request) Frame(l Layout) Layout {
	before := []Field{
		{Name: "record", In: JSON, Value: func(r Row) any { return r.Record }},
		{Name: "line", In: JSON, Value: func(r Row) any { return If(r.Line > 0, r.Line) }},
		{Name: "file", In: JSON, Type: parquetfile.Text, Value: func(r Row) any { return r.File }},
		{Name: "id", In: JSON, Value: idOf},
		{Name: "kept", In: JSON, Value: q.kept},
	}
	switch {
	case q.Place == Record:
		before[0].In |= Table
	case q.Place == File, q.Place == Line && q.Files:
		before[2].In |= Table
	}
	if q.Place == Line {
		before = append(before, Field{Name: "line", In: Table, Value: lineOf})
	}
	if q.IDs {
		before = append(before, Field{Name: q.idColumn(), In: Table, Type: parquetfile.Text, Value: idOf})
	}
	if len(q.Keep) > 0 {
		before = append(before, Field{In: Table, Columns: slices.Clone(q.Keep), Value: func(r Row) any { return r.Kept }})
	}
	for i := range before {
		before[i].Always = true
	}
	l.Fields = append(append(before, l.Fields...), Field{Name: "error", In: JSON | Table, Type: parquetfile.Text, Always: true, Value: errorOf})
	own := l.Text
	l.Text = func(r Row) []string {
		words := append([]string{r.Where()}, r.Kept...)
		if r.Err != nil {
			return append(words, "error: "+r.Err.Error())
		}
		return append(words, own(r)...)
	}
	return l
}

// idColumn returns a name for the column of the ids that no kept column has.
func (q Request) idColumn() string {
	name := "id"
	for slices.Contains(q.Keep, name) {
		name = "record_" + name
	}
	return name
}

func idOf(r Row) any { return r.ID }

func (q Request) kept(r Row) any {
	if len(r.Kept) == 0 {
		return nil
	}
	byName := map[string]string{}
	for i, field := range r.Kept {
		byName[q.Keep[i]] = field
	}
	return byName
}

// lineOf returns the line of a record, or its position from 1 if its file has no line for each.
func lineOf(r Row) any {
	if r.Line == 0 {
		return int(r.Record) + 1
	}
	return r.Line
}

func errorOf(r Row) any {
	if r.Err == nil {
		return nil
	}
	return r.Err.Error()
}

// Where locates a record for a reader: by its id, its line, its file or its number.
func (r Row) Where() string {
	switch {
	case r.File != "" && r.ID != "":
		return r.File + " id " + r.ID
	case r.ID != "":
		return "id " + r.ID
	case r.File != "" && r.Line > 0:
		return fmt.Sprintf("%s line %d", r.File, r.Line)
	case r.File != "":
		return r.File
	case r.Line > 0:
		return fmt.Sprintf("line %d", r.Line)
	}
	return fmt.Sprintf("record %d", r.Record)
}
