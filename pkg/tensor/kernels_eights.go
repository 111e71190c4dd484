package tensor

import (
	"math"
	"unsafe"
)

// eights emulates float32 fused multiply-adds in pure Go, for eight sums at once. It holds rows of eight columns of B,
// converted to float64.
//
// A fused multiply-add rounds x*y + z to float32 only once. The product of two float32 values is exact in float64, so
// the fast emulation multiplies and adds in float64, and then converts to float32. That rounds twice, which gives a
// wrong result in only two cases:
//
//   - The float64 sum lies exactly halfway between two float32 values, but the exact sum does not.
//   - The result is subnormal. Even then it is correct if x*y and z are multiples of
//     2^-178, because a float64 can represent every such sum below 2^-126.
//
// The method quick checks every sum for the first case, and every element of A for the second. Both cases are so rare
// that quick simply gives up when it finds one, and the slower method exact then redoes all steps.
type eights struct {
	rows [eightsDeep][8]float64
	n    int // number of rows in use
	// low is used to detect elements of the left matrix that are so tiny that a subnormal result might be rounded
	// wrongly. That is possible if an element is nonzero and the bit pattern of its magnitude is below low/2.
	low uint32
}

// eightsDeep is the number of rows of B that the portable kernels convert to float64 at once. This many rows stay in
// L1.
const eightsDeep = 64

// load converts n rows of the right matrix B to float64. The first row starts at the given byte offset from b, and the
// rows are step bytes apart.
func (e *eights) load(b unsafe.Pointer, at, step uintptr, n int) {
	// least tracks the smallest nonzero magnitude, as 2*bits - 1. Doubling drops the sign, and subtracting 1 wraps zero
	// around to the maximum.
	least := uint32(math.MaxUint32)
	for i := range e.rows[:n] {
		from, row := unsafe.Add(b, at+uintptr(i)*step), &e.rows[i]
		x, w := (*[8]float32)(from), (*[8]uint32)(from)
		row[0], row[1], row[2], row[3] = float64(x[0]), float64(x[1]), float64(x[2]), float64(x[3])
		row[4], row[5], row[6], row[7] = float64(x[4]), float64(x[5]), float64(x[6]), float64(x[7])
		left := min(min(2*w[0]-1, 2*w[1]-1), min(2*w[2]-1, 2*w[3]-1))
		right := min(min(2*w[4]-1, 2*w[5]-1), min(2*w[6]-1, 2*w[7]-1))
		least = min(least, min(left, right))
	}
	e.n = n
	// If two float32 values have the biased exponents x and y, their product is a multiple of 2^(x+y-300). Find the
	// smallest x for which all products are multiples of 2^-178.
	e.low = 0
	if y := least >> 24; y < 300-178 {
		e.low = (300 - 178 - y) << 24
	}
}

// chains multiplies each loaded row of the right matrix by one element of the left matrix, and adds the products to the
// eight sums in s with fused multiply-adds. The first of these elements lies at the given byte offset from the pointer
// a, and they are step bytes apart.
func (e *eights) chains(s *[8]float32, a unsafe.Pointer, at, step uintptr) {
	if !e.quick(s, a, at, step) {
		e.exact(s, a, at, step)
	}
}

// quick is the fast path of [eights.chains], which adds products to the eight sums in s. It computes in float64 and
// then rounds to float32. If that double rounding might have made any sum wrong, it returns false and leaves s
// unchanged.
func (e *eights) quick(s *[8]float32, a unsafe.Pointer, at, step uintptr) bool {
	s0, s1, s2, s3 := float64(s[0]), float64(s[1]), float64(s[2]), float64(s[3])
	s4, s5, s6, s7 := float64(s[4]), float64(s[5]), float64(s[6]), float64(s[7])
	ok := true
	for i := range e.rows[:e.n] {
		y, word := &e.rows[i], *(*uint32)(unsafe.Add(a, at+uintptr(i)*step))
		if 2*word-1 < e.low {
			return false
		}
		x := float64(math.Float32frombits(word))
		if s0, ok = round(float64(x*y[0]), s0); !ok {
			return false
		}
		if s1, ok = round(float64(x*y[1]), s1); !ok {
			return false
		}
		if s2, ok = round(float64(x*y[2]), s2); !ok {
			return false
		}
		if s3, ok = round(float64(x*y[3]), s3); !ok {
			return false
		}
		if s4, ok = round(float64(x*y[4]), s4); !ok {
			return false
		}
		if s5, ok = round(float64(x*y[5]), s5); !ok {
			return false
		}
		if s6, ok = round(float64(x*y[6]), s6); !ok {
			return false
		}
		if s7, ok = round(float64(x*y[7]), s7); !ok {
			return false
		}
	}
	s[0], s[1], s[2], s[3] = float32(s0), float32(s1), float32(s2), float32(s3)
	s[4], s[5], s[6], s[7] = float32(s4), float32(s5), float32(s6), float32(s7)
	return true
}

// round returns p + z rounded to float32. ok is false if double rounding may have changed the result, which happens if
// the float64 sum is inexact and lies halfway between two float32 values.
func round(p, z float64) (s float64, ok bool) {
	s = p + z
	if math.Float64bits(s)&halfMask == halfBit && (s-z != p || s-p != z) {
		return s, false
	}
	return float64(float32(s)), true
}

// exact is the slow path of [eights.chains], which adds products to the eight sums in s. Unlike the fast path, it
// rounds correctly for all operands.
func (e *eights) exact(s *[8]float32, a unsafe.Pointer, at, step uintptr) {
	for i := range e.rows[:e.n] {
		x := float64(*at32(a, at+uintptr(i)*step))
		for j, y := range e.rows[i] {
			s[j] = float32(add32(float64(x*y), float64(s[j])))
		}
	}
}
