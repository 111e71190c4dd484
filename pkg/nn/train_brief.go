package nn

import (
	"math"
	"math/bits"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"
)

// briefStats holds the statistics of a step in few words. Beside sums of 8 bits, the full ones
// of every lane would count. Ranks exchange instead
//
//	marks   for each lane, a byte per number: the power of two that the number is below.
//	        The numbers are the largest |gradient| of every parameter, and the sums of the totals
//	sums    those sums over all lanes. Like a gradient they consist of integers with an exponent
//	        that all lanes share, so the order does not matter
//	rest    for each lane, if layers or metrics need words of their own: its number of
//	        records, the statistics of r2, and these words
type briefStats struct {
	exponents   []int32 // of the sums, part of the replicated state
	words       []int32 // all of it, in this order:
	marks, sums []int32
	rest        []int32
	params      int // marks of a lane before those of the totals
	merged      int // words of the totals that are not sums
	each        int // words of a lane in rest
	shift       int // what Plan.shift is for a gradient
}

// newBriefStats returns nil if ranks exchange the full statistics.
func newBriefStats(p *graphPlan) *briefStats {
	l := &p.layout
	if !p.quantizedSteps() || p.spec.GradientBits > 8 {
		return nil
	}
	b := &briefStats{exponents: make([]int32, l.sums), params: len(p.params), merged: 2 * (l.totals - l.sums), shift: 30 - bits.Len(uint(p.spec.Lanes-1))}
	if own := l.words - 2*l.sums - b.params; own > 0 {
		b.each = 1 + own
	}
	marks := (p.spec.Lanes*(b.params+l.sums) + 3) / 4
	b.words = make([]int32, marks+l.sums+p.spec.Lanes*b.each)
	b.marks, b.sums, b.rest = b.words[:marks], b.words[marks:][:l.sums], b.words[marks+l.sums:]
	b.forget()
	return b
}

// totalsMargin is what margin is for a gradient. Losses and hits vary more, and need fewer bits.
const totalsMargin = 6

// forget returns the exponents to their start.
func (b *briefStats) forget() {
	for i := range b.exponents {
		b.exponents[i] = lowestExponent
	}
}

// exponentsName is the name of the tensor that holds the exponents in a state.
const exponentsName = "statistics.exponents"

// upgrade converts the exponents of a state from a release in which r2 had four sums.
func (b *briefStats) upgrade(p *graphPlan, t Tensor) Tensor {
	at, exponents := p.layout.numbers+2*len(p.recipe.Numbers), t.I32
	for _, m := range p.metrics {
		if _, r2 := m.Metric.(metric.R2); !r2 {
			at += m.Size()
		} else if len(exponents) >= len(b.exponents)+4 {
			exponents = slices.Concat(exponents[:at], exponents[at+4:])
			t.Shape, t.I32 = []int{len(exponents)}, exponents
		}
	}
	return t
}

// write adds a local lane, whose full statistics are given.
func (b *briefStats) write(lane int, totals []float64, full []int32) {
	for j, w := range full[2*len(totals):][:b.params] {
		b.mark(lane, j, float64(math.Float32frombits(uint32(w))))
	}
	for k, x := range totals[:len(b.exponents)] {
		b.mark(lane, b.params+k, math.Abs(x))
		if e := int(b.exponents[k]); math.Abs(x) < math.Ldexp(1, e) {
			b.sums[k] += int32(math.RoundToEven(math.Ldexp(x, b.shift-e)))
		}
	}
	if b.each > 0 {
		own := b.rest[lane*b.each:][:b.each]
		own[0] = int32(totals[0])
		copy(own[1:], full[2*len(b.exponents):][:b.merged])
		copy(own[1+b.merged:], full[2*len(totals)+b.params:])
	}
}

// place returns where mark i of a lane is: a word, and the first of its bits.
func (b *briefStats) place(lane, i int) (word *int32, shift int) {
	at := lane*(b.params+len(b.exponents)) + i
	return &b.marks[at/4], at % 4 * 8
}

// notFinite is the mark of numbers that are below no power of two.
const notFinite = 255

// mark notes the power of two that x is below, for x of at least 0.
func (b *briefStats) mark(lane, i int, x float64) {
	m := 0
	if !(x <= math.MaxFloat32) {
		m = notFinite
	} else if x > 0 {
		m = exponent(float32(x)) - lowestExponent + 1
	}
	word, shift := b.place(lane, i)
	*word |= int32(uint32(m) << shift)
}

// marked returns a number with mark i of a lane.
func (b *briefStats) marked(lane, i int) float64 {
	word, shift := b.place(lane, i)
	switch m := int(uint32(*word) >> shift & 255); m {
	case 0:
		return 0
	case notFinite:
		return math.Inf(1)
	default:
		return math.Ldexp(0.5, m-1+lowestExponent)
	}
}

// largest returns the mark of the largest part of the totals in entry k.
func (b *briefStats) largest(k, lanes int) float64 {
	most := 0.0
	for lane := range lanes {
		most = max(most, b.marked(lane, b.params+k))
	}
	return most
}

// read derives full statistics from the words of all lanes. The totals of the first lane are those
// of all. read reports whether a total did not fit its exponent, which is larger then: the step
// must be repeated.
func (b *briefStats) read(stats []int32, lanes int) (repeat bool) {
	totals, words := len(b.exponents)+b.merged/2, len(stats)/lanes
	for lane := range lanes {
		full := stats[lane*words:][:words]
		clear(full)
		for j := range b.params {
			full[2*totals+j] = int32(math.Float32bits(float32(b.marked(lane, j))))
		}
		for k := range b.exponents {
			if x := b.marked(lane, b.params+k); math.IsInf(x, 1) {
				putFloats(full[2*k:], []float64{x})
			}
		}
		if b.each > 0 {
			own := b.rest[lane*b.each:][:b.each]
			putFloats(full, []float64{float64(own[0])})
			copy(full[2*len(b.exponents):], own[1:][:b.merged])
			copy(full[2*totals+b.params:], own[1+b.merged:])
		}
	}
	for k, e := range b.exponents {
		switch largest := b.largest(k, lanes); {
		case math.IsInf(largest, 1) || k == 0 && b.each > 0:
		case exponent(float32(largest)) > int(e):
			b.exponents[k] = int32(exponent(float32(largest)) + totalsMargin)
			repeat = true
		default:
			putFloats(stats[2*k:], []float64{math.Ldexp(float64(b.sums[k]), int(e)-b.shift)})
		}
	}
	return repeat
}

// follow adjusts the exponents to the totals of a step, as gradient.follow does.
func (b *briefStats) follow(lanes int) {
	for k, e := range b.exponents {
		if largest := b.largest(k, lanes); largest > 0 && !math.IsInf(largest, 1) {
			b.exponents[k] = int32(max(exponent(float32(largest))+totalsMargin, int(e)-1, lowestExponent))
		}
	}
}
