package tensor

// transposedColumns is the number of columns of C that one call of kernels.transposed computes. These kernels are used
// if A has few rows and B is stored transposed.
const transposedColumns = 32

// transposedRows is the cost of transposing B in registers, expressed as an equivalent number of extra rows of A.
const transposedRows = 4

// transposed reports whether B is stored transposed and should be transposed in registers. That is faster than packing
// B if A has only a few rows.
func (p *product) transposed(k *kernels, rows int) bool {
	kernels := p.transposedKernels(k)
	return rows <= max(2, len(kernels)) && len(kernels) > 0 && p.k > k.width && p.rowBias == nil && p.aCol == 1 && p.bCol != 1 && p.bRow == 1 && p.taps == nil && p.packed == nil
}

func (p *product) transposedKernels(k *kernels) []func(*tile) {
	if p.bf16 != nil {
		return k.transposedBF16
	}
	return k.transposed
}

// multiplyTransposed computes a few rows of C from a transposed B, which it reads in place, 32 columns at a time.
//
// Its kernels handle only whole vectors of k, and cannot apply a bias or a ReLU, so multiplyHeld finishes each sum. The
// last 32 columns overlap the previous ones. If the product accumulates into C, the overlap would be added twice, so
// multiplyBlocks computes the remaining columns instead.
func (w *worker) multiplyTransposed(p *product, i0, i1, j0, j1 int) {
	whole, last := p.k/w.k.width*w.k.width, j1
	if whole == p.k && (p.relu || p.colBias != nil) {
		whole -= w.k.width
	}
	if p.load || j1-j0 < transposedColumns {
		last -= (j1 - j0) % transposedColumns
	}
	rest := *p
	rest.a, rest.b, rest.k, rest.load = p.a[min(whole, len(p.a)):], p.b[min(whole, len(p.b)):], p.k-whole, true
	src := w.transposedA(p, i0, i1)
	for at := j0; at < last; at += transposedColumns {
		j := min(at, last-transposedColumns)
		w.transposedTiles(p, src, i0, i1, j, whole)
		if rest.k > 0 {
			w.multiplyHeld(&rest, i0, i1, j, j+transposedColumns)
		}
	}
	w.multiplyBlocks(p, i0, i1, last, j1)
}

// transposedA returns the rows [i0, i1) of A for multiplyTransposed. It copies them if they would evict each other from
// L1.
func (w *worker) transposedA(p *product, i0, i1 int) source {
	if i1-i0 > 2 && multiple(p.aRow, w.k.pageApart) {
		return w.copyA(p, i0*p.aRow, i1-i0, p.k)
	}
	return source{a: p.a, at: i0 * p.aRow, row: p.aRow, col: 1}
}

// transposedTiles computes 32 columns of the product C = A·B, starting at column j, where B is stored transposed. It
// sums over the leading elements of the inner dimension, and the last argument is their number. If B is large and
// contiguous, the first tile also prefetches the next 32 columns.
func (w *worker) transposedTiles(p *product, src source, i0, i1, j, steps int) {
	t, kernels, at, next := &w.t, p.transposedKernels(w.k), j*p.bCol, (j+transposedColumns)*p.bCol
	t.b, t.aheadAddr, t.bRow = pointer(p.b, at), pointer(p.b, next), uintptr(4*p.bCol)
	if p.bf16 != nil {
		t.b, t.aheadAddr, t.bRow = pointer(p.bf16, at), pointer(p.bf16, next), uintptr(2*p.bCol)
	}
	if p.bCol != p.k || p.n*p.k < w.k.streamB {
		t.aheadAddr = nil
	}
	t.aRow, t.k, t.load = uintptr(4*src.row), steps, flag(p.load)
	for i := i0; i < i1; i += len(kernels) {
		t.a, t.c = pointer(src.a, src.at+(i-i0)*src.row), pointer(p.c, i*p.cRow+j)
		kernels[min(i1-i, len(kernels))-1](t)
		t.aheadAddr = nil
	}
}
