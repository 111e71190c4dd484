package training

import (
	"math"
	"math/bits"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
)

// briefStats is a compact form of the statistics of a step. It is used if gradients are quantized to 8 bits or fewer,
// because the full statistics of every lane would then be a noticeable part of the traffic. The ranks exchange three
// arrays instead:
//
//	marks   One byte per number and lane, which gives the number's binary exponent. The numbers are
//	        the largest |gradient| of each parameter, and the lane's totals of losses and metrics.
//	sums    The totals of losses and metrics, summed over all lanes. Like gradients, they are integers
//	        with a shared exponent, so the order of the additions does not matter.
//	rest    The data that cannot be summed, for each lane: its number of records, the statistics of r2,
//	        and the words of layers and ranking metrics. This array is empty if there are no such data.
type briefStats struct {
	// Exponents holds the fixed-point exponent of each summed loss or metric. The exponents are identical on all ranks,
	// and are saved in checkpoints.
	Exponents []int32
	// words is the buffer that ranks exchange. It holds the one-byte exponents (marks), the summed losses and metrics
	// (sums), and the data that cannot be summed (rest), in this order.
	words       []int32
	marks, sums []int32
	rest        []int32
	// params is the number of parameter tensors. Each lane (a slice of the batch) first sends one byte per parameter,
	// the binary exponent of its largest gradient.
	params int
	// merged is the number of int32s taken by the statistics of the r2 metric, which cannot be combined by summing.
	merged int
	// restWords is the number of int32s that each lane (a slice of the batch) sends for the statistics that cannot be
	// summed.
	restWords int
	// shift sets the fixed-point scale of the sums. A loss or metric total x with the exponent e is stored as the
	// integer round(x * 2^(shift-e)).
	shift int
}

// newBriefStats returns the compact statistics for a plan, or nil if its ranks exchange the full statistics.
func newBriefStats(p *graph.Plan) *briefStats {
	l := &p.Layout
	if !p.QuantizedSteps() || p.Spec.GradientBits > 8 {
		return nil
	}
	b := &briefStats{Exponents: make([]int32, l.Sums), params: len(p.Params), merged: 2 * (l.Totals - l.Sums), shift: 30 - bits.Len(uint(p.Spec.Lanes-1))}
	if own := l.Words - 2*l.Sums - b.params; own > 0 {
		b.restWords = 1 + own
	}
	marks := (p.Spec.Lanes*(b.params+l.Sums) + 3) / 4
	b.words = make([]int32, marks+l.Sums+p.Spec.Lanes*b.restWords)
	b.marks, b.sums, b.rest = b.words[:marks], b.words[marks:][:l.Sums], b.words[marks+l.Sums:]
	b.Forget()
	return b
}

// totalsMargin is the headroom, in bits, between the largest total of a lane and its exponent. It is larger than the
// margin of gradients, because losses and counts of hits vary more between steps, and need less precision.
const totalsMargin = 6

// Forget resets the fixed-point exponents of the losses and metrics to their values before the first step.
func (b *briefStats) Forget() {
	for i := range b.Exponents {
		b.Exponents[i] = LowestExponent
	}
}

// ExponentsName is the name under which checkpoints store the exponents of the compact statistics.
const ExponentsName = "statistics.exponents"

// Upgrade converts the tensor of exponents in an older checkpoint. Earlier releases kept four sums for the metric r2,
// and Upgrade removes their exponents. A current tensor is returned unchanged.
func (b *briefStats) Upgrade(p *graph.Plan, t graph.Tensor) graph.Tensor {
	at, exponents := p.Layout.Numbers+2*len(p.Recipe.Numbers), t.I32
	for _, m := range p.Metrics {
		if _, r2 := m.Metric.(metric.R2); !r2 {
			at += m.Size()
		} else if len(exponents) >= len(b.Exponents)+4 {
			exponents = slices.Concat(exponents[:at], exponents[at+4:])
			t.Shape, t.I32 = []int{len(exponents)}, exponents
		}
	}
	return t
}

// write adds the statistics of one of this rank's lanes (slices of the batch) to their compact form. The second
// argument holds the lane's losses and metrics, and the third holds all of its statistics in the uncompressed layout.
func (b *briefStats) write(lane int, totals []float64, full []int32) {
	for j, w := range full[2*len(totals):][:b.params] {
		b.mark(lane, j, float64(math.Float32frombits(uint32(w))))
	}
	for k, x := range totals[:len(b.Exponents)] {
		b.mark(lane, b.params+k, math.Abs(x))
		if e := int(b.Exponents[k]); math.Abs(x) < math.Ldexp(1, e) {
			b.sums[k] += int32(math.RoundToEven(math.Ldexp(x, b.shift-e)))
		}
	}
	if b.restWords > 0 {
		own := b.rest[lane*b.restWords:][:b.restWords]
		own[0] = int32(totals[0])
		copy(own[1:], full[2*len(b.Exponents):][:b.merged])
		copy(own[1+b.merged:], full[2*len(totals)+b.params:])
	}
}

// place locates the i-th mark of a lane, where a mark is a one-byte binary exponent. Four marks are packed into each
// int32, so place returns the int32 and the bit offset of the mark within it.
func (b *briefStats) place(lane, i int) (word *int32, shift int) {
	at := lane*(b.params+len(b.Exponents)) + i
	return &b.marks[at/4], at % 4 * 8
}

// notFinite is the value of a one-byte exponent that stands for infinity or NaN.
const notFinite = 255

// mark stores the binary exponent of x as the i-th byte that the given lane (a slice of the batch) sends to other
// ranks. x must not be negative.
func (b *briefStats) mark(lane, i int, x float64) {
	m := 0
	if !(x <= math.MaxFloat32) {
		m = notFinite
	} else if x > 0 {
		m = Exponent(float32(x)) - LowestExponent + 1
	}
	word, shift := b.place(lane, i)
	*word |= int32(uint32(m) << shift)
}

// marked decodes the i-th one-byte exponent of a lane (a slice of the batch). The result is the number that
// [briefStats.mark] encoded there, rounded down to a power of two.
func (b *briefStats) marked(lane, i int) float64 {
	word, shift := b.place(lane, i)
	switch m := int(uint32(*word) >> shift & 255); m {
	case 0:
		return 0
	case notFinite:
		return math.Inf(1)
	default:
		return math.Ldexp(0.5, m-1+LowestExponent)
	}
}

// largest returns the largest magnitude that the k-th loss or metric total has in any lane (slice of the batch),
// rounded down to a power of two.
func (b *briefStats) largest(k, lanes int) float64 {
	most := 0.0
	for lane := range lanes {
		most = max(most, b.marked(lane, b.params+k))
	}
	return most
}

// Read expands the all-reduced compact statistics into its first argument, which has the uncompressed layout with one
// row per lane (slice of the batch). Only the sums over all lanes are known, so Read stores them as the totals of lane
// 0.
//
// Read reports whether some loss or metric total overflowed its fixed-point range. In that case it has raised the
// total's exponent, and the step must be repeated.
func (b *briefStats) Read(stats []int32, lanes int) (repeat bool) {
	totals, words := len(b.Exponents)+b.merged/2, len(stats)/lanes
	for lane := range lanes {
		full := stats[lane*words:][:words]
		clear(full)
		for j := range b.params {
			full[2*totals+j] = int32(math.Float32bits(float32(b.marked(lane, j))))
		}
		for k := range b.Exponents {
			if x := b.marked(lane, b.params+k); math.IsInf(x, 1) {
				graph.PutFloats(full[2*k:], []float64{x})
			}
		}
		if b.restWords > 0 {
			own := b.rest[lane*b.restWords:][:b.restWords]
			graph.PutFloats(full, []float64{float64(own[0])})
			copy(full[2*len(b.Exponents):], own[1:][:b.merged])
			copy(full[2*totals+b.params:], own[1+b.merged:])
		}
	}
	for k, e := range b.Exponents {
		switch largest := b.largest(k, lanes); {
		case math.IsInf(largest, 1) || k == 0 && b.restWords > 0:
		case Exponent(float32(largest)) > int(e):
			b.Exponents[k] = int32(Exponent(float32(largest)) + totalsMargin)
			repeat = true
		default:
			graph.PutFloats(stats[2*k:], []float64{math.Ldexp(float64(b.sums[k]), int(e)-b.shift)})
		}
	}
	return repeat
}

// Estimate chooses a fixed-point exponent for each loss or metric total that has none yet. It uses the magnitudes
// measured in a trial run on a few records. Every exponent is high enough to represent the number of records or loss
// terms, because a count such as the number of correct predictions may soon grow that large.
func (b *briefStats) Estimate(lanes int) {
	count := max(b.largest(0, lanes), b.largest(2, lanes))
	for k, e := range b.Exponents {
		if x := float32(max(b.largest(k, lanes), count)); e == LowestExponent && x > 0 && graph.Finite(x) {
			b.Exponents[k] = int32(Exponent(x) + totalsMargin)
		}
	}
}

// Follow predicts the fixed-point exponents of the losses and metrics for the next step, from their totals in the last
// update. It works in the same way as Gradient.Follow.
func (b *briefStats) Follow(lanes, update int) {
	for k, e := range b.Exponents {
		if largest := b.largest(k, lanes); largest > 0 && !math.IsInf(largest, 1) {
			b.Exponents[k] = nextExponent(e, Exponent(float32(largest))+totalsMargin, mayFall(update))
		}
	}
}
