// Package quant quantizes the vectors, such as gradients, that are summed in an all-reduce.
//
// Each lane (a fixed slice of the global batch) rounds its own vector to integer multiples of a unit that all workers
// agree on. The integer sum therefore does not depend on which worker computes which lane.
//
// At a width of 32 bits, lanes round to the nearest integer, and the unit is as small as the largest element allows.
//
// At a width of 16, 8 or 4 bits, lanes use stochastic rounding, which is unbiased. The unit is chosen so that a typical
// block of a lane's vector needs about that many bits per element. A block is a run of bitpack.Block consecutive
// elements. Nothing is clipped: blocks with larger values, and partial sums, simply take more bits on the wire (see
// package bitpack). At the end, [Rounder] rounds each block of the sum to the target width once.
//
// With V lanes, the total rounding error grows with sqrt(V), and the sum grows at least as fast. The relative error
// therefore does not grow with the number of lanes.
package quant

import (
	"math"
	"math/bits"

	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// BucketSize is the largest number of gradient elements that are sent to the all-reduce together. At 32 bits per
// element, that is 1 MiB.
const BucketSize = 1 << 18

// Limit is the largest magnitude of an integer that stochastic rounding may produce. The remaining bits of an int32 are
// needed for the fractional part before rounding.
const Limit = 1 << (30 - tensor.RoundingBits)

// Shift returns how many bits of magnitude each quantized term of a sum may use, so that the sum of all terms stays
// within 2^30. A term may be as large as 2^Shift. If width is below 32 bits, the result also leaves space for the
// fractional bits of stochastic rounding.
func Shift(width, terms int) int {
	spare := bits.Len(uint(terms - 1))
	if width < 32 {
		spare = max(spare, tensor.RoundingBits)
	}
	return 30 - spare
}

// Unit returns the quantization step, which is the real value of the integer 1, for a sum of the given number of terms.
// The first argument must be positive, and at least the [Range] of every term. At a width of 32 bits, the step is a
// power of two.
func Unit(top float64, width, terms int) float64 {
	if width == 32 {
		_, e := math.Frexp(top)
		top = math.Ldexp(1, e)
	}
	return math.Ldexp(top, -Shift(width, terms))
}

// Range returns the quantization range for the vector x, which is the real value that the largest allowed integer
// represents. The last argument is the number of vectors that will be summed.
//
// The range is at least the largest magnitude in x. It is larger if a typical block of x would otherwise need more bits
// per element than the given width.
func Range(eng *tensor.Engine, x []float32, width, terms int) float32 {
	top := eng.MaxAbs(x)
	if width == 32 {
		return top
	}
	// Estimate the typical magnitude as the geometric mean of the blocks' maxima. The bit pattern of a float is roughly
	// proportional to its logarithm, so averaging the bit patterns gives that mean.
	var s sample
	maxima := s.take(len(x), func(from, to int) int { return int(math.Float32bits(eng.MaxAbs(x[from:to]))) })
	typical := meanAbove(maxima, 0)
	// Refine the mean by ignoring blocks below half a quantization step. They round to about zero, so being even
	// smaller saves no further bits.
	for range 3 {
		typical = meanAbove(maxima, max(int(typical)-(width-1)<<23, 0))
	}
	return max(top, float32(math.Ldexp(float64(math.Float32frombits(uint32(typical))), Shift(width, terms)-(width-2))))
}

// Excess measures how far a quantized all-reduce result exceeds its expected size. It returns the number of extra bits
// per element in a typical block. The first argument is the total over the given number of lanes (slices of the batch),
// before its final rounding to the given bit width.
func Excess(sum []int32, width, lanes int) float64 {
	var s sample
	return meanAbove(s.take(len(sum), func(from, to int) int { return bitpack.Width(sum[from:to]) }), 0) - sumWidth(width, lanes)
}

// sumWidth returns how many bits per element a typical block is expected to need after the quantized vectors of all
// lanes (slices of the batch) have been added. That sum is rounded back to the given bit width only afterwards.
func sumWidth(width, lanes int) float64 {
	return float64(width) - 0.5 + float64(detmath.Log(float64(lanes))*(0.5/math.Ln2))
}

// sample is a buffer for measurements of up to 512 blocks of a vector, which is enough to estimate their mean.
type sample [512]int32

// take applies the given measuring function to evenly spaced blocks of a vector of n elements, and returns the results.
func (s *sample) take(n int, measure func(from, to int) int) []int32 {
	// The stride is odd because matrix rows often have a power-of-two number of blocks. An even stride could sample the
	// same columns in every row.
	taken, stride := s[:0], (n/bitpack.Block/len(s)+1)|1
	for from := 0; from < n; from += stride * bitpack.Block {
		taken = append(taken, int32(measure(from, min(from+bitpack.Block, n))))
	}
	return taken
}

// meanAbove returns the mean of the values that are greater than floor, or 0 if there are none.
func meanAbove(values []int32, floor int) float64 {
	sum, count := 0, 0
	for _, v := range values {
		if int(v) > floor {
			sum, count = sum+int(v), count+1
		}
	}
	return float64(sum) / float64(max(count, 1))
}

// Rounder rounds the result of a quantized all-reduce to its final bit width, using the threads of an engine.
type Rounder struct {
	sum   []int32
	width int
}

const (
	// roundWork is the cost of checking one element, expressed in multiply-adds.
	roundWork = 32
	// roundPiece is the number of elements per parallel task. It is a multiple of the block size, and small enough that
	// even a small network keeps all threads busy.
	roundPiece = 1 << 13
)

// Round rounds each block of an all-reduced vector to the given number of bits per element. Blocks that the all-reduce
// has already rounded do not change.
func (r *Rounder) Round(eng *tensor.Engine, sum []int32, width int) {
	r.sum, r.width = sum, width
	if width < 32 {
		eng.Parallel(r, (len(sum)+roundPiece-1)/roundPiece, roundWork*len(sum))
	}
}

// Run implements tensor.Tasks.
func (r *Rounder) Run(_ *tensor.Engine, i int) {
	bitpack.Round(r.sum[i*roundPiece:min((i+1)*roundPiece, len(r.sum))], r.width)
}

// Underflow returns the fraction of the nonzero elements of x whose magnitude is below a threshold.
func Underflow(x []float32, threshold float32) float64 {
	nonzero, small := 0, 0
	for _, v := range x {
		if v == 0 {
			continue
		}
		nonzero++
		if -threshold < v && v < threshold {
			small++
		}
	}
	return float64(small) / float64(max(nonzero, 1))
}
