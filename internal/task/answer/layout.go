// Package answer defines the predictions of a model, and how they are written out. A task lists the fields of its
// predictions once, in a [Layout]. JSON, CSV, Parquet and the inference server's tensors are all generated from that
// list.
//
// Package model exports the prediction types under its own name.
package answer

import (
	"encoding/json"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/number"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
)

// Form is a bit set of output formats for predictions.
type Form int

// These are the output formats.
const (
	JSON   Form = 1 << iota // the output of `lockstep predict` and of the HTTP route /predict
	Table                   // CSV and Parquet
	Tensor                  // the outputs of the Open Inference Protocol
)

// Field is one named part of a prediction in the output, such as its class or its probability.
type Field struct {
	Name string
	// In is the set of output formats that include the field. 0 means all formats.
	In Form
	// Type is the data type of the field's table columns. As a tensor, the field holds strings unless Type is Float. If
	// Types is not nil, it overrides Type with one type per column, and is repeated if there are more columns.
	Type  parquetfile.Type
	Types []parquetfile.Type
	// Columns holds the names of the field's table columns, one for each element of a list value. If it is nil, there
	// is one column, called Name.
	Columns []string
	// Width is the number of elements per record in the field's tensor. It is 0 for a scalar.
	Width int
	// Always is true if the field is written even for a record that could not be predicted.
	Always bool
	// Value returns the field's value for a row: a string, an integer, a bool, a float64, a list ([]float64, []string
	// or []any), or nil. A field that appears only in JSON may have any value that can be marshaled. JSON omits nil,
	// "", false and an empty []float64.
	Value func(Row) any
}

// Row is one row of output. It is either a whole prediction, or a part of a prediction, such as one forecast step.
type Row struct {
	*Prediction
	// Err is the reason why the record could not be predicted, or nil.
	Err error
	// Part is the piece of the prediction that this row shows, such as one forecast step, as returned by Layout.Parts.
	// It is nil if the row shows the whole prediction.
	Part any
}

// Layout describes how the predictions of a model are written in each output format.
type Layout struct {
	Fields []Field
	// Text formats a row for people to read, as the words of one line.
	Text func(Row) []string
	// Parts, if not nil, splits a prediction into parts that each get their own row in a table. If Separate is true,
	// each part also gets its own JSON object and its own line of text.
	Parts    func(*Prediction) []any
	Separate bool
	// MaxTop is the largest number of classes or items that a user may request (Request.Top), or 0 if that option does
	// not apply. Noun describes the model in the error for a larger number, as in "a recommender".
	MaxTop int
	Noun   string
	// Rank, if not nil, scores a prediction. Request.Top then selects the records with the highest scores.
	Rank func(*Prediction) float64
	// Array, if not nil, allows all predictions to be written as one numeric array.
	Array *Array
}

// Array describes how predictions are written as a numeric array. Shape is the shape of one record's prediction within
// that array.
type Array struct {
	Shape []int
	// Classes is true if the values are class indexes.
	Classes bool
	// Values returns the array elements for one successfully predicted record, in row-major order.
	Values func(Row) []float64
}

// Rows returns the output rows of one prediction in the given format. For text output, use the format JSON.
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

// Only selects the fields that appear in the given output format, and restricts each of them to that format.
func Only(form Form, fields []Field) (all []Field) {
	for _, f := range fields {
		if f.In == 0 || f.In&form != 0 {
			f.In = form
			all = append(all, f)
		}
	}
	return all
}

// OfOutput prefixes the fields' column names with the name of a model output. An empty name leaves them unchanged.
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

// Elements appends the field's value for a row to the given slice, and returns the extended slice. A list is appended
// element by element.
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

// Cells formats one table row with the given fields as strings. Numbers are written at full precision.
func Cells(fields []Field, r Row) (cells []string) {
	var elements []any
	for i := range fields {
		elements = fields[i].Elements(elements[:0], r)
		for c := range fields[i].Names() {
			cells = append(cells, "")
			if c < len(elements) {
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

// Object is a row together with the fields that are written for it as a JSON object.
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

// encodable converts a field's value for JSON encoding. It returns nil if the field should be omitted.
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

// If returns value if present is true, and otherwise nil.
func If(present bool, value any) any {
	if present {
		return value
	}
	return nil
}
