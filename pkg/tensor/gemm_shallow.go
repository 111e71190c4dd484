package tensor

// shallow reports whether the product's inner dimension is so short that most of the time goes into writing the result.
// The result is then best written row by row, as multiplyShallow does.
func (p *product) shallow(k *kernels, rows int) bool {
	return (p.k <= k.shallowFew || p.k <= k.shallowDepth && p.bCol == 1 && rows > k.shallowRows) && p.n >= k.shallowPanels*k.panel() && p.taps == nil
}

// multiplyShallow computes the rows [i0, i1) and columns [j0, j1) of a product with a small k. Each kernel call covers
// all of k and many panels of B. A and B are split into blocks that stay in the caches.
func (w *worker) multiplyShallow(p *product, i0, i1, j0, j1 int) {
	w.depth(p, 0, 1)
	direct := p.direct(w.k, i1-i0)
	for i := i0; i < i1; i += w.k.blockRows {
		rows := min(w.k.blockRows, i1-i)
		src := w.packA(p, i, rows, 0)
		for j := j0; j < j1; {
			vecs, cols := w.setPanels(p, direct, rows, j, min(w.k.manyN, j1-j))
			w.sideBySide(p, src, vecs, i, rows, j)
			j += cols
		}
	}
}

// setPanels points the kernel arguments at a run of equally wide panels of B, which starts at column j and has at most
// cols columns. It packs the panels if necessary. It returns the number of vectors per panel and the total number of
// columns.
func (w *worker) setPanels(p *product, direct bool, rows, j, cols int) (vecs, all int) {
	t := &w.t
	vecs = min(blocksOf(cols, w.k.width), len(w.k.tile))
	if direct && rows <= len(w.k.wide) && cols >= w.k.panel() {
		vecs, _ = w.k.widest(rows, cols/w.k.width, true)
	}
	panel := vecs * w.k.width
	t.panels = max(cols/panel, 1)
	cols = min(t.panels*panel, cols)
	w.width(cols)
	if direct && t.mask == nil {
		t.b, t.bRow, t.bNext = pointer(p.b, j), uintptr(4*p.bRow), uintptr(4*panel)
		return vecs, cols
	}
	if p.packed == nil {
		w.packB(p, 0, p.k, j, j+cols)
	}
	w.setB(p, 0, vecs, 0, j)
	t.bNext = uintptr(4 * panel * p.k)
	return vecs, cols
}

// sideBySide loops over the row panels of A, and multiplies each by all panels of B that setPanels selected, in one
// kernel call.
func (w *worker) sideBySide(p *product, src source, vecs, i, rows, j int) {
	t := &w.t
	t.cNext = uintptr(4 * vecs * w.k.width)
	t.colBias, t.colBiasNext, t.rowBiasNext = pointer(p.colBias, j), t.cNext, 0
	for _, g := range groups(rows, w.k.rows) {
		for n := range g.panels {
			first := g.first + n*g.rows
			w.setA(src, g.rows, first)
			t.aNext, t.rowBias = 0, pointer(p.rowBias, i+first)
			t.c = pointer(p.c, (i+first)*p.cRow+j)
			_, kernel := w.k.widest(g.rows, vecs, vecs > len(w.k.tile))
			kernel(t)
		}
	}
}
