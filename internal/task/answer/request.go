package answer

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
)

// Place selects the column that identifies each input record in a table of predictions.
type Place string

// These are the ways to identify a record. Each value is also the name of its column.
const (
	Record Place = "record" // the record's index
	Line   Place = "line"
	File   Place = "file"
)

// Request holds the options that control which fields of the predictions are written.
type Request struct {
	// Keep lists the input columns to copy to the output, in the order of Prediction.Kept.
	Keep []string
	// Top is the number of classes or items to show, or 0 if the user did not specify it.
	Top int
	// New is true if the records are new data, and not one of the job's own splits. Targets is true if the records
	// include their true targets.
	New, Targets bool
	// Place selects the column that identifies each record. If it is empty, there is no such column. Files is true if
	// the records come from several files, so that a line number needs a file name too.
	Place Place
	Files bool
	// WholeFiles is true if each record is a text file, which needs no line number.
	WholeFiles bool
	// IDs is true if the records have ids, which are then written in a column of their own.
	IDs bool
}

// Frame adds the fields that all predictions have to a task's layout. The record's location and the copied input
// columns come first, and the error comes last.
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
	if q.Place == Line && !q.WholeFiles {
		before = append(before, Field{Name: "line", In: Table, Value: lineOf})
	}
	if q.IDs {
		before = append(before, Field{Name: q.idColumn(), In: Table, Type: parquetfile.Text, Value: idOf})
	}
	failure := Field{Name: "error", In: JSON | Table, Type: parquetfile.Text, Always: true, Value: errorOf}
	if len(q.Keep) > 0 {
		columns := q.keptColumns(slices.Concat(before, l.Fields, []Field{failure}))
		before = append(before, Field{In: Table, Columns: columns, Value: func(r Row) any { return r.Kept }})
	}
	for i := range before {
		before[i].Always = true
	}
	l.Fields = append(append(before, l.Fields...), failure)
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

// keptColumns returns the names that the copied input columns get in a table. A name that one of the other fields already
// uses gets the suffix "_kept". Otherwise a reader that looks up "value" could get an input instead of the prediction.
func (q Request) keptColumns(others []Field) []string {
	var taken []string
	for _, f := range Only(Table, others) {
		taken = append(taken, f.Names()...)
	}

	columns := slices.Clone(q.Keep)
	for i, name := range q.Keep {
		if !slices.Contains(taken, name) {
			continue
		}
		for slices.Contains(taken, name) || slices.Contains(columns, name) {
			name += "_kept"
		}
		columns[i] = name
	}
	return columns
}

// idColumn returns a name for the id column that does not collide with any copied input column.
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

// lineOf returns a record's line number. If its file format has no line per record, it returns the record's position
// instead, counted from 1.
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

// Where identifies the row's record in text output, by its id, line, file or index.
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
