package parquetfile

import (
	"bufio"
	"encoding/gob"
	"errors"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/parquet-go/parquet-go"
)

// Type is the type of a column in a file that a Writer produces.
type Type int

// These are the column types, from the narrowest to the widest. A column starts with its declared type, and is widened
// until the type can represent all of its values. Widening skips Float, so only a column that was declared as Float has
// that type.
const (
	Integer Type = iota
	// Number is a float64 that reproduces the field's digits, apart from trailing zeros after the point. A field such
	// as 007 therefore needs Text.
	Number
	Float // Float is a float64 for any field that parses as a number.
	Text
)

// Column describes one column of a file that a Writer produces.
type Column struct {
	Name string
	Type Type
}

// groupRows is the maximum number of rows that the writer puts in one row group.
const groupRows = 1 << 17

// Writer writes rows of text fields to a Parquet file, storing an empty field as null. The column types are known only
// after the last row, so the rows are spooled to a temporary file until Close.
type Writer struct {
	out     io.Writer
	columns []Column
	spool   *os.File
	buffer  *bufio.Writer
	encoder *gob.Encoder
}

// NewWriter returns a Writer, which the caller must close. Duplicate column names get a numeric suffix.
func NewWriter(out io.Writer, columns []Column) (*Writer, error) {
	spool, err := os.CreateTemp("", "lockstep-*.rows")
	if err != nil {
		return nil, err
	}
	w := &Writer{out: out, columns: slices.Clone(columns), spool: spool, buffer: bufio.NewWriter(spool)}
	w.encoder = gob.NewEncoder(w.buffer)
	taken := map[string]bool{}
	for i, c := range columns {
		for n := 2; taken[w.columns[i].Name]; n++ {
			w.columns[i].Name = c.Name + "_" + strconv.Itoa(n)
		}
		taken[w.columns[i].Name] = true
	}
	return w, nil
}

// Write adds a row, which must have one field for each column.
func (w *Writer) Write(fields []string) error {
	for i, field := range fields {
		w.columns[i].Type = w.columns[i].Type.widen(field)
	}
	return w.encoder.Encode(fields)
}

// TypeOf returns the narrowest column type that can represent all of the fields.
func TypeOf(fields []string) (t Type) {
	for _, field := range fields {
		t = t.widen(field)
	}
	return t
}

func (t Type) widen(field string) Type {
	for field != "" && !t.holds(field) {
		t++
		if t == Float {
			t = Text
		}
	}
	return t
}

func (t Type) holds(field string) bool {
	switch t {
	case Integer:
		n, err := strconv.ParseInt(field, 10, 64)
		return err == nil && strconv.FormatInt(n, 10) == field
	case Number:
		v, err := strconv.ParseFloat(field, 64)
		if strings.Contains(field, ".") {
			field = strings.TrimSuffix(strings.TrimRight(field, "0"), ".")
		}
		return err == nil && strconv.FormatFloat(v, 'f', -1, 64) == field
	case Float:
		_, err := strconv.ParseFloat(field, 64)
		return err == nil
	}
	return true
}

// value converts a field to a Parquet value. The type must be able to represent the field.
func (t Type) value(field string) parquet.Value {
	switch t {
	case Integer:
		n, _ := strconv.ParseInt(field, 10, 64)
		return parquet.Int64Value(n)
	case Number, Float:
		v, _ := strconv.ParseFloat(field, 64)
		return parquet.DoubleValue(v)
	}
	return parquet.ByteArrayValue([]byte(strings.ToValidUTF8(field, "\uFFFD")))
}

// orderedGroup is a parquet.Group that keeps its fields in the given order, instead of sorting them by name.
type orderedGroup struct {
	parquet.Group
	fields []parquet.Field
}

func (g orderedGroup) Fields() []parquet.Field { return g.fields }

func (w *Writer) schema() *parquet.Schema {
	root := orderedGroup{Group: parquet.Group{}}
	for _, c := range w.columns {
		node := parquet.Encoded(parquet.String(), &parquet.RLEDictionary)
		switch c.Type {
		case Integer:
			node = parquet.Int(64)
		case Number, Float:
			node = parquet.Leaf(parquet.DoubleType)
		}
		root.Group[c.Name] = parquet.Optional(node)
		root.fields = append(root.fields, parquet.Group{c.Name: root.Group[c.Name]}.Fields()...)
	}
	return parquet.NewSchema("schema", root)
}

// Close writes the Parquet file from the spooled rows, and removes the temporary file.
func (w *Writer) Close() (err error) {
	defer func() { err = errors.Join(err, w.spool.Close(), os.Remove(w.spool.Name())) }()
	if err := w.buffer.Flush(); err != nil {
		return err
	}
	if _, err := w.spool.Seek(0, io.SeekStart); err != nil {
		return err
	}
	file := parquet.NewWriter(w.out, w.schema(), parquet.Compression(&parquet.Snappy), parquet.MaxRowsPerRowGroup(groupRows))
	rows := []parquet.Row{make(parquet.Row, len(w.columns))}
	for decoder := gob.NewDecoder(w.spool); ; {
		var fields []string
		if err := decoder.Decode(&fields); err == io.EOF {
			return file.Close()
		} else if err != nil {
			return err
		}
		for i, field := range fields {
			rows[0][i] = parquet.NullValue().Level(0, 0, i)
			if field != "" {
				rows[0][i] = w.columns[i].Type.value(field).Level(0, 1, i)
			}
		}
		if _, err := file.WriteRows(rows); err != nil {
			return err
		}
	}
}
