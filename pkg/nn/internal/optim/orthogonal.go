package optim

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Matrix is the shape of a matrix X that is orthogonalized: five Newton-Schulz iterations move its singular values
// to about 1, and keep its singular vectors. For a wide X of norm 1 (a tall one is the mirror image), an iteration is
//
//	R = X·Xᵀ        Z = a + b·R + c·R²        X = Z·X
//
// R is much smaller than an oblong X, so several iterations run on R alone, and X is multiplied once by the product
// of their Z:
//
//	R = Z·R·Z       Q = Z·Q
//
// That halves the work for a 3 x 3 convolution. But each such iteration multiplies the negative eigenvalues that
// rounding gives R by 12, so R is computed from X again after the second. All products but the last of such a run are
// symmetric, and little more than one triangle of them is computed.
type Matrix struct{ Rows, Columns int }

// The coefficients of an iteration, and the smallest norm that X is divided by, as in torch.optim.Muon.
const (
	coefficientA, coefficientB, coefficientC = 3.4445, -4.7750, 2.0315
	minNorm                                  = 1e-7
)

// Size returns the number of elements.
func (m Matrix) Size() int { return m.Rows * m.Columns }

// Gain returns the factor that gives the orthogonalized matrix a root mean square of about 0.2.
func (m Matrix) Gain() float64 { return 0.2 * math.Sqrt(float64(max(m.Rows, m.Columns))) }

// side returns the number of rows and of columns of R.
func (m Matrix) side() int { return min(m.Rows, m.Columns) }

// runs returns the number of iterations after each computation of R from X. Unused elements are 0.
func (m Matrix) runs() [5]int {
	if 2*max(m.Rows, m.Columns) > 3*m.side() {
		return [5]int{2, 3}
	}
	return [5]int{1, 1, 1, 1, 1}
}

// stripe returns the number of rows of a symmetric product that are computed at once, up to the diagonal.
func (m Matrix) stripe() int {
	stripes := min(max(m.side()/64, 1), 6)
	return (m.side() + 32*stripes - 1) / (32 * stripes) * 32
}

// MultiplyAdds returns the work of Orthogonalize.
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

// Orthogonalize replaces x (Rows, Columns) by the result of the iterations. It overwrites room.
func (m Matrix) Orthogonalize(eng *tensor.Engine, x, scratch []float32, room *Symmetric) {
	n := m.side()
	take := func(size int) (part []float32) {
		part, scratch = scratch[:size], scratch[size:]
		return part
	}
	from, to := x, take(m.Size())
	it := iteration{eng: eng, n: n, r: take(n * n), z: take(n * n), q: take(n * n), spare: take(n * n), product: room}
	room.divide(n, m.stripe(), eng.Threads())
	defer func() { *room = Symmetric{} }() // so that the scratch memory can be freed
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

// iteration holds the symmetric matrices (n, n) of Orthogonalize.
type iteration struct {
	eng            *tensor.Engine
	n              int
	r, z, q, spare []float32
	product        *Symmetric
}

// run makes some iterations on R, and returns Q.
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

// symmetric computes c (n, n), a product that is known to be symmetric. g has its depth, and the layout of a and b.
func (it *iteration) symmetric(c, a, b []float32, g tensor.Gemm) {
	s := it.product
	s.c, s.a, s.b, s.g = c, a, b, g
	it.eng.Parallel(s, s.tiles, it.n*it.n/2*g.K)
}
