// Package quant quantizes the vectors that lanes sum in an all-reduce.
//
// Each lane rounds its own vector to integer multiples of a unit that all ranks know, so the sum does
// not depend on which rank computes a lane. In 32 bits lanes round to nearest. In 16, 8 or 4 bits
// they use stochastic rounding, which is unbiased, and several sums share a word (Vector). A
// tensor has one unit (Unit), or one for each block of its rows (Rows).
package quant

import (
	"math"
	"math/bits"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Limit returns the largest magnitude that each of several terms may have, so that their sum fits
// a signed integer of the given width.
func Limit(width, terms int) int { return (1<<(width-1) - 1) / terms }

// Unit returns what 1 stands for in a sum of terms whose magnitude is at most top, which is above 0.
// For 32 bits it is a power of two.
func Unit(top float64, width, terms int) float64 {
	if width < 32 {
		return top / float64(Limit(width, terms))
	}
	_, e := math.Frexp(top)
	return math.Ldexp(1, e+bits.Len(uint(terms-1))-30)
}

// Range returns the magnitude at which x is clipped as one of several terms of a sum. That is its
// maximum, unless there are few levels: then the unit is at most the standard deviation of the
// elements that are not 0, if they are normally distributed.
func Range(eng *tensor.Engine, x []float32, width, terms int) float32 {
	top := eng.MaxAbs(x)
	if top == 0 || width == 32 {
		return top
	}
	sum, squares := 0.0, 0.0
	for _, v := range x {
		sum += math.Abs(float64(v))
		squares += float64(float64(v) * float64(v))
	}
	return min(top, float32(0.8*float64(Limit(width, terms))*squares/sum))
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
