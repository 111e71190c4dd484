package tensor

import "math"

// fma32 returns x*y + z, rounded once, like the FMA instruction of a CPU.
func fma32(x, y, z float32) float32 {
	// The product of two float32 is exact in float64.
	return float32(add32(float64(float64(x)*float64(y)), float64(z)))
}

// add32 returns p + z, correctly rounded to float32.
//
// The float64 sum has already been rounded to 53 bits. Rounding it again to 24 bits is wrong only if the sum is inexact
// and lies halfway between two float32 values, or if the result is subnormal. Both cases are rare, and addOdd handles
// them.
func add32(p, z float64) float64 {
	s := p + z
	if b := math.Float64bits(s); b&halfMask != halfBit && b<<1 >= minNormal {
		return float64(float32(s))
	}
	return addOdd(p, z)
}

const (
	halfMask = 1<<29 - 1 // halfMask selects the mantissa bits that a float64 has and a float32 lacks.
	// halfBit is the value that the bits in halfMask have if a float64 lies exactly halfway between two float32 values.
	halfBit   = 1 << 28
	minNormal = (1023 - 126) << 53 // minNormal is the float64 bits of 2^-126, shifted left to drop the sign.
)

// addOdd returns p + z, correctly rounded to float32, in all cases. It first rounds the float64 sum to odd: if the sum
// is inexact, it picks the neighbor whose last bit is 1, so that the sum cannot look like a tie. Knuth's two-sum
// algorithm provides the rounding error.
func addOdd(p, z float64) float64 {
	s := float64(p + z)
	b := math.Float64bits(s)
	if b<<1 == 0 || b>>52&0x7ff == 0x7ff {
		return s
	}
	v := float64(s - p)
	e := float64(p-float64(s-v)) + float64(z-v)
	if e != 0 && b&1 == 0 {
		if (e > 0) == (s > 0) {
			b++
		} else {
			b--
		}
	}
	return float64(float32(math.Float64frombits(b)))
}
