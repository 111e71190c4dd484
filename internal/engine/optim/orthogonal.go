package optim

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Matrix is the shape of a matrix X that Muon orthogonalizes. Five Newton-Schulz iterations move the singular values of
// X to about 1 and preserve its singular vectors. For a wide X of norm 1, one iteration is as follows. A tall X uses
// the transposed formulas.
//
//	R = X·Xᵀ        Z = a + b·R + c·R²        X = Z·X
//
// If X is far from square, R is much smaller than X. Several iterations then run on R alone, and accumulate the product
// Q of their Z matrices. X is multiplied by Q only once, at the end of the run:
//
//	R = Z·R·Z       Q = Z·Q
//
// This halves the work for a 3 x 3 convolution. However, rounding gives R small negative eigenvalues, and each such
// iteration multiplies them by 12. R is therefore recomputed from X after the second iteration.
//
// All products of a run except the last are symmetric, so little more than one triangle of each is computed.
type Matrix struct{ Rows, Columns int }

// These are the coefficients of the Newton-Schulz iteration, and the lower bound on the norm by which the input is
// divided. They match torch.optim.Muon.
const (
	coefficientA, coefficientB, coefficientC = 3.4445, -4.7750, 2.0315
	minNorm                                  = 1e-7
)

// Size returns the number of elements.
func (m Matrix) Size() int { return m.Rows * m.Columns }

// Gain returns the factor that gives the orthogonalized matrix a root mean square of about 0.2.
func (m Matrix) Gain() float64 { return 0.2 * math.Sqrt(float64(max(m.Rows, m.Columns))) }

// side returns the shorter dimension of the matrix, which is the side length of its square Gram matrix.
func (m Matrix) side() int { return min(m.Rows, m.Columns) }

// runs returns a schedule for the five Newton-Schulz iterations. A run is a series of iterations that work on the Gram
// matrix alone, which is recomputed from the input at the start of each run. Each entry of the result is the number of
// iterations in one run, and unused entries are 0.
func (m Matrix) runs() [5]int {
	if 2*max(m.Rows, m.Columns) > 3*m.side() {
		return [5]int{2, 3}
	}
	return [5]int{1, 1, 1, 1, 1}
}

// stripe returns the height of the horizontal stripes in which a symmetric product is computed. Each stripe is computed
// only up to the diagonal.
func (m Matrix) stripe() int {
	stripes := min(max(m.side()/64, 1), 6)
	return (m.side() + 32*stripes - 1) / (32 * stripes) * 32
}

// MultiplyAdds returns the number of multiply-adds that Orthogonalize performs.
func (m Matrix) MultiplyAdds() (work float64) {
	n, long := m.side(), max(m.Rows, m.Columns)
	triangle := min(n*(n+m.stripe())/2, n*n)
	for _, iterations := range m.runs() {
		if iterations > 0 {
			work += float64(float64(triangle)*float64(long+(4*iterations-3)*n)) + float64(float64(n*n)*float64(long))
		}
	}
	return work
}

// ScratchSize returns the number of floats that Orthogonalize needs.
func (m Matrix) ScratchSize() int { return m.Size() + 4*m.side()*m.side() }

// Orthogonalize applies the Newton-Schulz iterations in place to x, which has the shape (Rows, Columns). It overwrites
// its last two arguments, which serve as temporary memory.
func (m Matrix) Orthogonalize(eng *tensor.Engine, x, scratch []float32, product *Symmetric) {
	n := m.side()
	take := func(size int) (part []float32) {
		part, scratch = scratch[:size], scratch[size:]
		return part
	}
	from, to := x, take(m.Size())
	it := iteration{eng: eng, n: n, r: take(n * n), z: take(n * n), q: take(n * n), spare: take(n * n), product: product}
	product.divide(n, m.stripe(), eng.Threads())
	defer func() { *product = Symmetric{} }() // Drop the references to the scratch memory, so that it can be garbage collected.
	// The iteration requires singular values of at most 1, so divide by the Frobenius norm.
	eng.Scale(x, float32(1/max(math.Sqrt(eng.SumSquares(x)), minNorm)))
	for _, iterations := range m.runs() {
		switch g := (tensor.Gemm{M: m.Rows, N: m.Columns, K: n}); {
		case iterations == 0:
			continue
		case m.Rows <= m.Columns:
			it.symmetric(it.r, from, from, tensor.Gemm{K: m.Columns, TransB: true, Lda: m.Columns, Ldb: m.Columns})
			eng.Gemm(to, it.run(iterations), from, g)
		default:
			it.symmetric(it.r, from, from, tensor.Gemm{K: m.Rows, TransA: true, Lda: n, Ldb: n})
			eng.Gemm(to, from, it.run(iterations), g)
		}
		from, to = to, from
	}
	if &from[0] != &x[0] {
		eng.Copy(x, from)
	}
}

// iteration holds the temporary matrices of the Newton-Schulz iteration. All of them are symmetric, with the shape (n,
// n).
type iteration struct {
	eng            *tensor.Engine
	n              int
	r, z, q, spare []float32
	product        *Symmetric
}

// run performs the given number of Newton-Schulz iterations on the Gram matrix it.r. It returns the matrix by which the
// original matrix must be multiplied to apply those iterations.
func (it *iteration) run(iterations int) []float32 {
	square := tensor.Gemm{K: it.n, Lda: it.n, Ldb: it.n}
	for i := range iterations {
		it.symmetric(it.z, it.r, it.r, square)
		it.eng.Scale(it.z, coefficientC)
		it.eng.Axpy(it.z, coefficientB, it.r)
		for at := 0; at < len(it.z); at += it.n + 1 {
			it.z[at] += coefficientA
		}
		if i+1 < iterations {
			it.symmetric(it.spare, it.z, it.r, square)
			it.symmetric(it.r, it.spare, it.z, square)
		}
		if i == 0 {
			it.q, it.z = it.z, it.q
		} else {
			it.symmetric(it.spare, it.z, it.q, square)
			it.q, it.spare = it.spare, it.q
		}
	}
	return it.q
}

// symmetric computes c = a·b for a product that is known to be symmetric, with the shape (n, n). g gives the inner
// dimension K and the memory layout of a and b.
func (it *iteration) symmetric(c, a, b []float32, g tensor.Gemm) {
	s := it.product
	s.c, s.a, s.b, s.g = c, a, b, g
	it.eng.Parallel(s, s.tiles, it.n*it.n/2*g.K)
}
