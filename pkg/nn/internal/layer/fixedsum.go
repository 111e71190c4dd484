package layer

import (
	"math"
	"math/bits"
	"sync/atomic"
)

// fixedSums adds up numbers over the lanes of all ranks, in fixed point. A number is split into signed
// digits, each in a word of its own with room for the sum over all lanes. So there are no carries, and the
// ring adds them like any other integers, in any order.
//
//	words   records | out of range | the digits of sum 0, highest first | those of sum 1 | …
type fixedSums struct {
	words  []int32
	digits int     // of a sum
	base   float64 // of the digits
	limit  float64 // above the magnitude of every term
}

const (
	// fixedBits is the least width of a term, with its sign: three digits for up to 63 lanes, four for up to 4095.
	fixedBits = 78
	// fixedHeader is the number of words before the digits.
	fixedHeader = 2
)

// fixedDigits returns the number and the width of the digits for a number of lanes.
func fixedDigits(lanes int) (digits, width int) {
	width = 32 - bits.Len(uint(lanes))
	return (fixedBits + width - 1) / width, width
}

// fixedSumWords returns the number of words of n sums.
func fixedSumWords(n, lanes int) int {
	digits, _ := fixedDigits(lanes)
	return fixedHeader + n*digits
}

// newFixedSums returns n sums of 0 in memory, for terms below limit, a power of two. It returns false if they do not fit there.
func newFixedSums(memory []int32, n, lanes int, limit float64) (fixedSums, bool) {
	size := fixedSumWords(n, lanes)
	if size > len(memory) {
		return fixedSums{}, false
	}
	digits, width := fixedDigits(lanes)
	clear(memory[:size])
	return fixedSums{words: memory[:size], digits: digits, base: math.Ldexp(1, width), limit: limit}, true
}

// fixedSums returns the layer's sums, in the memory of sharedWords. It returns false if there are so few
// lanes that their words are shorter.
func (p *Pass) fixedSums(limit float64) (fixedSums, bool) {
	f, lanes := p.v.Node.Fitted, p.v.Room.Lanes
	return newFixedSums(p.v.Shared[:lanes*f.summed], f.summed, lanes, limit)
}

// count adds the records of some lanes.
func (s *fixedSums) count(records int) { s.words[0] += int32(records) }

// records returns the sum of the counts.
func (s *fixedSums) records() float64 { return float64(s.words[0]) }

// add adds the term of a lane to sum i. Only its last digit is rounded. Threads may add to different sums.
func (s *fixedSums) add(i int, x float64) {
	if !(math.Abs(x) < s.limit) {
		atomic.StoreInt32(&s.words[1], 1)
		return
	}
	x /= 2 * s.limit
	digits := s.words[fixedHeader+i*s.digits:][:s.digits]
	for k := range digits {
		x = float64(x * s.base)
		digit := math.RoundToEven(x)
		digits[k] += int32(digit)
		x -= digit
	}
}

// valid reports whether all terms were finite and below the limit.
func (s *fixedSums) valid() bool { return s.words[1] == 0 }

// sum returns sum i.
func (s *fixedSums) sum(i int) (x float64) {
	place := 2 * s.limit
	for _, digit := range s.words[fixedHeader+i*s.digits:][:s.digits] {
		place /= s.base
		x += float64(float64(digit) * place)
	}
	return x
}

// rounding returns the largest error that add makes in a term.
func (s *fixedSums) rounding() float64 { return math.Ldexp(s.limit, -fixedBits) }
