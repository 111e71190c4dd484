package encoder

import (
	"errors"
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// maxVector limits the length of a vector, because the manifest stores the scaling of every element.
const maxVector = 1 << 14

// parseVector parses a field as a list of numbers, reusing the memory of dst. Unless length is 0, the list must have
// exactly that many numbers.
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

// Vector encodes a list of numbers. Each number is scaled with the matching entry of Elements, which comes from
// shard.Column.Channels. A missing vector is encoded as zeros.
type Vector struct {
	Elements []shard.Column
	Middle   float64 // the midpoint of the range of all elements in the training set
	numbers  []float64
}

// Encode implements Encoder.
func (e *Vector) Encode(dst []byte, v Value) (out []byte, r Result) {
	out = appendZeros(dst, len(e.Elements))
	if v.Missing {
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
			r.Err = errors.New("has a number that is too far outside the range of the training data to be normalized")
		}
	}
	return out, r
}

// VectorFitter fits a column of vectors. It finds their length, and fits a separate scaling for each element as if it
// were a numeric column.
type VectorFitter struct {
	each     NumberFitter
	elements []NumberFitter
	numbers  []float64
}

// NewVectorFitter returns a fitter with the given NumberFitter settings. Quantile normalization is replaced by
// standardization, because the quantiles of every element would make the manifest too large.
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

// Fit implements Fitter. It records one range of values for all elements together. With a separate range for each of
// hundreds of elements, some element of a new vector would often be out of range by chance.
func (f *VectorFitter) Fit(c *shard.Column, fit *shard.Fit) {
	for i := range f.elements {
		var e shard.Column
		f.elements[i].Fit(&e, fit)
		if i == 0 {
			c.Low, c.High = e.Low, e.High
		}
		c.Low, c.High = min(c.Low, e.Low), max(c.High, e.High)
		c.Channels = append(c.Channels, shard.Column{Shift: e.Shift, Scale: e.Scale, Clip: e.Clip, Fill: e.Fill})
	}
}
