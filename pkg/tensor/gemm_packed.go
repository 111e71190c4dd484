package tensor

// Packed holds the right operand of matrix products in the form that kernels read, made
// once for several products. Engines of one instruction set can share it. The zero Packed is
// ready for Pack.
type Packed struct {
	k, n  int
	panel int // columns of a panel
	b     []float32
}

// Pack copies b, stored as (g.K, g.N), or (g.N, g.K) if g.TransB, into p for GemmPacked.
// Call it again after b changes. It allocates only if p is too small.
func (e *Engine) Pack(p *Packed, b []float32, g Gemm) {
	g.complete()
	g.M, g.Lda = 0, max(g.K, 1)
	g.check("Pack", 0, 0, len(b))
	*p = Packed{k: g.K, n: g.N, panel: e.k.panel(), b: grow(p.b, g.K*e.paddedColumns(g.N))}
	j := &e.panelJob
	*j = panelJob{product{n: g.N, k: g.K, b: b, bRow: g.Ldb, bCol: 1}, p.b, threadsFor(g.N*g.K, e.k.eachPart, min(e.threads, pieceCount(g.N, p.panel)))}
	if g.TransB {
		j.view.bRow, j.view.bCol = 1, g.Ldb
	}
	e.pool.run(j, j.parts)
	*j = panelJob{}
}

// panelJob copies B into panels. Its parts are runs of them.
type panelJob struct {
	view  product
	dst   []float32
	parts int
}

func (j *panelJob) part(w *worker, i int) {
	panel, k := w.k.panel(), j.view.k
	cols := interval{0, j.view.n}.alignedPiece(i, j.parts, panel)
	if i == j.parts-1 {
		w.packPanels(&j.view, j.dst[cols.from*k:], 0, k, cols.from, cols.to)
		return
	}
	for at := cols.from; at < cols.to; at += panel { // kernels write behind a panel, where another part may be
		w.b = grow(w.b, k*panel)
		w.packPanels(&j.view, w.b, 0, k, at, at+panel)
		copy(j.dst[at*k:], w.b[:k*panel])
	}
}

// Serves reports whether p, which may be nil, is packed in the form that the engine reads.
func (p *Packed) Serves(e *Engine) bool { return p != nil && p.panel == e.k.panel() }

// paddedColumns rounds n up to whole panels.
func (e *Engine) paddedColumns(n int) int {
	panel := e.k.panel()
	return (n + panel - 1) / panel * panel
}

// GemmPacked does what Gemm does, with a right operand from Pack. It takes g.N, g.K,
// g.TransB and g.Ldb from Pack and ignores those of g. Elements are single chains, however
// few the columns.
func (e *Engine) GemmPacked(c, a []float32, b *Packed, g Gemm) {
	g.N, g.K, g.TransB, g.Ldb = b.n, b.k, false, 0
	g.complete()
	sizeC, sizeA, _ := g.check("GemmPacked", len(c), len(a), b.k*b.n)
	apart("GemmPacked", c[:sizeC], a[:sizeA], g.Bias)
	if !b.Serves(e) {
		fail("GemmPacked", "b is not packed, or by an engine of another instruction set")
	}
	e.product.set(c, a, nil, &g)
	e.product.packed = b.b
	e.multiply(&e.product)
}
