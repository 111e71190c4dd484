package safetensors

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"unsafe"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
)

// DType is a tensor's element type, spelled as in a safetensors header.
type DType string

// These are the element types that the package can read. F64 is rounded to float32, and the narrower floating-point
// types are converted to float32 exactly. Only F32, BF16, I32, I64 and U8 can be written.
const (
	F64    DType = "F64"
	F32    DType = "F32"
	F16    DType = "F16"
	BF16   DType = "BF16"
	F8E5M2 DType = "F8_E5M2"
	F8E4M3 DType = "F8_E4M3"
	I64    DType = "I64"
	I32    DType = "I32"
	U8     DType = "U8"
)

// size returns the size of one element in bytes, or 0 for a type that the package cannot read.
func (t DType) size() int {
	switch t {
	case F64, I64:
		return 8
	case F32, I32:
		return 4
	case F16, BF16:
		return 2
	case F8E5M2, F8E4M3, U8:
		return 1
	}
	return 0
}

// read reads a tensor's data. If the first flag is true, the input is known to contain all of the data, so memory is
// allocated at once. Otherwise memory grows as the data arrives.
func (in info) read(r io.Reader, present, keepBF16 bool) (Tensor, error) {
	if in.dtype.size() == 0 {
		return in.empty(0, keepBF16), in.skip(r)
	}
	n := int(in.end-in.begin) / in.dtype.size()
	if !present {
		n = min(n, growElements)
	}
	return in.fill(r, in.empty(n, keepBF16))
}

// empty returns a tensor with this name, shape and type, whose slice is empty and has capacity n.
func (in info) empty(n int, keepBF16 bool) Tensor {
	t := Tensor{Name: in.name, Shape: in.shape}
	switch {
	case in.dtype.size() == 0:
		t.Other = in.dtype
	case in.dtype == BF16 && keepBF16:
		t.BF16 = weights[uint16](n)
	case in.dtype == I32:
		t.I32 = make([]int32, 0, n)
	case in.dtype == I64:
		t.I64 = make([]int64, 0, n)
	case in.dtype == U8:
		t.U8 = make([]byte, 0, n)
	default:
		t.F32 = weights[float32](n)
	}
	return t
}

// largeTensor is the smallest number of elements for which a tensor is allocated in huge pages. Generating a token
// reads all weights once, and that is slower with small pages.
const largeTensor = 1 << 18

// weights returns an empty slice with capacity n. For a large slice, it requests huge pages that are interleaved across
// NUMA nodes.
func weights[T uint16 | float32](n int) []T {
	s := make([]T, 0, n)
	if n >= largeTensor {
		machine.PreferLargePages(s)
		machine.Interleave(s)
	}
	return s
}

// fill reads the tensor's data from r, and appends it to the slice in t.
func (in info) fill(r io.Reader, t Tensor) (Tensor, error) {
	what := fmt.Sprintf("tensor %q", in.name)
	if in.dtype == F32 && fitsVerbatim(t.F32, in) {
		t.F32 = t.F32[:(in.end-in.begin)/4]
		return t, readPieces(r, bytesOf(t.F32), what)
	}
	if in.dtype == BF16 && fitsVerbatim(t.BF16, in) {
		t.BF16 = t.BF16[:(in.end-in.begin)/2]
		return t, readPieces(r, bytesOf(t.BF16), what)
	}

	buf := make([]byte, min(in.end-in.begin, bufferBytes))
	for left := in.end - in.begin; left > 0; left -= int64(len(buf)) {
		buf = buf[:min(left, bufferBytes)]
		if err := readFull(r, buf, what); err != nil {
			return Tensor{}, err
		}
		in.append(&t, buf)
	}
	return t, nil
}

// fitsVerbatim reports whether the bytes of a tensor can be read straight into the empty slice s, which has its type.
func fitsVerbatim[T float32 | uint16](s []T, in info) bool {
	return littleEndian() && len(s) == 0 && int64(cap(s)*in.dtype.size()) >= in.end-in.begin
}

// readPieces fills data in pieces, so that a reader that computes a checksum finds each piece in the cache.
func readPieces(r io.Reader, data []byte, what string) error {
	for piece := range slices.Chunk(data, bufferBytes) {
		if err := readFull(r, piece, what); err != nil {
			return err
		}
	}
	return nil
}

// skip reads and discards the tensor's data.
func (in info) skip(r io.Reader) error {
	n, err := io.CopyN(io.Discard, r, in.end-in.begin)
	if errors.Is(err, io.EOF) {
		return malformed("it ends inside tensor %q, %d bytes early", in.name, in.end-in.begin-n)
	}
	if err != nil {
		return fmt.Errorf("reading safetensors: %w", err)
	}
	return nil
}

// growElements is the maximum capacity that is allocated for a tensor before any of its data has been read.
const growElements = 1 << 20

// append decodes raw data and appends it to the tensor's slice. The data must consist of whole elements.
func (in info) append(t *Tensor, data []byte) {
	le := binary.LittleEndian
	switch in.dtype {
	case U8:
		t.U8 = append(t.U8, data...)
	case I64:
		for ; len(data) > 0; data = data[8:] {
			t.I64 = append(t.I64, int64(le.Uint64(data)))
		}
	case I32:
		for ; len(data) > 0; data = data[4:] {
			t.I32 = append(t.I32, int32(le.Uint32(data)))
		}
	case F64:
		for ; len(data) > 0; data = data[8:] {
			t.F32 = append(t.F32, float32(math.Float64frombits(le.Uint64(data))))
		}
	case F32:
		t.F32 = appendDecoded(t.F32, data, 4)
	case BF16:
		if t.BF16 != nil {
			t.BF16 = appendDecoded(t.BF16, data, 2)
			return
		}
		for ; len(data) > 0; data = data[2:] {
			t.F32 = append(t.F32, math.Float32frombits(uint32(le.Uint16(data))<<16))
		}
	case F16:
		for ; len(data) > 0; data = data[2:] {
			t.F32 = append(t.F32, Half(le.Uint16(data)))
		}
	case F8E5M2: // An F8_E5M2 value is the upper byte of a half-precision float.
		for _, b := range data {
			t.F32 = append(t.F32, Half(uint16(b)<<8))
		}
	case F8E4M3:
		for _, b := range data {
			t.F32 = append(t.F32, decodeE4M3(b))
		}
	}
}

// appendDecoded appends little-endian elements of size bytes each.
func appendDecoded[T float32 | uint16](to []T, data []byte, size int) []T {
	n := len(data) / size
	to = slices.Grow(to, n)[:len(to)+n]
	if littleEndian() {
		copy(bytesOf(to[len(to)-n:]), data)
	} else {
		// Ignore the error: the destination has exactly the size of the data.
		_, _ = binary.Decode(data, binary.LittleEndian, to[len(to)-n:])
	}
	return to
}

// littleEndian reports whether elements have the same bytes in memory as in a file.
func littleEndian() bool { return binary.NativeEndian.Uint16([]byte{1, 0}) == 1 }

// bytesOf reinterprets a slice of numbers as bytes, without copying.
func bytesOf[T float32 | int32 | int64 | uint16](elements []T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(elements))), len(elements)*int(unsafe.Sizeof(elements[0])))
}

// Half converts an IEEE 754 half-precision number to float32. The conversion is exact.
func Half(h uint16) float32 {
	sign, exponent, fraction := uint32(h>>15)<<31, uint32(h>>10&31), uint32(h&1023)
	switch exponent {
	case 0: // The number is zero or subnormal, so its magnitude is fraction * 2^-24.
		return math.Float32frombits(sign | math.Float32bits(float32(fraction)*0x1p-24))
	case 31: // The number is infinity or NaN.
		return math.Float32frombits(sign | 0xff<<23 | fraction<<13)
	}
	return math.Float32frombits(sign | (exponent+112)<<23 | fraction<<13)
}

// decodeE4M3 converts an 8-bit float in the E4M3 format to float32. That format has 4 exponent bits, 3 fraction bits
// and no infinity.
func decodeE4M3(b byte) float32 {
	if b&0x7f == 0x7f {
		return float32(math.NaN())
	}
	// Decode the bits as a half-precision float. Its exponent bias is 15 instead of 7, which the factor 256 corrects.
	half := Half(uint16(b&0x80)<<8 | uint16(b&0x7f)<<7)
	return half * 256
}
