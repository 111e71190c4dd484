// Package npy reads a NumPy .npy file as the rows of a table. The file may hold an array with one or two dimensions, in
// C or Fortran order. It may also hold a structured array, whose field names become the column names. Rows are read in
// blocks of about 4 MiB.
//
// Arrays of Python objects are rejected, because they are pickled and unpickling runs code.
//
// For arrays of higher rank, the package only reads and writes the [Header].
package npy

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// Magic is the signature at the start of every .npy file.
const Magic = "\x93NUMPY"

const (
	maxHeader  = 1 << 22
	maxColumns = 1 << 20
	maxRow     = 16 << 20 // in bytes
	blockSize  = 4 << 20
)

var errHeader = errors.New("has a corrupt NumPy header; save the array again")

// Reader reads the rows of an array.
type Reader struct {
	file     io.ReaderAt
	start    int64 // start is the file offset of the first element.
	rows     int64
	rowSize  int
	columns  []column
	names    []string
	byColumn bool // byColumn is true if the file is column-major (Fortran order).

	block             []byte
	first, next, upto int64 // The buffered block holds the rows in the range [first, upto). next is the next row to return.
	row               cell.Row
}

// column holds a column's type and its byte offset within a row.
type column struct {
	dtype
	offset int
}

// Open reads the header, and checks it against the size of the file.
func Open(file io.ReaderAt, size int64) (*Reader, error) {
	header, start, err := readHeader(io.NewSectionReader(file, 0, size))
	if err != nil {
		return nil, err
	}
	r := &Reader{file: file, start: start}
	shape, ok := dimensions(header["shape"])
	fortran, known := header["fortran_order"].(bool)
	if !ok || !known {
		return nil, errHeader
	}
	if err := r.layOut(header["descr"], shape); err != nil {
		return nil, err
	}
	r.rows, r.byColumn = shape[0], fortran && len(shape) == 2 && r.names == nil
	if r.rowSize == 0 {
		return nil, fmt.Errorf("is an empty array of shape %v; a table needs at least one column", shape)
	}
	if r.rows > (size-start)/int64(r.rowSize) {
		return nil, fmt.Errorf("is truncated: it declares %d rows of %d bytes, but has only %d bytes of data; copy it again", r.rows, r.rowSize, size-start)
	}
	return r, nil
}

// readHeader returns the header's dictionary, which describes the array, and the file offset of the first element.
func readHeader(r io.Reader) (header map[string]any, start int64, err error) {
	var head [12]byte
	if _, err := io.ReadFull(r, head[:8]); err != nil || string(head[:len(Magic)]) != Magic {
		return nil, 0, errHeader
	}
	version, start := head[6], int64(12)
	// Version 1 stores the header's length in 2 bytes, and later versions in 4.
	if version == 1 {
		start = 10
	}
	_, err = io.ReadFull(r, head[8:start])
	length := int64(binary.LittleEndian.Uint32(head[8:]))
	if err != nil || version < 1 || version > 3 || length > maxHeader {
		return nil, 0, errHeader
	}
	text := make([]byte, length)
	if _, err := io.ReadFull(r, text); err != nil {
		return nil, 0, errHeader
	}
	p := literal{rest: string(text)}
	// The header is UTF-8 only since version 3.
	if version < 3 {
		p.rest = latin1(text)
	}
	header, ok := p.value(0).(map[string]any)
	if !ok || p.failed {
		return nil, 0, errHeader
	}
	return header, start + length, nil
}

// layOut derives the table's columns from the array's type description and shape.
func (r *Reader) layOut(descr any, shape []int64) error {
	if len(shape) == 0 || len(shape) > 2 {
		return fmt.Errorf("is an array of shape %v, but a table has 1 or 2 dimensions; reshape it to (rows, columns)", shape)
	}
	fields, structured := descr.([]any)
	switch {
	case structured && len(shape) == 2 && shape[1] != 1:
		return fmt.Errorf("is a structured array of shape %v; flatten it to one dimension", shape)
	case structured:
		r.names = []string{}
		return r.addFields("", fields)
	}
	return r.add("", descr, shape[1:])
}

// addFields adds columns for the fields of a structured type. Each field is a tuple, either (name, type) or (name,
// type, shape).
func (r *Reader) addFields(prefix string, fields []any) error {
	for _, f := range fields {
		field, _ := f.([]any)
		if len(field) < 2 {
			return errHeader
		}
		// A field with a title has the pair (title, name) in place of its name.
		if titled, ok := field[0].([]any); ok && len(titled) == 2 {
			field[0] = titled[1]
		}
		name, ok := field[0].(string)
		var shape []int64
		if ok && len(field) > 2 {
			shape, ok = dimensions(field[2])
		}
		if !ok {
			return errHeader
		}
		if err := r.add(prefix+name, field[1], shape); err != nil {
			return err
		}
	}
	return nil
}

// add adds one column for each element of a field with the given type and shape. If the field is an array, the column
// names get the suffixes .1, .2 and so on.
func (r *Reader) add(name string, descr any, shape []int64) error {
	// Saturate the product, so that a damaged shape cannot overflow it.
	count := int64(1)
	for _, n := range shape {
		count = min(count*min(n, maxColumns+1), maxColumns+1)
	}
	tooWide := fmt.Errorf("has rows that are too wide (the limits are %d columns and %d MiB); "+
		"check whether the array is transposed", maxColumns, maxRow>>20)
	if count > maxColumns {
		return tooWide
	}
	for i := range count {
		own, before := name, r.rowSize
		if len(shape) > 0 && r.names != nil {
			own = fmt.Sprintf("%s.%d", name, i+1)
		}
		if err := r.addOne(own, descr); err != nil {
			return err
		}
		if len(r.columns) > maxColumns || r.rowSize > maxRow {
			return tooWide
		}
		if r.rowSize == before {
			break
		}
	}
	return nil
}

func (r *Reader) addOne(name string, descr any) error {
	if fields, ok := descr.([]any); ok {
		return r.addFields(name+".", fields)
	}
	code, _ := descr.(string)
	t, err := parseType(code)
	if err != nil {
		return err
	}
	if t.kind != 'V' && t.size > 0 { // Padding takes up bytes in the row, but is not a column.
		r.columns = append(r.columns, column{t, r.rowSize})
		if r.names != nil {
			r.names = append(r.names, name)
		}
	}
	r.rowSize += t.size
	return nil
}

// Names returns the names of the columns, or nil if the array is not structured.
func (r *Reader) Names() []string { return r.names }

// Columns returns the number of columns.
func (r *Reader) Columns() int { return len(r.columns) }

// IsFloat reports whether a column holds floating-point numbers.
func (r *Reader) IsFloat(column int) bool { return r.columns[column].kind == 'f' }

// Next returns the fields of the next row, or io.EOF after the last row. The next call reuses the returned slice.
func (r *Reader) Next() ([]string, error) {
	if r.next == r.rows {
		return nil, io.EOF
	}
	if r.next == r.upto {
		if err := r.fill(); err != nil {
			return nil, err
		}
	}
	i, rows := int(r.next-r.first), int(r.upto-r.first)
	for _, c := range r.columns {
		at := i*r.rowSize + c.offset
		if r.byColumn {
			at = rows*c.offset + i*c.size
		}
		r.row.Text = c.append(r.row.Text, r.block[at:at+c.size])
		r.row.End()
	}
	r.next++
	return r.row.Fields(), nil
}

// fill reads the next block of rows. The block keeps the file's row-major or column-major layout.
func (r *Reader) fill() error {
	rows := int(min(r.rows-r.next, int64(max(blockSize/r.rowSize, 1))))
	if r.block == nil {
		r.block = make([]byte, rows*r.rowSize)
	}
	r.first, r.upto = r.next, r.next+int64(rows)
	read := func(dst []byte, at int64) error {
		_, err := io.ReadFull(io.NewSectionReader(r.file, r.start+at, int64(len(dst))), dst)
		if err == io.EOF {
			return io.ErrUnexpectedEOF
		}
		return err
	}
	if !r.byColumn {
		return read(r.block[:rows*r.rowSize], r.first*int64(r.rowSize))
	}
	for _, c := range r.columns {
		if err := read(r.block[rows*c.offset:][:rows*c.size], r.rows*int64(c.offset)+r.first*int64(c.size)); err != nil {
			return err
		}
	}
	return nil
}

// KeepUnits makes the reader return durations as the integers that the file stores, instead of converting them to
// seconds.
func (r *Reader) KeepUnits() {
	for i := range r.columns {
		r.columns[i].kept = true
	}
}

// Durations returns the indices of the columns that store durations in a unit other than seconds.
func (r *Reader) Durations() (columns []int) {
	for i, c := range r.columns {
		if c.kind == 'm' && c.unit != "" && c.unit != "s" {
			columns = append(columns, i)
		}
	}
	return columns
}
