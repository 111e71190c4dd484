// Package quant quantizes the vectors that lanes sum in an all-reduce.
//
// Each lane rounds its own vector to integer multiples of a unit that all ranks know, so the sum does
// not depend on which rank computes a lane. In 32 bits lanes round to nearest, and the unit is as small as
// the largest element allows.
//
// With a width of 16, 8 or 4 bits, lanes use stochastic rounding, which is unbiased. The unit is such that a
// typical block of a lane has about that width. Nothing is clipped: larger blocks and partial sums take more
// bits in the ring (package bitpack). At the end each block of the sum is rounded to the width once (Rounder).
// The rounding errors of V lanes grow with the root of V, and their sum at least as fast, so the relative
// error does not grow with the lanes.
package quant

import (
	"math"
	"math/bits"

	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// BucketSize is the largest number of elements in a bucket, which then has 1 MiB at 32 bits.
const BucketSize = 1 << 18

// Limit is the largest term of a sum with stochastic rounding, which needs the other bits for the fraction.
const Limit = 1 << (30 - tensor.RoundingBits)

// Shift returns the logarithm of the magnitude that each of several terms may have. Their sum is at most 2^30.
func Shift(width, terms int) int {
	spare := bits.Len(uint(terms - 1))
	if width < 32 {
		spare = max(spare, tensor.RoundingBits)
	}
	return 30 - spare
}

// Unit returns what 1 stands for in a sum of terms whose Range is at most top, which is above 0.
// For 32 bits it is a power of two.
func Unit(top float64, width, terms int) float64 {
	if width == 32 {
		_, e := math.Frexp(top)
		top = math.Ldexp(1, e)
	}
	return math.Ldexp(top, -Shift(width, terms))
}

// Range returns the magnitude that the largest integer stands for if x is one of several terms of a sum.
// That is the maximum of x, or more if its typical block would then be wider than the width.
func Range(eng *tensor.Engine, x []float32, width, terms int) float32 {
	top := eng.MaxAbs(x)
	if width == 32 {
		return top
	}
	// The bits of a float are about its logarithm, so their mean is the geometric mean of the blocks' maxima.
	var s sample
	maxima := s.take(len(x), func(from, to int) int { return int(math.Float32bits(eng.MaxAbs(x[from:to]))) })
	typical := meanAbove(maxima, 0)
	for range 3 { // blocks below half a unit take no fewer bits for being smaller still
		typical = meanAbove(maxima, max(int(typical)-(width-1)<<23, 0))
	}
	return max(top, float32(math.Ldexp(float64(math.Float32frombits(uint32(typical))), Shift(width, terms)-(width-2))))
}

// Excess returns by how many bits the typical block of a sum over some lanes is wider than it should be.
func Excess(sum []int32, width, lanes int) float64 {
	var s sample
	return meanAbove(s.take(len(sum), func(from, to int) int { return bitpack.Width(sum[from:to]) }), 0) - sumWidth(width, lanes)
}

// sumWidth returns the width of the typical block of a sum before it is rounded.
func sumWidth(width, lanes int) float64 {
	return float64(width) - 0.5 + float64(detmath.Log(float64(lanes))*(0.5/math.Ln2))
}

// sample has room for as many blocks as their mean needs.
type sample [512]int32

// take measures evenly spaced blocks of n elements.
func (s *sample) take(n int, measure func(from, to int) int) []int32 {
	taken, stride := s[:0], (n/bitpack.Block/len(s)+1)|1 // odd, because rows often have a power of two of blocks
	for from := 0; from < n; from += stride * bitpack.Block {
		taken = append(taken, int32(measure(from, min(from+bitpack.Block, n))))
	}
	return taken
}

// meanAbove returns the mean of the values above a floor, or 0 if there are none.
func meanAbove(values []int32, floor int) float64 {
	sum, count := 0, 0
	for _, v := range values {
		if int(v) > floor {
			sum, count = sum+int(v), count+1
		}
	}
	return float64(sum) / float64(max(count, 1))
}

// Rounder rounds sums on the threads of an engine.
type Rounder struct {
	sum   []int32
	width int
}

const (
	// roundWork is the number of multiply-adds that take as long as the check of an element.
	roundWork = 32
	// roundPiece is the number of elements in a task: whole blocks, and few enough that a small network has tasks for all threads.
	roundPiece = 1 << 13
)

// Round rounds the blocks of a sum over all lanes to a width. It changes nothing if the ring has done so.
func (r *Rounder) Round(eng *tensor.Engine, sum []int32, width int) {
	if r.sum, r.width = sum, width; width < 32 {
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
		if nonzero++; -threshold < v && v < threshold {
			small++
		}
	}
	return float64(small) / float64(max(nonzero, 1))
}
