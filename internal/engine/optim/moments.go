package optim

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Moments gives the indices of the optimizer slots (state arrays) that hold the first and the second moment of the
// gradient. An index is -1 if the optimizer has no such slot.
//
// An adaptive optimizer divides by the square root of the second moment. If the two moments were rounded independently,
// a nonzero first moment could end up with a second moment of 0, and the next update would be unbounded. The state is
// therefore averaged and quantized in a normalized form, in which no rounding error can have that effect:
//
//	root  = sqrt(second)      centred: sqrt(second - first²)
//	ratio = first/root        clipped to ±maxRatio
type Moments struct {
	First, Second int
	Centred       bool
}

// maxRatio bounds the ratio of the first moment to the square root of the second moment. With its default betas, Adam
// reaches at most 7.3.
const maxRatio = 8

// Normalize converts optimizer state to its normalized form, in place. It replaces each second moment with its square
// root, and each first moment with its ratio to that root. See [Moments].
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

// Denormalize restores the optimizer's first and second moments from their normalized form, in place. It is the inverse
// of Normalize.
func (m Moments) Denormalize(slots [][]float32) {
	if m.Second < 0 {
		return
	}
	for i, root := range slots[m.Second] {
		second := float32(root * root)
		if m.First >= 0 {
			first := float32(slots[m.First][i] * root)
			slots[m.First][i] = first
			if m.Centred {
				second += float32(first * first)
			}
		}
		slots[m.Second][i] = second
	}
}

// Factors describes a rank-1 approximation of a matrix of roots (square roots of second moments), as in Adafactor. The
// factors are the root mean square of every row, followed by the root mean square of every column:
//
//	root[i,j] = row[i] * column[j] / root mean square of all
//
// If Columns is 0, the matrix is not factored, and its Rows elements are stored unchanged.
type Factors struct{ Rows, Columns int }

// NewFactors returns the layout in which a tensor's second moments are stored as row and column factors, given the
// tensor's number of rows and its total size. If factoring would not save space, the tensor is stored unfactored.
func NewFactors(rows, size int) Factors {
	if rows+size/rows < size {
		return Factors{rows, size / rows}
	}
	return Factors{Rows: size}
}

// Size returns the total number of row and column factors.
func (f Factors) Size() int { return f.Rows + f.Columns }

// Reduce computes the row and column factors that approximate roots, a matrix of square roots of second moments.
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

// Expand reconstructs a matrix of square roots of second moments, as the rank-1 approximation that its row and column
// factors describe. It stores the matrix in its first argument.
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

// OfSquares is like [Factors.Reduce], but its input holds the second moments themselves instead of their square roots.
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

// Squares reconstructs the approximate second moments from their row and column factors. The scratch buffer must be as
// long as the slice of factors.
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
