package optim

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Moments locates the running moments of the gradient among the slots of an adaptive rule. An
// index is -1 if the rule has no such slot.
//
// Such a rule divides by the root of the second moment. If both moments are rounded independently,
// a first moment can meet a second moment of 0, and the next update is unbounded. So state is
// averaged and quantized in its normalized form, in which no error can do that:
//
//	root  = sqrt(second)      centred: sqrt(second - first²)
//	ratio = first/root        clipped to ±maxRatio
type Moments struct {
	First, Second int
	Centred       bool
}

// maxRatio is above the largest ratio that Adam reaches with its default betas, 7.3.
const maxRatio = 8

// Normalize replaces the second moments by roots, and the first by ratios.
func (m Moments) Normalize(slots [][]float32) {
	if m.Second < 0 {
		return
	}
	roots := slots[m.Second]
	for i, v := range roots {
		if m.Centred {
			first := slots[m.First][i]
			v = max(v-float32(first*first), 0)
		}
		roots[i] = float32(math.Sqrt(float64(v)))
	}
	if m.First < 0 {
		return
	}
	ratios := slots[m.First]
	for i, root := range roots {
		if root == 0 {
			ratios[i] = 0
		} else {
			ratios[i] = max(min(ratios[i]/root, maxRatio), -maxRatio)
		}
	}
}

// Denormalize is the inverse of Normalize.
func (m Moments) Denormalize(slots [][]float32) {
	if m.Second < 0 {
		return
	}
	for i, root := range slots[m.Second] {
		second := float32(root * root)
		if m.First >= 0 {
			first := float32(slots[m.First][i] * root)
			if slots[m.First][i] = first; m.Centred {
				second += float32(first * first)
			}
		}
		slots[m.Second][i] = second
	}
}

// Factors is the rank-1 approximation of a matrix of roots, as in Adafactor. It consists of the
// root mean square of every row, then of every column:
//
//	root[i,j] = row[i] * column[j] / root mean square of all
//
// Without Columns it holds Rows roots as they are.
type Factors struct{ Rows, Columns int }

// NewFactors returns the factors of a tensor with the given number of rows and elements, or the
// tensor itself if that is not larger.
func NewFactors(rows, size int) Factors {
	if rows+size/rows < size {
		return Factors{rows, size / rows}
	}
	return Factors{Rows: size}
}

// Size returns the number of elements in the factors.
func (f Factors) Size() int { return f.Rows + f.Columns }

// Reduce computes the factors of roots.
func (f Factors) Reduce(factors, roots []float32) {
	if f.Columns == 0 {
		copy(factors, roots)
		return
	}
	columns := make([]float64, f.Columns)
	for i := range f.Rows {
		row := 0.0
		for j, x := range roots[i*f.Columns:][:f.Columns] {
			square := float64(float64(x) * float64(x))
			row += square
			columns[j] += square
		}
		factors[i] = float32(math.Sqrt(row / float64(f.Columns)))
	}
	for j, sum := range columns {
		factors[f.Rows+j] = float32(math.Sqrt(sum / float64(f.Rows)))
	}
}

// Expand computes roots from their factors.
func (f Factors) Expand(roots, factors []float32) {
	if f.Columns == 0 {
		copy(roots, factors)
		return
	}
	sum := 0.0
	for _, x := range factors[:f.Rows] {
		sum += float64(float64(x) * float64(x))
	}
	if sum == 0 {
		clear(roots)
		return
	}
	all := math.Sqrt(sum / float64(f.Rows))
	for i, row := range factors[:f.Rows] {
		scale := float64(row) / all
		for j, column := range factors[f.Rows:f.Size()] {
			roots[i*f.Columns+j] = float32(scale * float64(column))
		}
	}
}

// OfSquares computes the factors from second moments, the squares of the roots.
func (f Factors) OfSquares(eng *tensor.Engine, factors, squares []float32) {
	rows, columns := factors[:f.Rows], factors[f.Rows:f.Size()]
	if f.Columns == 0 {
		copy(rows, squares)
	} else {
		clear(columns)
		eng.RowSums(rows, squares, f.Rows, f.Columns)
		for i := range f.Rows {
			eng.Add(columns, columns, squares[i*f.Columns:][:f.Columns])
		}
		eng.Scale(rows, 1/float32(f.Columns))
		eng.Scale(columns, 1/float32(f.Rows))
	}
	for i, x := range factors[:f.Size()] {
		factors[i] = float32(math.Sqrt(float64(x)))
	}
}

// Squares computes second moments from their factors. scratch is as long as those.
func (f Factors) Squares(eng *tensor.Engine, squares, factors, scratch []float32) {
	eng.Mul(scratch, factors, factors)
	if f.Columns == 0 {
		copy(squares, scratch)
		return
	}
	rows := scratch[:f.Rows]
	if mean := eng.Sum(rows) / float64(f.Rows); mean > 0 {
		for i, x := range rows {
			rows[i] = float32(float64(x) / mean)
		}
	}
	eng.Gemm(squares, rows, scratch[f.Rows:], tensor.Gemm{M: f.Rows, N: f.Columns, K: 1})
}
