package tensor

// multiplyNarrow computes a block of a product whose right matrix B is stored transposed and has few columns. It reads
// both operands in place, along the inner dimension. The slice argument optionally holds the byte offset of each stored
// row of B. If it is nil, the stored rows are p.bCol elements apart.
func (w *worker) multiplyNarrow(p *product, rows []int64, i0, i1, j0, j1 int) {
	w.setNarrow(p)
	most, step := len(w.k.narrow), i1-i0
	if step > most { // Skip the divisions for few rows, because they take as long as a small matrix product.
		step = max(w.k.narrowA/max(p.k, 1)/most, 1) * most
	}
	for i := i0; i < i1; i += step {
		end := min(i+step, i1)
		high, few := heights(end-i, most)
		w.narrowRows(p, rows, i, end, high, few, j0, j1)
	}
}

// setNarrow sets the kernel arguments that stay the same for all calls within one product with few columns (see
// multiplyNarrow).
func (w *worker) setNarrow(p *product) {
	for j := range w.narrowAt {
		w.narrowAt[j] = int64(4 * j * p.bCol)
	}
	n := &w.narrow // Assign the fields one by one, because writing the whole struct takes as long as a small matrix product.
	n.aRow, n.cRow, n.whole = uintptr(4*p.aRow), uintptr(4*p.cRow), p.k/sums*4*sums
	n.load, n.relu, n.mask, n.mask2, n.prefetch = flag(p.load), flag(p.relu), nil, nil, 0
	if rest := p.k % sums; rest > 0 {
		n.mask, n.mask2 = w.k.masks[min(rest, w.k.width)], w.k.masks[max(rest-w.k.width, 0)]
	}
}

// narrowRows computes the rows [i0, i1) and columns [j0, j1) of a product with few columns (see multiplyNarrow).
//
// The rows are processed in panels of two heights, the taller ones first. The argument "high" is the height of the
// taller panels, and "few" is their number. The remaining panels have one row fewer.
//
// If the left matrix is probably not in the caches, each group of columns prefetches some of that matrix's following
// rows.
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
			ask += (high + 1) / 2
			if ask >= high {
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
