package encoder

import (
	"errors"
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// maxVector bounds the length of a vector, whose scales travel in the manifest.
const maxVector = 1 << 14

// parseVector returns the numbers of a field in dst. Unless length is 0, they must be that many.
func parseVector(dst []float64, field string, length int) ([]float64, error) {
	numbers, ok := cell.AppendVector(dst[:0], field)
	switch n := len(numbers); {
	case !ok:
		return numbers, errors.New("is not a list of numbers")
	case length != 0 && n != length:
		return numbers, fmt.Errorf("has the length %d, but the vectors of the training set have %d", n, length)
	case n > maxVector:
		return numbers, fmt.Errorf("has more than %d numbers", maxVector)
	}
	return numbers, nil
}

var errNull = errors.New("has a missing number")

// Vector encodes a list of numbers, each as its element of shard.Column.Channels says. A missing vector is zeros.
type Vector struct {
	Elements []shard.Column
	Middle   float64 // of the range of all elements in the training set
	numbers  []float64
}

// Encode implements Encoder.
func (e *Vector) Encode(dst []byte, v Value) (out []byte, r Result) {
	if out = appendZeros(dst, len(e.Elements)); v.Missing {
		return out, r
	}
	e.numbers, r.Err = parseVector(e.numbers, v.Text, len(e.Elements))
	r.Extreme = e.Middle
	for i := 0; r.Err == nil && i < len(e.Elements); i++ {
		c, x := &e.Elements[i], e.numbers[i]
		if math.Abs(x-e.Middle) > math.Abs(r.Extreme-e.Middle) {
			r.Extreme = x
		}
		if math.IsNaN(x) && c.Fill != nil {
			x = *c.Fill
		}
		if math.IsNaN(x) {
			r.Err = errNull
		} else if !(Number{c.Shift, c.Scale, c.Clip}).Put(out[len(dst)+4*i:], x) {
			r.Err = errors.New("is too far from the training set's values")
		}
	}
	return out, r
}

// VectorFitter finds the length of vectors, and scales each element like a column of numbers.
type VectorFitter struct {
	each     NumberFitter
	elements []NumberFitter
	numbers  []float64
}

// NewVectorFitter returns a fitter with the settings of a NumberFitter. It standardizes instead of ranking, as
// the quantiles of a long vector would fill the manifest.
func NewVectorFitter(normalize, impute string) *VectorFitter {
	if normalize == "quantile" || normalize == QuantileTails {
		normalize = "standard"
	}
	return &VectorFitter{each: NumberFitter{Normalize: normalize, Impute: impute}}
}

// Add implements Fitter.
func (f *VectorFitter) Add(v Value) (err error) {
	if f.numbers, err = parseVector(f.numbers, v.Text, len(f.elements)); err != nil {
		return err
	}
	for i, x := range f.numbers {
		if i == len(f.elements) {
			f.elements = append(f.elements, f.each)
		}
		if !math.IsNaN(x) {
			f.elements[i].AddAll(f.numbers[i : i+1])
		}
	}
	return nil
}

// Fit implements Fitter. All elements share one range: among hundreds, some would often leave a range of their own.
func (f *VectorFitter) Fit(c *shard.Column, fit *shard.Fit) {
	for i := range f.elements {
		var e shard.Column
		if f.elements[i].Fit(&e, fit); i == 0 {
			c.Low, c.High = e.Low, e.High
		}
		c.Low, c.High = min(c.Low, e.Low), max(c.High, e.High)
		c.Channels = append(c.Channels, shard.Column{Shift: e.Shift, Scale: e.Scale, Clip: e.Clip, Fill: e.Fill})
	}
}
