package tensor

// multiplyNarrow computes the product of A and a transposed B that has few columns. Both are
// read where they are. Unless rows is nil it says where the stored rows of B begin, in
// bytes; otherwise they lie bCol apart.
func (w *worker) multiplyNarrow(p *product, rows []int64, i0, i1, j0, j1 int) {
	w.setNarrow(p)
	most, step := len(w.k.narrow), i1-i0
	if step > most { // or a division takes as long as a small product
		step = max(w.k.narrowA/max(p.k, 1)/most, 1) * most
	}
	for i := i0; i < i1; i += step {
		end := min(i+step, i1)
		high, few := heights(end-i, most)
		w.narrowRows(p, rows, i, end, high, few, j0, j1)
	}
}

// setNarrow sets the arguments that are the same for all kernels.
func (w *worker) setNarrow(p *product) {
	for j := range w.narrowAt {
		w.narrowAt[j] = int64(4 * j * p.bCol)
	}
	n := &w.narrow // field by field: a whole one takes as long as a small product
	n.aRow, n.cRow, n.whole = uintptr(4*p.aRow), uintptr(4*p.cRow), p.k/sums*4*sums
	n.load, n.relu, n.mask, n.mask2, n.prefetch = flag(p.load), flag(p.relu), nil, nil, 0
	if rest := p.k % sums; rest > 0 {
		n.mask, n.mask2 = w.k.masks[min(rest, w.k.width)], w.k.masks[max(rest-w.k.width, 0)]
	}
}

// narrowRows computes rows i0 to i1 and columns j0 to j1: few panels of high rows each, then
// panels that have one row less. If A is in none of the caches, each group of columns
// prefetches some of the rows that come next.
func (w *worker) narrowRows(p *product, rows []int64, i0, i1, high, few, j0, j1 int) {
	n := &w.narrow
	wide, some := heights(j1-j0, len(w.k.narrow[high-1]))
	for g, ask, from := 0, 0, j0; from < j1; g++ {
		cols := wide
		if g >= some {
			cols--
		}
		n.b, n.bRows = pointer(p.b, 0), pointer(rows, from)
		if rows == nil {
			n.b, n.bRows = pointer(p.b, from*p.bCol), pointer(w.narrowAt[:], 0)
		}
		n.bias = pointer(p.colBias, from)
		if p.far {
			n.prefetch = uintptr(i1-i0+ask) * n.aRow
			if ask += (high + 1) / 2; ask >= high {
				ask = 0
			}
		}
		for i, r := i0, high; i < i1; r-- {
			n.a, n.c, n.panels = pointer(p.a, i*p.aRow), pointer(p.c, i*p.cRow+from), few
			if r < high {
				n.panels = (i1 - i) / r
			}
			w.k.narrow[r-1][cols-1](n)
			i += n.panels * r
		}
		from += cols
	}
}
