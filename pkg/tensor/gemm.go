package tensor

// Gemm describes a matrix product C = A·B with C (M, N), A (M, K), B (K, N).
type Gemm struct {
	M, N, K int
	// TransA means that A is stored as (K, M), TransB that B is stored as (N, K).
	TransA, TransB bool
	// Accumulate starts every chain from C instead of +0, or adds C to strided ones.
	Accumulate bool
	// Bias, if not nil, has N elements; column j gets Bias[j] after its chain.
	Bias []float32
	// Act is applied last.
	Act Act
	// Lda, Ldb, Ldc are the distances of stored rows; 0 is the length of a row.
	Lda, Ldb, Ldc int
	// Outliers, if not nil, names channels that GemmInt8, GemmInt8Mixed and GemmMixed do not quantize.
	Outliers *Outliers
}

// narrowColumns is the largest number of columns of C for which elements are strided sums
// of the rows of A and of a transposed B. So few columns do not fill a vector. k must be at
// least narrowDepth per column, otherwise joining the sums takes longer than it saves.
const (
	narrowColumns = 15
	narrowDepth   = 8
)

// narrow returns whether the elements of the product are strided sums. It must depend only
// on numbers that do not change with the batch.
func (g *Gemm) narrow() bool {
	return g.TransB && !g.TransA && g.N <= narrowColumns && g.K >= narrowDepth*g.N
}

// Gemm computes c. Element (i, j) is one chain of fused multiply-adds over k, ascending.
// But if only B is stored transposed, N is below 16, and K is at least 8*N, it is 16
// strided chains, joined by halves, to which C is added. c must not overlap a or b.
func (e *Engine) Gemm(c, a, b []float32, g Gemm) {
	g.complete()
	sizeC, sizeA, sizeB := g.check("Gemm", len(c), len(a), len(b))
	apart("Gemm", c[:sizeC], a[:sizeA], b[:sizeB], g.Bias)
	e.product.set(c, a, b, &g)
	e.multiply(&e.product)
}

// set fills in p, a zero product, from a complete g. It sets field by field, because
// copying a whole product takes as long as computing a small one.
func (p *product) set(c, a, b []float32, g *Gemm) {
	p.m, p.n, p.k = g.M, g.N, g.K
	p.a, p.b, p.c = a, b, c
	p.aRow, p.aCol, p.bRow, p.bCol, p.cRow = g.Lda, 1, g.Ldb, 1, g.Ldc
	p.load, p.colBias, p.act, p.narrow = g.Accumulate, g.Bias, g.Act, g.narrow()
	if g.TransA {
		p.aRow, p.aCol = 1, g.Lda
	}
	if g.TransB {
		p.bRow, p.bCol = 1, g.Ldb
	}
	if p.act == ActReLU {
		p.act, p.relu = ActNone, true
	}
}

// multiply runs a product on as many threads as pay off, and resets p to zero.
func (e *Engine) multiply(p *product) {
	if p.m > 0 && p.n > 0 {
		if p.betterSwapped(e.k) {
			e.spare = grow(e.spare, p.m*p.n)
			*p = p.swap(e.spare)
		}
		e.pool.run(p, p.parts(e.k, e.threads))
	}
	*p = product{}
}

// complete replaces distances of 0 by the length of a row.
func (g *Gemm) complete() {
	pick := func(ld *int, trans bool, rows, cols int) {
		if trans {
			cols = rows
		}
		if *ld == 0 {
			*ld = cols
		}
	}
	pick(&g.Lda, g.TransA, g.M, g.K)
	pick(&g.Ldb, g.TransB, g.K, g.N)
	pick(&g.Ldc, false, g.M, g.N)
}

// check panics unless all slices are as long as the shape says, and returns these lengths.
func (g *Gemm) check(op string, haveC, haveA, haveB int) (c, a, b int) {
	volume(op, g.M, g.N, g.K)
	need(op, "row distance", min(g.Lda, g.Ldb, g.Ldc), 0)
	g.Act.check(op)
	extent := func(trans bool, ld, rows, cols int) int {
		if trans {
			rows, cols = cols, rows
		}
		if rows == 0 || cols == 0 {
			return 0
		}
		need(op, "row distance", ld, cols)
		return volume(op, rows-1, ld) + cols
	}
	c, a, b = extent(false, g.Ldc, g.M, g.N), extent(g.TransA, g.Lda, g.M, g.K), extent(g.TransB, g.Ldb, g.K, g.N)
	need(op, "c", haveC, c)
	need(op, "a", haveA, a)
	need(op, "b", haveB, b)
	if g.Bias != nil {
		need(op, "bias", len(g.Bias), g.N)
	}
	return c, a, b
}
