// Package answer holds what a model predicts for a record, and how that is shown. A task lists the fields of its
// answer once, in a Layout; JSON, CSV, Parquet and the tensors of the inference server are all made from that list.
//
// Package model offers the types of predictions under its own name.
package answer

import (
	"encoding/json"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/number"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
)

// Form is a set of the forms in which programs get answers.
type Form int

// The forms.
const (
	JSON   Form = 1 << iota // the objects of predict and of /predict
	Table                   // CSV and Parquet
	Tensor                  // the outputs of the Open Inference Protocol
)

// Field is one part of an answer.
type Field struct {
	Name string
	// In says which forms have the field; 0 means all.
	In Form
	// Type is that of its columns. A tensor has texts unless it is Float. Types, unless it is nil, has one for each
	// column instead, and repeats.
	Type  parquetfile.Type
	Types []parquetfile.Type
	// Columns names its columns in a table, one for each element of a list; nil means Name.
	Columns []string
	// Width is the number of elements that a record has in its tensor; 0 for a single value.
	Width int
	// Always means that a record with an error has the field too.
	Always bool
	// Value returns a string, an integer, a bool, a float64, a list ([]float64, []string or []any), or nil. A field
	// of JSON alone may be anything that encodes. JSON leaves out nil, "", false and an empty []float64.
	Value func(Row) any
}

// Row is a prediction, or a part of it that has a row of its own.
type Row struct {
	*Prediction
	// Err says why the record could not be predicted.
	Err error
	// Part is one of Layout.Parts, or nil for the whole prediction.
	Part any
}

// Layout says how the predictions of a model are shown.
type Layout struct {
	Fields []Field
	// Text returns the words of a readable line.
	Text func(Row) []string
	// Parts, unless it is nil, returns what gets a row each in a table. With Separate, each part also
	// is an object of JSON and a line of text.
	Parts    func(*Prediction) []any
	Separate bool
	// MaxTop is the largest Request.Top, which is 0 if it has no meaning. Noun names the model in the refusal of more.
	MaxTop int
	Noun   string
	// Rank, unless it is nil, makes Request.Top select the records for which it is highest.
	Rank func(*Prediction) float64
	// Array, unless it is nil, lets the predictions be written as one array.
	Array *Array
}

// Array describes the part of an array that each record fills.
type Array struct {
	Shape []int
	// Classes means that the values are the numbers of classes.
	Classes bool
	// Values returns those of a row without an error, in row-major order.
	Values func(Row) []float64
}

// Rows returns the rows of a prediction in a form; text has those of JSON.
func (l *Layout) Rows(form Form, p *Prediction, err error) (rows []Row) {
	if err == nil && l.Parts != nil && (form == Table || l.Separate) {
		for _, part := range l.Parts(p) {
			rows = append(rows, Row{Prediction: p, Part: part})
		}
	}
	if rows == nil {
		return []Row{{Prediction: p, Err: err}}
	}
	return rows
}

// Only returns the fields that have a form, in that form alone.
func Only(form Form, fields []Field) (all []Field) {
	for _, f := range fields {
		if f.In == 0 || f.In&form != 0 {
			f.In = form
			all = append(all, f)
		}
	}
	return all
}

// OfOutput returns fields whose columns begin with the name of an output, if that has one.
func OfOutput(name string, fields []Field) []Field {
	for i := 0; name != "" && i < len(fields); i++ {
		fields[i].Columns = prefixed(name+"_", fields[i].Names())
	}
	return fields
}

func prefixed(prefix string, names []string) []string {
	all := make([]string, len(names))
	for i, name := range names {
		all[i] = prefix + name
	}
	return all
}

// Names returns the names of the field's columns.
func (f *Field) Names() []string {
	if f.Columns == nil {
		return []string{f.Name}
	}
	return f.Columns
}

func (f *Field) value(r Row) any {
	if r.Err != nil && !f.Always {
		return nil
	}
	return f.Value(r)
}

// Elements appends the elements of the field's value.
func (f *Field) Elements(all []any, r Row) []any {
	switch v := f.value(r).(type) {
	case nil:
	case []float64:
		for _, x := range v {
			all = append(all, x)
		}
	case []string:
		for _, x := range v {
			all = append(all, x)
		}
	case []any:
		all = append(all, v...)
	default:
		all = append(all, v)
	}
	return all
}

// Columns returns the columns of a table with these fields.
func Columns(fields []Field) (all []parquetfile.Column) {
	for _, f := range fields {
		for i, name := range f.Names() {
			if f.Types != nil {
				f.Type = f.Types[i%len(f.Types)]
			}
			all = append(all, parquetfile.Column{Name: name, Type: f.Type})
		}
	}
	return all
}

// Cells returns a row of a table with these fields. Numbers have all their digits.
func Cells(fields []Field, r Row) (cells []string) {
	var elements []any
	for i := range fields {
		elements = fields[i].Elements(elements[:0], r)
		for c := range fields[i].Names() {
			if cells = append(cells, ""); c < len(elements) {
				cells[len(cells)-1] = cell(elements[c])
			}
		}
	}
	return cells
}

func cell(value any) string {
	switch v := value.(type) {
	case nil:
		return ""
	case string:
		return v
	case float64:
		return number.Exact(v, 64)
	case float32:
		return number.Exact(float64(v), 32)
	}
	return fmt.Sprint(value)
}

// Object is a row with fields of the form JSON.
type Object struct {
	Fields []Field
	Row    Row
}

// MarshalJSON writes the fields in their order. A number that is not finite is null.
func (o Object) MarshalJSON() ([]byte, error) {
	text := append(make([]byte, 0, 256), '{')
	for i := range o.Fields {
		value := encodable(o.Fields[i].value(o.Row))
		if value == nil {
			continue
		}
		encoded, err := json.Marshal(value)
		if err != nil {
			return nil, err
		}
		if len(text) > 1 {
			text = append(text, ',')
		}
		text = append(append(append(text, unicode15.Quote(o.Fields[i].Name)...), ':'), encoded...)
	}
	return append(text, '}'), nil
}

// encodable returns a value as JSON has it, or nil if it is left out.
func encodable(value any) any {
	switch v := value.(type) {
	case float64:
		return number.JSON(v)
	case []float64:
		if len(v) == 0 {
			return nil
		}
		return number.All(v)
	case string, bool:
		if v == "" || v == false {
			return nil
		}
	}
	return value
}

// If returns a value if there is one, and otherwise nil.
func If(present bool, value any) any {
	if present {
		return value
	}
	return nil
}
