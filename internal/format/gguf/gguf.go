// Package gguf writes version 3 of GGUF, the model format of llama.cpp.
//
// A file contains typed metadata, a directory of tensors, and then the tensors' data. Tensors are written row by row,
// so only one row has to be in memory.
package gguf

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/x448/float16"
)

// Type is the storage format of a tensor's elements.
type Type uint32

// These are the supported element types. Their values are the type codes of the ggml library.
const (
	F32 Type = 0
	F16 Type = 1
	// Q8 is ggml's Q8_0 quantization. Each block of 32 elements is stored as a float16 scale and 32 int8 values.
	Q8 Type = 8
)

// Block is the number of elements that share a scale in Q8. It must divide the length of a row.
const Block = 32

// alignment is the number of bytes to which the start of each tensor is aligned. It is the format's default.
const alignment = 32

// Metadata holds the key-value pairs of a file's header. The supported value types are bool, int (stored as uint32),
// float64 (stored as float32), string, []bool, []string, []int32 and []float32.
type Metadata map[string]any

// Tensor describes a tensor to be written. It is a vector, or a matrix of shape (rows, columns).
type Tensor struct {
	Name  string
	Shape []int
	Type  Type
	// Rows supplies the tensor's data. It must call the callback once for every row, in order.
	Rows func(each func(row []float32) error) error
}

// size returns the size of the tensor's data in the file, in bytes.
func (t Tensor) size() int64 {
	n := int64(1)
	for _, d := range t.Shape {
		n *= int64(d)
	}
	return map[Type]int64{F32: 4 * n, F16: 2 * n, Q8: n / Block * (2 + Block)}[t.Type]
}

func padding(size int64) int64 { return -size & (alignment - 1) }

// Write writes a GGUF file. The output is deterministic: the same arguments give the same bytes.
func Write(w io.Writer, metadata Metadata, tensors []Tensor) (err error) {
	head := appendNumbers([]byte("GGUF"), uint32(3), uint64(len(tensors)), uint64(len(metadata)))
	// Sort the keys, so that the output is deterministic.
	for _, key := range slices.Sorted(maps.Keys(metadata)) {
		if head, err = appendValue(appendString(head, key), metadata[key]); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	// Write the directory of tensors. GGUF lists the innermost axis first.
	var offset int64
	for _, t := range tensors {
		head = appendNumbers(appendString(head, t.Name), uint32(len(t.Shape)))
		for _, d := range slices.Backward(t.Shape) {
			head = appendNumbers(head, uint64(d))
		}
		head = appendNumbers(head, t.Type, offset)
		offset += t.size() + padding(t.size())
	}
	out := bufio.NewWriterSize(w, 1<<20)
	if _, err := out.Write(append(head, make([]byte, padding(int64(len(head))))...)); err != nil {
		return err
	}
	for _, t := range tensors {
		if err := t.write(out); err != nil {
			return fmt.Errorf("%s: %w", t.Name, err)
		}
	}
	return out.Flush()
}

func (t Tensor) write(w io.Writer) error {
	var data []byte
	var written int64
	err := t.Rows(func(row []float32) error {
		const maxFloat16 = 65504
		for _, x := range row {
			if t.Type != F32 && !(x >= -maxFloat16 && x <= maxFloat16) {
				return fmt.Errorf("the weight %v is outside the range of float16; if training diverged, lower the learning rate", x)
			}
		}
		data = appendRow(data[:0], t.Type, row)
		written += int64(len(data))
		_, err := w.Write(data)
		return err
	})
	if err != nil {
		return err
	} else if written != t.size() {
		return fmt.Errorf("the tensor has %d bytes, but its shape %v needs %d; this is a bug in lockstep", written, t.Shape, t.size())
	}
	_, err = w.Write(make([]byte, padding(written)))
	return err
}

func appendRow(data []byte, t Type, row []float32) []byte {
	switch t {
	case F32:
		return appendNumbers(data, row)
	case F16:
		for _, x := range row {
			data = binary.LittleEndian.AppendUint16(data, float16.Fromfloat32(x).Bits())
		}
		return data
	}
	for block := range slices.Chunk(row, Block) { // Quantize each block in the same way as ggml's quantize_row_q8_0_ref.
		var largest, inverse float32
		for _, x := range block {
			largest = max(largest, x, -x)
		}
		scale := largest / 127
		if scale > 1e-30 { // A smaller scale rounds to 0 in float16, and its inverse could be infinite.
			inverse = 1 / scale
		}
		data = binary.LittleEndian.AppendUint16(data, float16.Fromfloat32(scale).Bits())
		for _, x := range block {
			data = append(data, byte(int8(math.Round(float64(x*inverse)))))
		}
	}
	return data
}

// appendValue appends a metadata value, preceded by its GGUF type code.
func appendValue(data []byte, value any) ([]byte, error) {
	const u32, i32, f32, boolean, text, array uint32 = 4, 5, 6, 7, 8, 9
	switch v := value.(type) {
	case int:
		return appendNumbers(data, u32, uint32(v)), nil
	case float64:
		return appendNumbers(data, f32, float32(v)), nil
	case bool:
		return appendNumbers(data, boolean, v), nil
	case string:
		return appendString(appendNumbers(data, text), v), nil
	case []bool:
		return appendNumbers(data, array, boolean, uint64(len(v)), v), nil
	case []int32:
		return appendNumbers(data, array, i32, uint64(len(v)), v), nil
	case []float32:
		return appendNumbers(data, array, f32, uint64(len(v)), v), nil
	case []string:
		data = appendNumbers(data, array, text, uint64(len(v)))
		for _, s := range v {
			data = appendString(data, s)
		}
		return data, nil
	}
	return nil, fmt.Errorf("GGUF metadata cannot hold the value %v; this is a bug in lockstep", value)
}

func appendString(data []byte, s string) []byte {
	return append(binary.LittleEndian.AppendUint64(data, uint64(len(s))), s...)
}

func appendNumbers(data []byte, numbers ...any) []byte {
	for _, n := range numbers {
		// Ignore the error: Append fails only for types without a fixed size.
		data, _ = binary.Append(data, binary.LittleEndian, n)
	}
	return data
}
