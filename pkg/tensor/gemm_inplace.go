package tensor

import "unsafe"

// direct reports whether B should be read in place, instead of being packed, when A has the given number of rows.
//
// That is the case if there are too few rows to pay for the copy. It is also the case if the rows of B start on cache
// lines and do not compete for the same cache sets. Rows that are a multiple of 8 cache lines apart map to few sets,
// which matters if B is larger than one block.
func (p *product) direct(k *kernels, rows int) bool {
	switch {
	case p.bCol != 1 || !p.stored():
		return false
	case rows <= 2*k.rows || rows <= k.widePanels*len(k.wide) && !multiple(p.bRow, k.farApart):
		return true
	case !p.aligned() || multiple(p.bRow, k.pageApart):
		return false
	case p.k*p.bRow > k.blockA && multiple(8*p.bRow, k.pageApart):
		return false
	}
	return !p.crowded(k) || min(rows, p.k) <= k.fewRows
}

// aligned reports whether every row of B starts on a cache line.
func (p *product) aligned() bool {
	return uintptr(unsafe.Pointer(unsafe.SliceData(p.b)))%cacheLine == 0 && p.bRow%(cacheLine/4) == 0
}

// crowded reports whether the rows of B are spaced so that they map to the same few L1 sets.
func (p *product) crowded(k *kernels) bool { return multiple(2*p.bRow, k.pageApart) }

// wide reports whether the product should be computed in wide tiles (few rows, many columns) instead of tall ones, if
// the left matrix has the given number of rows. Tall tiles read the right matrix less often. But they pay off only if
// its next panel of columns, which they prefetch, fits in the caches.
func (p *product) wide(k *kernels, rows int) bool {
	most := k.steepRows
	if p.n*p.k > k.steepB {
		most = min(most, 2*k.rows)
	}
	return k.wide != nil && (rows <= most || p.crowded(k) || !p.aligned())
}

// inPlaceDepth returns how many rows of the right matrix B to process per block when B is read in place. Blocks are
// shorter if these rows compete for the same L2 cache sets. They are also shorter if the rows compete for L1 sets and
// are read repeatedly, because the left matrix has many rows.
func (p *product) inPlaceDepth(k *kernels, rows int) int {
	switch {
	case multiple(p.bRow, k.farApart):
		return k.farDepth
	case rows <= len(k.wide) || !p.crowded(k):
		return k.blockDepth
	case multiple(p.bRow, k.pageApart):
		return max(k.crowdedDepth/2, 1)
	}
	return k.crowdedDepth
}

// multiplyInPlace computes the rows [i0, i1) and columns [j0, j1) of C without packing B.
func (w *worker) multiplyInPlace(p *product, i0, i1, j0, j1 int) {
	rows, deep := i1-i0, p.inPlaceDepth(w.k, i1-i0)
	b := blockOfB{j0: j0, j1: j1, direct: true, wide: p.wide(w.k, rows)}
	depths := blocksOf(p.k, deep)
	heights := blocksOf(rows, min(max(w.k.blockA/max(1, min(p.k, deep)), w.k.rows), w.k.blockRows))
	for d := range depths {
		b.k0, b.last = w.depth(p, d, depths)
		for h := range heights {
			from := rows * h / heights
			w.inPlace(p, i0+from, rows*(h+1)/heights-from, &b)
		}
	}
}

// inPlace multiplies one block of the left matrix by a block of the right matrix, which it reads without packing. It
// first computes the columns that fill whole SIMD vectors, and then the remainder.
//
// The rows are split into tiles of two different heights, whose kernels may differ in width. The loop over the columns
// therefore advances by a multiple of both widths.
func (w *worker) inPlace(p *product, i, rows int, b *blockOfB) {
	src, most := w.packA(p, i, rows, b.k0), w.k.rows
	if b.wide {
		most = len(w.k.wide)
	}
	all, step, whole := groups(rows, most), 1, (b.j1-b.j0)/w.k.width
	for _, g := range all {
		if g.panels > 0 {
			if vecs, _ := w.k.widest(g.rows, whole, b.wide); step%vecs != 0 {
				step *= vecs
			}
		}
	}
	w.t.mask = nil
	end := b.j0 + whole*w.k.width
	for j := b.j0; j < end; j += step * w.k.width {
		for _, g := range all {
			if g.panels > 0 {
				w.inPlacePanels(p, src, i, g, b, j, min(j+step*w.k.width, end))
			}
		}
	}
	rest := *b
	rest.j0 = end
	w.multiplyBlock(p, src, i, rows, &rest)
}

// inPlacePanels computes the columns [j, end) of the product C = A·B for the rows of A that g selects. Those rows form
// panels that all have the same height. B is read in place, without packing.
func (w *worker) inPlacePanels(p *product, src source, i int, g group, b *blockOfB, j, end int) {
	w.t.bRow = uintptr(4 * p.bRow)
	for j < end {
		vecs, kernel := w.k.widest(g.rows, (end-j)/w.k.width, b.wide)
		w.t.b = pointer(p.b, b.k0*p.bRow+j)
		w.aheadB(p, b, j+vecs*w.k.width, g.rows*g.panels)
		w.tile(p, src, kernel, i, g, j, b.last)
		j += vecs * w.k.width
	}
}

// inside returns how many rows of the right matrix B can be read up to the given column without leaving B's slice. The
// column may lie beyond the width of B. Such a read runs into the next row, which is harmless except at the end of the
// slice.
func (p *product) inside(end int) int {
	return (len(p.b) - end + p.bRow) / max(p.bRow, 1)
}

// widest returns the widest kernel for tiles with the given number of rows and at most vecs vectors. The first result
// is that kernel's width in vectors.
func (k *kernels) widest(rows, vecs int, wide bool) (int, func(*tile)) {
	if wide {
		for _, w := range k.wide[rows-1] {
			if w.vecs <= vecs {
				return w.vecs, w.run
			}
		}
	}
	vecs = min(vecs, len(k.tile))
	return vecs, k.tile[vecs-1][rows-1]
}
