package npy

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// Header describes a numeric array of any rank in a .npy file.
type Header struct {
	// Kind is NumPy's code for the element type: b (bool), i (signed), u (unsigned) or f (float). Size is the number of
	// bytes per element.
	Kind      byte
	Size      int
	BigEndian bool
	// Fortran is true if the array is column-major, so that the first index varies fastest.
	Fortran bool
	Shape   []int64
	// Bytes is the length of the header, and so the offset of the first element.
	Bytes int64
}

// ErrNotNumbers means that an array holds strings, times, structures or objects. The caller should skip the array, or
// ask the user to convert it.
var ErrNotNumbers = errors.New("does not hold real numbers")

// ReadHeader reads the header of a .npy file, and leaves the reader at the first element.
func ReadHeader(r io.Reader) (h Header, err error) {
	header, start, err := readHeader(r)
	if err != nil {
		return h, err
	}
	shape, ok := dimensions(header["shape"])
	fortran, known := header["fortran_order"].(bool)
	if !ok || !known || header["descr"] == nil {
		return h, errHeader
	}
	code, plain := header["descr"].(string)
	if !plain {
		return h, fmt.Errorf("%w: it is a structured array; save each field as a separate array", ErrNotNumbers)
	}
	t, err := parseType(code)
	if err != nil || t.kind != 'b' && t.kind != 'i' && t.kind != 'u' && t.kind != 'f' {
		return h, fmt.Errorf("%w: its dtype is %.40q; convert it with astype", ErrNotNumbers, code)
	}
	return Header{Kind: t.kind, Size: t.size, BigEndian: code[0] == '>', Fortran: fortran, Shape: shape, Bytes: start}, nil
}

// AppendHeader appends the .npy header for a row-major array. dtype is a NumPy type code such as <f4.
func AppendHeader(dst []byte, dtype string, shape []int) []byte {
	const before, alignment = len(Magic) + 4, 64
	text := fmt.Appendf(nil, "{'descr': '%s', 'fortran_order': False, 'shape': (", dtype)
	for _, n := range shape {
		text = fmt.Appendf(text, "%d, ", n)
	}
	for text = append(text, ")}"...); (before+len(text)+1)%alignment != 0; {
		text = append(text, ' ')
	}
	dst = binary.LittleEndian.AppendUint16(append(dst, Magic+"\x01\x00"...), uint16(len(text)+1))
	return append(append(dst, text...), '\n')
}
