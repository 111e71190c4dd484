package tensor

// Packed holds the right operand B of a matrix product in the layout that the kernels read, so that several products
// can reuse one packed copy. Engines with the same instruction set can share it. The zero Packed is ready for Pack.
type Packed struct {
	k, n  int
	panel int // panel is the number of columns per panel.
	b     []float32
	taps  tapWeights // taps holds the weights of a convolution instead; see PackTaps.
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

// panelJob packs B into column panels for Pack. Threads divide the panels.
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
	// Pack through a buffer, because the kernels write past the end of a panel, into memory that another thread may
	// own.
	for at := cols.from; at < cols.to; at += panel {
		w.b = grow(w.b, k*panel)
		w.packPanels(&j.view, w.b, 0, k, at, at+panel)
		copy(j.dst[at*k:], w.b[:k*panel])
	}
}

// Serves reports whether p is packed in the layout that e reads. It returns false if p is nil.
func (p *Packed) Serves(e *Engine) bool { return p != nil && p.panel == e.k.panel() }

// paddedColumns rounds n up to a multiple of the panel width.
func (e *Engine) paddedColumns(n int) int {
	panel := e.k.panel()
	return (n + panel - 1) / panel * panel
}

// GemmPacked is like Gemm, but takes a right operand that was prepared by Pack. It ignores g.N, g.K, g.TransB and
// g.Ldb, and uses the values that were passed to Pack. Unlike Gemm, it always sums each element sequentially over k,
// even if there are very few columns.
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
