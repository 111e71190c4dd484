package tensor

// Gemm describes a matrix product C = A·B with C (M, N), A (M, K), B (K, N).
type Gemm struct {
	M, N, K int
	// TransA means that A is stored as (K, M), TransB that B is stored as (N, K).
	TransA, TransB bool
	// Accumulate adds the product to C instead of overwriting C. Each sum then starts from its element of C instead of
	// +0. In a narrow product (see Engine.Gemm), C is added at the end.
	Accumulate bool
	// Bias is nil or has N elements. Bias[j] is added to column j of C after the product is complete.
	Bias []float32
	// Act is the activation, which is applied last.
	Act Act
	// Lda, Ldb and Ldc are the leading dimensions: the distances between stored rows, in elements. 0 means that the
	// rows are contiguous.
	Lda, Ldb, Ldc int
	// Outliers optionally lists the channels that GemmInt8, GemmInt8Mixed and GemmMixed compute in float32 instead of
	// quantizing them.
	Outliers *Outliers
	// LowRank optionally describes an update that GemmInt8 and GemmInt8Mixed add to C, after the activation. Other
	// products ignore it, so call AddLowRank after them.
	LowRank *LowRank
}

// These constants decide when a product with a transposed B is narrow. With at most narrowColumns columns, a row of C
// does not fill a SIMD vector, so each element is vectorized along k instead, with 16 strided partial sums. That
// requires k to be at least narrowDepth times the number of columns. Otherwise reducing the partial sums takes more
// time than it saves.
const (
	narrowColumns = 15
	narrowDepth   = 8
)

// narrow reports whether each element of C is computed with 16 strided partial sums instead of one sequential sum. The
// choice affects rounding, so it must not depend on any size that changes with the batch.
func (g *Gemm) narrow() bool {
	return g.TransB && !g.TransA && g.N <= narrowColumns && g.K >= narrowDepth*g.N
}

// Gemm computes the matrix product that g describes and stores it in c, which must not overlap a or b.
//
// Each element is normally accumulated with fused multiply-adds in ascending order of k. The exception is a narrow
// product, in which only B is stored transposed, N is less than 16, and K is at least 8*N. There each element is
// accumulated in 16 strided partial sums that are reduced by halving, and with Accumulate, C is added at the end.
func (e *Engine) Gemm(c, a, b []float32, g Gemm) {
	g.complete()
	sizeC, sizeA, sizeB := g.check("Gemm", len(c), len(a), len(b))
	apart("Gemm", c[:sizeC], a[:sizeA], b[:sizeB], g.Bias)
	e.product.set(c, a, b, &g)
	e.multiply(&e.product)
}

// set initializes the product p from the operands and the description g. p must be the zero value, and g.complete must
// already have been called. The fields are assigned one by one, because copying the whole struct takes as long as
// computing a small product.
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

// multiply computes p on as many threads as its size justifies, and then resets p to zero.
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

// complete replaces each leading dimension that is 0 by the length of a stored row. It also replaces the leading
// dimension of an empty matrix. An empty matrix fits into any slice, so check would accept a huge leading dimension,
// and the offsets of the rows would then overflow.
func (g *Gemm) complete() {
	pick := func(ld *int, trans bool, rows, cols int) {
		empty := rows == 0 || cols == 0
		if trans {
			cols = rows
		}
		if *ld == 0 || empty && *ld > 0 {
			*ld = cols
		}
	}
	pick(&g.Lda, g.TransA, g.M, g.K)
	pick(&g.Ldb, g.TransB, g.K, g.N)
	pick(&g.Ldc, false, g.M, g.N)
}

// check panics unless g is valid and the slice lengths haveC, haveA and haveB are sufficient. It returns the number of
// elements that each matrix spans.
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
