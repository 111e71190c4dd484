package encoder

import (
	"encoding/binary"
	"math"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Number encodes v as (v - Shift) / Scale.
type Number struct{ Shift, Scale float64 }

// NewNumber returns the encoder of a numeric column.
func NewNumber(c shard.Column) Number { return Number{c.Shift, c.Scale} }

// Encode implements Encoder.
func (n Number) Encode(dst []byte, v Value) ([]byte, Result) {
	x := float32((v.Number - n.Shift) / n.Scale)
	if x-x != 0 {
		return appendZeros(dst, 1), Result{Invalid: true}
	}
	return binary.LittleEndian.AppendUint32(dst, math.Float32bits(x)), Result{}
}

// Decode returns x in the units of the data. The zero Number changes nothing.
func (n Number) Decode(x float32) float64 {
	if n.Scale == 0 {
		return float64(x)
	}
	return float64(float64(x)*n.Scale) + n.Shift
}

// NumberFitter finds the range and the scaling of a numeric column.
type NumberFitter struct {
	// Normalize is standard, minmax or none. Impute is mean or zero; otherwise no value may be missing.
	Normalize, Impute string

	n         int64
	mean, m2  float64 // Welford: m2 is the sum of squared differences from the mean
	low, high float64
}

// Add implements Fitter.
func (f *NumberFitter) Add(value Value) error {
	v := value.Number
	if f.n == 0 {
		f.low, f.high = v, v
	}
	f.n++
	f.low, f.high = min(f.low, v), max(f.high, v)
	d := v - f.mean
	f.mean += d / float64(f.n)
	f.m2 += float64(d * (v - f.mean))
	return nil
}

// Fit implements Fitter.
func (f *NumberFitter) Fit(c *shard.Column, _ *shard.Fit) {
	c.Low, c.High, c.Scale = f.low, f.high, 1
	switch f.Normalize {
	case "standard":
		c.Shift, c.Scale = f.mean, math.Sqrt(f.m2/float64(max(f.n, 1)))
	case "minmax":
		c.Shift, c.Scale = f.low, f.high-f.low
	}
	if c.Scale <= 1e-12*math.Abs(c.Shift) || c.Scale == 0 { // constant
		c.Scale = 1
	}
	switch fill := f.mean; f.Impute {
	case "mean":
		c.Fill = &fill
	case "zero":
		c.Fill = new(float64)
	}
}
