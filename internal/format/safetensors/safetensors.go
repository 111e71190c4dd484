// Package safetensors reads and writes the safetensors format, which PyTorch, JAX and others use to store weights.
//
// # The format
//
//	8 bytes   n, the length of the header, little-endian
//	n bytes   the header, JSON, padded with spaces to a multiple of 8
//	the rest  the tensors' data, little-endian, row-major, without gaps
//
// The header maps each tensor name to {"dtype", "shape", "data_offsets": [begin, end)}, where the offsets count from
// the end of the header. The special key __metadata__ holds a map of strings to strings.
//
// # Determinism
//
// The output of Write depends only on its arguments, so equal weights give identical files. The metadata comes first,
// sorted by key. Tensors with wider elements come before narrower ones, which keeps every tensor aligned. Otherwise the
// tensors keep the given order.
//
// # Cost
//
// Writing needs a 64 KiB buffer in addition to the header. Reading needs the memory of the tensors. If a file declares
// more data than it has, that is detected before more than twice its true size has been allocated. ReadInto and
// ReadOutline need only a buffer. ReadStreamed leaves matrices in their file, and Write can copy them from there.
package safetensors

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
)

// Tensor is a named array. Only the slice that matches its element type is set. All slices may be nil for an F32 tensor
// with no elements, and they are nil if Other is set.
type Tensor struct {
	Name  string
	Shape []int // Shape is in row-major order, and is empty for a scalar.

	F32 []float32
	I32 []int32
	I64 []int64
	U8  []byte
	// BF16 holds bfloat16 numbers, each of which is the upper 16 bits of a float32. ReadBF16, ReadOutline, ReadShapes
	// and ReadStreamed set it, whereas the other readers convert such tensors to F32.
	BF16 []uint16
	// Stream supplies the elements of a tensor that is not loaded into memory, and is nil otherwise. If it is set,
	// either F32 or BF16 is an empty, non-nil slice that indicates the element type.
	Stream Stream

	// Other is the element type of a tensor whose data this package does not read, such as BOOL. Such a tensor cannot
	// be written.
	Other DType
}

// DType returns the tensor's element type.
func (t Tensor) DType() DType {
	switch {
	case t.Other != "":
		return t.Other
	case t.I32 != nil:
		return I32
	case t.I64 != nil:
		return I64
	case t.U8 != nil:
		return U8
	case t.BF16 != nil:
		return BF16
	}
	return F32
}

// length returns the number of elements.
func (t Tensor) length() int {
	if t.Stream != nil {
		n, _ := elements(t.Shape) // Ignore the error: the shape was validated when the file was read.
		return int(n)
	}
	return len(t.F32) + len(t.I32) + len(t.I64) + len(t.U8) + len(t.BF16)
}

// Bytes returns the size of the tensor's data in a file, in bytes.
func (t Tensor) Bytes() int64 { return int64(t.length()) * int64(t.DType().size()) }

// check returns an error if the tensor cannot be written.
func (t Tensor) check() error {
	if t.Name == "" || t.Name == metadataKey {
		return fmt.Errorf("a tensor must not be named %q", t.Name)
	}
	if t.Other != "" {
		return fmt.Errorf("tensor %q has the dtype %s, which is not supported", t.Name, t.Other)
	}
	kinds := 0
	for _, set := range []bool{t.F32 != nil, t.I32 != nil, t.I64 != nil, t.U8 != nil, t.BF16 != nil} {
		if set {
			kinds++
		}
	}
	if kinds > 1 {
		return fmt.Errorf("tensor %q holds values of %d different types, but it may hold only one", t.Name, kinds)
	}
	n, err := elements(t.Shape)
	if err != nil {
		return fmt.Errorf("tensor %q: %w", t.Name, err)
	}
	if n != int64(t.length()) {
		return fmt.Errorf("tensor %q has shape %v, which needs %d values, but it has %d", t.Name, t.Shape, n, t.length())
	}
	return nil
}

// elements returns the number of elements of a shape.
func elements(shape []int) (int64, error) {
	n := int64(1)
	for _, d := range shape {
		if d < 0 {
			return 0, fmt.Errorf("shape %v has a negative size", shape)
		}
		if d > 0 && n > math.MaxInt64/16/int64(d) {
			return 0, fmt.Errorf("shape %v has too many elements", shape)
		}
		n *= int64(d)
	}
	return n, nil
}

// ErrFormat means that the input is not a valid, complete safetensors file. The caller must discard everything that it
// has read from the file.
var ErrFormat = errors.New("not a valid safetensors file")

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrFormat, fmt.Sprintf(format, args...))
}

// arranged returns the tensors in the order in which they are written. Tensors with wider elements come first, and ties
// keep their given order.
func arranged(tensors []Tensor) []Tensor {
	sorted := slices.Clone(tensors)
	slices.SortStableFunc(sorted, func(a, b Tensor) int { return b.DType().size() - a.DType().size() })
	return sorted
}

// duplicate returns a name that is used by more than one tensor, or "" if all names are unique.
func duplicate(tensors []Tensor) string {
	names := make([]string, len(tensors))
	for i, t := range tensors {
		names[i] = t.Name
	}
	slices.SortFunc(names, strings.Compare)
	for i := 1; i < len(names); i++ {
		if names[i] == names[i-1] {
			return names[i]
		}
	}
	return ""
}
