package allreduce

import (
	"encoding/binary"
	"math"
	"unsafe"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// number lists the types that a ring can sum.
type number interface{ int32 | float32 }

// bytesOf returns the memory of v as bytes, without copying. On a little-endian machine these bytes are already in the
// wire format, and New rejects big-endian machines.
func bytesOf[T number](v []T) []byte {
	if len(v) == 0 {
		return nil
	}
	return unsafe.Slice((*byte)(unsafe.Pointer(&v[0])), 4*len(v))
}

// numbersIn reinterprets b as a slice of T, without copying. It returns false if b is not 4-byte aligned.
func numbersIn[T number](b []byte) ([]T, bool) {
	p := unsafe.Pointer(unsafe.SliceData(b))
	if uintptr(p)%4 != 0 {
		return nil, false
	}
	return unsafe.Slice((*T)(p), len(b)/4), true
}

// littleEndian reports whether this machine is little-endian, like the wire format.
func littleEndian() bool {
	return binary.NativeEndian.Uint16([]byte{1, 0}) == 1
}

// add adds the len(dst) numbers that are encoded in b to dst. Integers wrap around on overflow.
func add[T number](e *tensor.Engine, dst []T, b []byte) {
	x, aligned := numbersIn[T](b)
	if !aligned {
		addUnaligned(dst, b)
		return
	}
	switch d := any(dst).(type) {
	case []int32:
		e.AddInt(d, any(x).([]int32))
	case []float32:
		e.Add(d, d, any(x).([]float32))
	}
}

// addUnaligned adds the little-endian numbers in b to dst, one at a time. It is the fallback for a b that is not 4-byte
// aligned.
func addUnaligned[T number](dst []T, b []byte) {
	le := binary.LittleEndian
	switch d := any(dst).(type) {
	case []int32:
		for i := range d {
			d[i] += int32(le.Uint32(b[4*i:]))
		}
	case []float32:
		for i := range d {
			d[i] += math.Float32frombits(le.Uint32(b[4*i:]))
		}
	}
}
