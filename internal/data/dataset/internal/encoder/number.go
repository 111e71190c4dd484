package encoder

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/numerics/quantile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

const (
	// robustClip is the magnitude at which numbers are softly clipped under the normalization "robust", as in RealMLP
	// (Holzmüller et al., 2024).
	robustClip = 3
	// quantileSteps is the number of linear pieces of a quantile transform.
	quantileSteps = 128
)

// Number encodes v as (v - Shift) / Scale. Unless Clip is 0, the result is softly clipped to the range from -Clip to
// Clip.
type Number struct{ Shift, Scale, Clip float64 }

// NewNumber returns the encoder of a numeric column without quantiles.
func NewNumber(c shard.Column) Number { return Number{c.Shift, c.Scale, c.Clip} }

// Encode implements Encoder.
func (n Number) Encode(dst []byte, v Value) ([]byte, Result) {
	out := appendZeros(dst, 1)
	return out, Result{Invalid: !n.Put(out[len(dst):], v.Number)}
}

// Put writes the encoding of v to the first 4 bytes of dst. If the result is not a finite float32, it writes 0 and
// returns false.
func (n Number) Put(dst []byte, v float64) (valid bool) {
	x := float32(n.scale(v))
	valid = x-x == 0
	if !valid {
		x = 0
	}
	binary.LittleEndian.PutUint32(dst, math.Float32bits(x))
	return valid
}

func (n Number) scale(v float64) float64 {
	x := (v - n.Shift) / n.Scale
	if n.Clip == 0 {
		return x
	}
	r := min(max(x/n.Clip, -1e100), 1e100) // Limit r so that its square cannot overflow.
	return n.Clip * r / math.Sqrt(1+float64(r*r))
}

// Decode converts x back to the units of the data. It ignores Clip, because targets are not clipped. The zero Number
// returns x unchanged.
func (n Number) Decode(x float32) float64 {
	if n.Scale == 0 {
		return float64(x)
	}
	return float64(float64(x)*n.Scale) + n.Shift
}

// Quantile encodes a number by its rank in the training set, so that the feature is uniformly distributed with mean 0
// and variance 1. If several quantiles are equal, that value gets their mean rank, which keeps the mapping continuous.
type Quantile struct{ knots, ranks []float64 }

// NewQuantile returns the encoder for the given quantiles. There must be at least two, in ascending order and at evenly
// spaced ranks.
func NewQuantile(quantiles []float64) Quantile {
	knots, ranks := quantile.Knots(quantiles)
	return Quantile{knots, ranks}
}

// Rank returns the rank of v, from 0 to 1. It is constant beyond the training range.
func (q Quantile) Rank(v float64) float64 {
	below, _ := slices.BinarySearch(q.knots, v)
	return q.rank(v, below)
}

// rank interpolates the rank of v between the two neighboring quantiles, given that i of the quantiles in q.knots are
// less than v.
func (q *Quantile) rank(v float64, i int) float64 {
	if i == 0 || i == len(q.knots) || q.knots[i] == v {
		return q.ranks[min(i, len(q.ranks)-1)]
	}
	t := (v - q.knots[i-1]) / (q.knots[i] - q.knots[i-1])
	return q.ranks[i-1] + float64(t*(q.ranks[i]-q.ranks[i-1]))
}

// feature turns a rank into a feature of mean 0 and variance 1.
func feature(rank float64) float32 { return float32((rank - 0.5) * math.Sqrt(12)) }

// QuantileBatch is the number of values that Quantile.EncodeBatch takes.
const QuantileBatch = 64

// EncodeBatch encodes a batch of numbers, several times as fast as Encode would. It runs all of their binary searches
// in step, without data-dependent branches. The result for a NaN is unspecified.
func (q *Quantile) EncodeBatch(features *[QuantileBatch]float32, values *[QuantileBatch]float64) {
	var below [QuantileBatch]int
	for n := len(q.knots); n > 0; n /= 2 {
		middle, upper := q.knots[n/2:], n-n/2
		for i, v := range values {
			var step int
			if middle[below[i]] < v {
				step = 1
			}
			below[i] += -step & upper
		}
	}
	for i, v := range values {
		features[i] = feature(q.rank(v, below[i]))
	}
}

// Encode implements Encoder.
func (q Quantile) Encode(dst []byte, v Value) ([]byte, Result) {
	return appendFloat(dst, feature(q.Rank(v.Number))), Result{}
}

// NumberFitter finds the range and the scaling of a numeric column.
type NumberFitter struct {
	// Normalize is standard, minmax, robust, quantile, quantile_tails or none. Impute is mean, median or zero. With any
	// other Impute, no value may be missing.
	Normalize, Impute string

	n         int64
	mean, m2  float64 // Welford's algorithm; m2 is the sum of squared differences from the mean
	low, high float64
	quantiles stats.Quantiles
}

// Add implements Fitter.
func (f *NumberFitter) Add(value Value) error {
	f.AddAll([]float64{value.Number})
	return nil
}

// AddAll adds several training values, in order.
func (f *NumberFitter) AddAll(values []float64) {
	if f.n == 0 && len(values) > 0 {
		f.low, f.high = values[0], values[0]
	}
	n, mean, m2, low, high := f.n, f.mean, f.m2, f.low, f.high
	for _, v := range values {
		n++
		low, high = min(low, v), max(high, v)
		d := v - mean
		mean += d / float64(n)
		m2 += float64(d * (v - mean))
	}
	f.n, f.mean, f.m2, f.low, f.high = n, mean, m2, low, high
	if f.Normalize == "robust" || f.Normalize == "quantile" || f.Normalize == QuantileTails || f.Impute == "median" {
		f.quantiles.Add(values...)
	}
}

// Fit implements Fitter.
func (f *NumberFitter) Fit(c *shard.Column, _ *shard.Fit) {
	c.Low, c.High, c.Scale = f.low, f.high, 1
	cuts := f.quantiles.Cut(quantileSteps)
	quartile := func(i int) float64 { return cuts[i*quantileSteps/4] }
	median := quartile(2)
	switch f.Normalize {
	case "standard":
		c.Shift, c.Scale = f.mean, math.Sqrt(f.m2/float64(max(f.n, 1)))
	case "minmax":
		c.Shift, c.Scale = f.low, f.high-f.low
	case "robust":
		c.Shift, c.Scale, c.Clip = median, quartile(3)-quartile(1), robustClip
		// If the interquartile range is 0, as in a column that mostly has one value, scale by half of the whole range.
		if c.Scale == 0 {
			c.Scale = (f.high - f.low) / 2
		}
	case "quantile", QuantileTails:
		c.Quantiles = cuts
		// The quantile sketch is approximate and may have lost the extremes, so set them exactly.
		c.Quantiles[0], c.Quantiles[quantileSteps] = f.low, f.high
		c.Tails = f.Normalize == QuantileTails
		if c.Tails {
			c.Shift, c.Scale = median, trimmedDeviation(cuts)
		}
	}
	if c.Scale <= 1e-12*math.Abs(c.Shift) || c.Scale == 0 { // The column is constant, so avoid dividing by zero.
		c.Scale = 1
	}
	switch fill := f.mean; f.Impute {
	case "mean":
		c.Fill = &fill
	case "median":
		c.Fill = &median
	case "zero":
		c.Fill = new(float64)
	}
}
