package tensor

// Causal describes a matrix of causal attention scores in a matrix product. In the matrix as it is stored, row r is
// masked after column Diagonal+r.
type Causal struct {
	// OfA means that A is the masked matrix, and that its masked elements are 0. Otherwise C is the masked matrix, and
	// the caller does not need its masked elements.
	OfA      bool
	Diagonal int
}

// causalBlock is the side of the square blocks that GemmCausal skips. It is the same for all instruction sets, so that
// they also agree on which NaNs reach the result.
const causalBlock = 16

// GemmCausal computes the same product as Gemm, but skips the 16 x 16 blocks of the masked matrix that hold only masked
// elements. A skipped block of A is not read, and the sums in a skipped block of C are empty. g must not have TransB, a
// bias or an activation.
//
// GemmCausal is meant for the tasks of Parallel. It runs on the calling thread and reads its operands in place, so they
// should fit in the L2 cache.
func (e *Engine) GemmCausal(c, a, b []float32, g Gemm, mask Causal) {
	g.complete()
	sizeC, sizeA, sizeB := g.check("GemmCausal", len(c), len(a), len(b))
	apart("GemmCausal", c[:sizeC], a[:sizeA], b[:sizeB])
	if g.TransB || g.Bias != nil || g.Act != ActNone {
		panic("tensor: GemmCausal: TransB, a bias and an activation are not supported")
	}
	if sizeC == 0 {
		return
	}

	// The kernels load whole vectors, so they may read past the last row of B.
	w := e.pool.workers[0]
	if len(b) < sizeB+pieces(g.N, 1, w.k.width)-g.N {
		w.b = grow(w.b, sizeB)
		copy(w.b, b[:sizeB])
		b = w.b
	}

	var p product
	p.set(c, a, b, &g)
	t := &w.t
	w.ahead(nil, 0, 0, 0)
	t.rowBias, t.colBias, t.load, t.relu = nil, nil, flag(p.load), 0
	t.aRow, t.aCol, t.bRow, t.cRow = uintptr(4*p.aRow), uintptr(4*p.aCol), uintptr(4*p.bRow), uintptr(4*p.cRow)
	t.aNext, t.bNext, t.cNext = 0, uintptr(4*w.k.panel()), uintptr(4*w.k.panel())

	mask.Diagonal = max(min(mask.Diagonal, p.m+p.n+p.k), -p.m-p.k) // Keep the sums below from overflowing.
	for i := 0; i < p.m; i += causalBlock {
		rows, cols, steps := interval{i, min(i+causalBlock, p.m)}, p.n, interval{0, p.k}
		visible := (max(rows.to+mask.Diagonal, 0) + causalBlock - 1) / causalBlock * causalBlock
		switch {
		case !mask.OfA:
			cols = min(visible, p.n)
			w.multiplyStrip(&p, rows, interval{cols, p.n}, interval{})
		case g.TransA:
			steps.from = min(max(i-mask.Diagonal, 0)/causalBlock*causalBlock, p.k)
			if p.k+mask.Diagonal <= i { // Even the last row of the stored matrix is masked here.
				steps.from = p.k
			}
		default:
			steps.to = min(visible, p.k)
		}
		w.multiplyStrip(&p, rows, interval{0, cols}, steps)
	}
}

// multiplyStrip computes a few rows of C for GemmCausal, and sums over the given steps of k. One kernel call covers all
// whole panels of the columns.
func (w *worker) multiplyStrip(p *product, rows, cols, steps interval) {
	t, panel := &w.t, w.k.panel()
	t.k = steps.len()
	high, few := heights(rows.len(), w.k.rows)
	for j := cols.from; j < cols.to; {
		width := min(cols.to-j, panel)
		kernels := w.k.tile[w.width(width)-1]
		t.panels, t.b = max((cols.to-j)/panel, 1), pointer(p.b, steps.from*p.bRow+j)
		for i, n := rows.from, 0; i < rows.to; n++ {
			height := high - flag(n >= few)
			t.a, t.c = pointer(p.a, i*p.aRow+steps.from*p.aCol), pointer(p.c, i*p.cRow+j)
			kernels[height-1](t)
			i += height
		}
		j += t.panels * width
	}
}
