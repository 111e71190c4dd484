package tensor

// blockOfB describes a block of the right matrix B in a product C = A·B. It is the block that is currently being
// multiplied by blocks of A. It starts at row k0 and covers the columns [j0, j1).
type blockOfB struct {
	k0, j0, j1 int
	last       bool // last means that this is the last block along k, so the sums are complete after it.
	direct     bool // direct means that B is read in place instead of being packed.
	wide       bool // wide means that B is read in place by the kernels for wide tiles.
	shared     bool // shared means that all blocks of A use one packed copy of the whole block of B.
	made       bool // made means that the packed copy of B, which all blocks of A share, has already been filled.
}

// blockRows returns the maximum number of rows in a block of A, chosen so that the block fits in L2.
func (p *product) blockRows(k *kernels) int {
	return min(max(k.blockA/max(1, min(p.k, k.blockDepth)), k.rows), k.blockRows)
}

// multiplyBlocks computes the rows [i0, i1) and columns [j0, j1) of C. It is the general code path: it keeps one block
// of A at a time in L2, and multiplies that block by each panel of B.
func (w *worker) multiplyBlocks(p *product, i0, i1, j0, j1 int) {
	rows, cols, deep := i1-i0, max(j1-j0, 1), w.k.blockDepth
	high := p.blockRows(w.k)
	b := blockOfB{direct: p.direct(w.k, rows)}
	// If A has several blocks, pack B only once and share the copy among them.
	if rows > high && !b.direct {
		high, cols, deep, b.shared = w.k.sharedRows, w.k.sharedN, w.k.sharedDepth, true
	}
	heights, depths := w.k.blocksOfRows(rows, high), blocksOf(p.k, deep)
	for j := j0; j < j1; j += cols {
		b.j0, b.j1 = j, min(j+cols, j1)
		for d := range depths {
			b.k0, b.last = w.depth(p, d, depths)
			b.made = b.shared && p.bCol == 1 && p.packed == nil && p.taps == nil
			if b.made {
				w.packB(p, b.k0, b.k0+w.t.k, b.j0, b.j1) // Packing all panels at once reads B in long contiguous runs.
			}
			for h := range heights {
				from, n := w.k.blockOf(rows, h, heights)
				w.multiplyBlock(p, w.packA(p, i0+from, n, b.k0), i0+from, n, &b)
				b.made = b.shared
			}
		}
	}
}

// multiplyBlock multiplies one block of A by all panels of one block of B.
func (w *worker) multiplyBlock(p *product, src source, i, rows int, b *blockOfB) {
	k, load, relu := w.t.k, w.t.load, w.t.relu
	for j := b.j0; j < b.j1; j += w.k.panel() {
		cols, rest := w.width(min(w.k.panel(), b.j1-j))*w.k.width, *b
		// Kernels load whole vectors, so a partial last panel could read past the end of B's slice. Read it in place
		// only for the rows where that is safe, and copy the rest.
		if b.direct && w.t.mask != nil {
			inside := min(p.inside(j+cols)-b.k0, k)
			rest.direct = inside == k
			if !rest.direct && inside >= w.k.partDepth {
				head := *b
				head.last, w.t.k, w.t.relu = false, inside, 0
				w.multiplyPanel(p, src, i, rows, j, &head)
				rest.k0, w.t.k, w.t.load, w.t.relu = b.k0+inside, k-inside, 1, relu
			}
		}
		w.multiplyPanel(p, src.from(rest.k0-b.k0), i, rows, j, &rest)
		w.t.k, w.t.load = k, load
	}
}

// multiplyPanel multiplies one block of the left matrix A by one panel of the right matrix B. A panel is the few
// columns that one kernel call reads, and this one starts at column j.
func (w *worker) multiplyPanel(p *product, src source, i, rows, j int, b *blockOfB) {
	t, vecs := &w.t, blocksOf(min(w.k.panel(), b.j1-j), w.k.width)
	if b.direct {
		t.b, t.bRow = pointer(p.b, b.k0*p.bRow+j), uintptr(4*p.bRow)
	} else {
		w.setB(p, w.copied(p, b, j), vecs, b.k0, j)
	}
	w.aheadB(p, b, j+w.k.panel(), rows)
	w.tiles(p, src, w.k.tile[vecs-1], i, rows, j, b.last)
}

// copied packs the panel (group of columns) of the right matrix B that starts at column j, unless it is packed already.
// It returns the column of the packed buffer at which the panel starts.
func (w *worker) copied(p *product, b *blockOfB, j int) int {
	at, cols := 0, w.k.panel()
	if b.shared {
		at, cols = j-b.j0, b.j1-b.j0+cols
	}
	if p.packed == nil && !b.made {
		w.b = grow(w.b, cols*w.t.k)
		w.packPanel(p, w.b[at*w.t.k:], b.k0, b.k0+w.t.k, j, min(j+w.k.panel(), b.j1))
	}
	return at
}

// aheadB makes the kernels prefetch the next panel of B, which starts at column j, while they compute the given number
// of rows.
func (w *worker) aheadB(p *product, b *blockOfB, j, rows int) {
	kn, panel := w.t.k, w.k.panel()
	n := min(panel, b.j1-j)
	switch {
	case p.taps != nil || n <= 0:
		w.ahead(nil, 0, 0, 0)
	case p.packed != nil:
		w.ahead(p.packed, j*p.k+b.k0*panel, kn, panel)
	case b.made:
		w.aheadEvenly(w.b, (j-b.j0)*kn, rows)
	case p.bf16 != nil:
		w.aheadBF16(p, b.k0, j, n)
	case p.bCol == 1:
		w.ahead(p.b, b.k0*p.bRow+j, kn, p.bRow)
	case p.bCol < 2*kn:
		w.ahead(p.b, j*p.bCol+b.k0, ((n-1)*p.bCol+kn)/panel, panel)
	default:
		w.ahead(p.b, j*p.bCol+b.k0, n, p.bCol)
	}
}

// tiles multiplies the block of the left matrix A that starts at row i by one panel of columns of the right matrix B.
// It makes one kernel call for each height of the result tiles.
func (w *worker) tiles(p *product, src source, kernels []func(*tile), i, rows, col int, last bool) {
	for _, g := range groups(rows, w.k.rows) {
		if g.panels > 0 {
			w.tile(p, src, kernels[g.rows-1], i, g, col, last)
		}
	}
}

// tile makes one kernel call, which multiplies some rows of the left matrix A by one panel of columns of the right
// matrix B. g selects these rows within the block of A whose results start at row i. The panel starts at column col.
func (w *worker) tile(p *product, src source, kernel func(*tile), i int, g group, col int, last bool) {
	t := &w.t
	w.setA(src, g.rows, g.first)
	t.rowBias, t.colBias = nil, nil
	if last {
		t.rowBias, t.colBias = pointer(p.rowBias, i+g.first), pointer(p.colBias, col)
	}
	t.panels, t.bNext, t.colBiasNext, t.rowBiasNext = g.panels, 0, 0, uintptr(4*g.rows)
	t.c = pointer(p.c, (i+g.first)*p.cRow+col)
	t.cNext = uintptr(g.rows) * t.cRow
	kernel(t)
}
