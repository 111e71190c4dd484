package tensor

// plain reports whether neither operand is transposed. In that case it is fastest to pack many panels of B at once,
// which reads long contiguous runs.
func (p *product) plain() bool { return p.aCol == 1 && (p.bCol == 1 || p.taps != nil) }

// many reports whether multiplyMany is the fastest code path for a left matrix with the given number of rows.
//
// If the inner dimension is long and the left matrix takes several cache blocks, multiplyBlocks is faster, because it
// passes over the result less often. multiplyBlocks also suffers less if its block is evicted from L2, because a tile
// reads fewer elements of the left matrix than of the right one.
func (p *product) many(k *kernels, rows int) bool {
	if !p.plain() || rows <= k.fewRows && p.bf16 == nil {
		return false
	}
	return p.taps != nil || p.k <= k.manyDepth || rows <= p.blockRows(k)
}

// multiplyMany computes the rows [i0, i1) and columns [j0, j1) of C when there are many rows. It packs one block of B
// at a time, and multiplies each row panel of A by that whole block.
func (w *worker) multiplyMany(p *product, i0, i1, j0, j1 int) {
	blocks := blocksOf(p.k, w.k.manyDepth)
	for j := j0; j < j1; j += w.k.manyN {
		cols := min(w.k.manyN, j1-j)
		for b := range blocks {
			k0, last := w.depth(p, b, blocks)
			if p.packed == nil {
				w.packB(p, k0, k0+w.t.k, j, j+cols)
			}
			w.strips(p, i0, i1, j, cols, k0, last)
		}
	}
}

// strips multiplies every row panel of A in [i0, i1) by one packed block of B.
func (w *worker) strips(p *product, i0, i1, j, cols, k0 int, last bool) {
	high, few := heights(i1-i0, w.k.rows)
	first := func(strip int) int { return min(i0+strip*high-max(0, strip-few), i1) }
	for s := 0; first(s) < i1; s++ {
		i, end := first(s), first(s+1)
		src := w.packA(p, i, end-i, k0)
		// Copy the rows if they map to the same L1 sets, where they would evict each other.
		if multiple(p.aRow, w.k.pageApart) && cols > 2*w.k.panel() && w.t.k > 0 {
			src = w.copyA(p, src.at, end-i, w.t.k)
		}
		w.setA(src, end-i, 0)
		w.strip(p, i, end-i, j, cols, k0, last, first(s+2)-end)
	}
}

// strip multiplies one panel of rows of the left matrix A by a whole block of the right matrix B. Meanwhile it
// prefetches the following panel of A. The last argument is the number of rows in that following panel.
func (w *worker) strip(p *product, i, rows, j, cols, k0 int, last bool, next int) {
	t, panel := &w.t, w.k.panel()
	t.panels, t.rowBias, t.colBias = 1, nil, nil
	if last {
		t.rowBias = pointer(p.rowBias, i)
	}
	steps := blocksOf(cols, panel)
	for s := range steps {
		at := s * panel
		vecs := w.width(min(panel, cols-at))
		w.setB(p, at, vecs, k0, j+at)
		if last {
			t.colBias = pointer(p.colBias, j+at)
		}
		t.c, t.cNext = pointer(p.c, i*p.cRow+j+at), uintptr(4*panel)
		if s == steps-1 {
			t.cNext = uintptr(4 * (rows*p.cRow - at))
		}
		w.aheadA(p, i+rows, next, k0, s, steps)
		w.k.tile[vecs-1][rows-1](t)
	}
}

// setB points the kernel arguments at the packed panel of the right matrix B that starts at column j. If all of B was
// packed in advance, the panel is taken from that copy. Otherwise it is in the thread's own buffer, and the argument
// "at" is its first column there.
func (w *worker) setB(p *product, at, vecs, k0, j int) {
	wide := vecs * w.k.width
	w.t.bRow = uintptr(4 * wide)
	if p.packed != nil {
		w.t.b = pointer(p.packed, j*p.k+k0*wide)
	} else {
		w.t.b = pointer(w.b, at*w.t.k)
	}
}

// aheadA makes the next kernel call prefetch some of the rows of the left matrix that will be multiplied next. The
// prefetching is spread over several calls, each of which takes one row or a few rows. steps is the number of these
// calls, and s is the index of the current one.
func (w *worker) aheadA(p *product, i, rows, k0, s, steps int) {
	kn, each := w.t.k, blocksOf(rows, steps)
	switch {
	case s*each >= rows:
		w.ahead(nil, 0, 0, 0)
	case each == 1:
		// Prefetch slowly, which leaves bandwidth for the cache lines of B that are being loaded.
		w.ahead(p.a, (i+s)*p.aRow+k0, kn/8, 8)
	case p.aRow < 2*kn:
		n := min(each, rows-s*each)
		w.ahead(p.a, (i+s*each)*p.aRow+k0, ((n-1)*p.aRow+kn)/w.k.panel(), w.k.panel())
	default: // Prefetch only the start of each row. The hardware prefetcher loads the rest.
		w.ahead(p.a, (i+s*each)*p.aRow+k0, min(each, rows-s*each), p.aRow)
	}
}
