package layer

import (
	"math"
	"math/bits"
	"sync/atomic"
)

// fixedSums holds sums over the lanes of all workers in fixed point, so that the result does not depend on the order of
// addition.
//
// Each number is split into signed digits. Every digit has an int32 word of its own, with enough headroom for the sum
// over all lanes. No carries are needed, so an ordinary integer all-reduce can add the words. Their layout is:
//
//	record count | out-of-range flag | digits of sum 0, highest first | digits of sum 1 | …
type fixedSums struct {
	words  []int32
	digits int     // digits is the number of digits per sum.
	base   float64 // base is the radix of the digits, a power of two.
	limit  float64 // limit is an exclusive upper bound on the magnitude of every added number.
	scale  float64 // scale is 1 / (2 limit).
}

const (
	// fixedBits is the minimum number of bits in a fixed-point number, including the sign. That takes three int32
	// digits for up to 63 lanes, and four for up to 4095 lanes.
	fixedBits = 78
	// fixedHeader is the number of words that precede the digits: the record count and the out-of-range flag.
	fixedHeader = 2
)

// fixedDigits returns how many digits a fixed-point number is split into, and the width of each digit in bits. Each
// digit is stored in its own int32. The width leaves enough headroom to add one digit from every lane (slice of the
// batch) without an overflow.
func fixedDigits(lanes int) (digits, width int) {
	width = 32 - bits.Len(uint(lanes))
	return (fixedBits + width - 1) / width, width
}

// fixedSumWords returns the number of int32 words that n fixed-point sums occupy, including the header.
func fixedSumWords(n, lanes int) int {
	digits, _ := fixedDigits(lanes)
	return fixedHeader + n*digits
}

// newFixedSums returns n zeroed fixed-point sums, which it stores in the given slice. The limit must be a power of two,
// and bounds the magnitude of the numbers that can be added. It returns false if the slice is too small.
func newFixedSums(memory []int32, n, lanes int, limit float64) (fixedSums, bool) {
	size := fixedSumWords(n, lanes)
	if size > len(memory) {
		return fixedSums{}, false
	}
	digits, width := fixedDigits(lanes)
	clear(memory[:size])
	return fixedSums{words: memory[:size], digits: digits, base: math.Ldexp(1, width), limit: limit, scale: 0.5 / limit}, true
}

// fixedSums returns zeroed fixed-point sums for the layer. They reuse the buffer of sharedWords. It returns false if
// the job has so few lanes that gathering the values of every lane takes fewer words than the sums do.
func (p *Pass) fixedSums(limit float64) (fixedSums, bool) {
	f, lanes := p.v.Node.Fitted, p.v.Room.Lanes
	return newFixedSums(p.v.Shared[:lanes*f.summed], f.summed, lanes, limit)
}

// count adds the given number to the record count, which is all-reduced together with the fixed-point sums.
func (s *fixedSums) count(records int) { s.words[0] += int32(records) }

// records returns the record count. After the all-reduce, it covers all workers.
func (s *fixedSums) records() float64 { return float64(s.words[0]) }

// add adds x, the contribution of one lane, to sum i. Only the last digit of x is rounded. If x is out of range or not
// finite, add marks all sums as invalid. Concurrent calls are safe if they use different values of i.
func (s *fixedSums) add(i int, x float64) {
	if !(math.Abs(x) < s.limit) {
		atomic.StoreInt32(&s.words[1], 1)
		return
	}
	x *= s.scale
	digits := s.words[fixedHeader+i*s.digits:][:s.digits]
	for k := range digits {
		x = float64(x * s.base)
		// The sum has no bits left for a fraction, so its low bits hold x rounded to an integer, with ties to even.
		rounded := x + 0x1.8p52
		digits[k] += int32(math.Float64bits(rounded))
		x -= rounded - 0x1.8p52
	}
}

// valid reports whether all numbers that were added were finite and below the limit.
func (s *fixedSums) valid() bool { return s.words[1] == 0 }

// sum converts sum i from fixed point to a float64.
func (s *fixedSums) sum(i int) (x float64) {
	place := 2 * s.limit
	for _, digit := range s.words[fixedHeader+i*s.digits:][:s.digits] {
		place /= s.base
		x += float64(float64(digit) * place)
	}
	return x
}

// rounding returns the largest absolute error that the conversion of one number to fixed point can cause.
func (s *fixedSums) rounding() float64 { return math.Ldexp(s.limit, -fixedBits) }
