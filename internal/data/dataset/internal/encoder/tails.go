package encoder

import (
	"cmp"
	"math"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// QuantileTails is the value of NumberFitter.Normalize that selects the Tails encoder.
const QuantileTails = "quantile_tails"

// Tails encodes a number as a weighted mean of its rank (weight 1) and its signed distance from the median (weight 3).
// The distance grows only logarithmically beyond two standard deviations. The rank spreads out the values of a skewed
// column, and the distance keeps an outlier apart from the largest ordinary value. The median is encoded as 0.
type Tails struct {
	quantile            Quantile
	median, rank, scale float64
}

// NewTails returns the encoder for a column whose field Tails is true.
func NewTails(c shard.Column) Tails {
	q := NewQuantile(c.Quantiles)
	return Tails{q, c.Shift, q.Rank(c.Shift), c.Scale}
}

// Encode implements Encoder.
func (t Tails) Encode(dst []byte, v Value) ([]byte, Result) {
	return appendFloat(dst, float32(t.feature(v.Number))), Result{}
}

func (t Tails) feature(v float64) float64 {
	z := min(math.Abs(v-t.median)/t.scale/2, 1e100) // Limit z so that its square cannot overflow.
	asinh := math.Copysign(detmath.Log(z+math.Sqrt(1+float64(z*z))), v-t.median)
	return float64((t.quantile.Rank(v)-t.rank)*(math.Sqrt(3)/2)) + float64(1.5*asinh)
}

// trimmedDeviation returns the root mean square distance of the quantiles from their median. It ignores the two lowest
// and the two highest quantiles, unless all of the others are equal.
func trimmedDeviation(quantiles []float64) float64 {
	deviation := func(values []float64) float64 {
		sum := 0.0
		for _, v := range values {
			d := v - values[len(values)/2]
			sum += float64(d * d)
		}
		return math.Sqrt(sum / float64(len(values)))
	}
	return cmp.Or(deviation(quantiles[2:len(quantiles)-2]), deviation(quantiles))
}

// Decode inverts the encoding of the numeric column c, and returns the value that is encoded as x. A nonlinear encoding
// is inverted by bisection, so the result then lies within the training range.
func Decode(c *shard.Column, x float32) float64 {
	if c.Clip == 0 && len(c.Quantiles) == 0 {
		return NewNumber(*c).Decode(x)
	}
	encode := NewNumber(*c).scale
	switch {
	case c.Tails:
		encode = NewTails(*c).feature
	case len(c.Quantiles) > 0:
		q := NewQuantile(c.Quantiles)
		encode = func(v float64) float64 { return float64(feature(q.Rank(v))) }
	}
	low, high := c.Low, c.High
	for range 64 {
		if middle := (low + high) / 2; encode(middle) < float64(x) {
			low = middle
		} else {
			high = middle
		}
	}
	return high
}
