package tensor

import "unsafe"

// readsAInPlace reports whether a block of a transposed left matrix A should be read in place, although the kernels are
// slower on it than on a repacked copy. Repacking does not pay off for a single panel of rows or of columns, or for a
// short inner dimension.
func (p *product) readsAInPlace(k *kernels, rows, steps int) bool {
	return rows <= k.rows || p.n <= k.panel() || steps <= k.skimmedDepth
}

// streamStep returns the row stride for a scratch copy whose rows have the given number of elements. It avoids
// multiples of half a page, which would map all rows to the same L1 sets.
func (k *kernels) streamStep(elements int) int {
	step := (elements+15)/16*16 + 16
	if multiple(2*step, k.pageApart) {
		step += 16
	}
	return step
}

// width sets the kernel's mask for a panel of n columns, and returns the number of vectors in that panel.
func (w *worker) width(n int) int {
	w.t.mask = nil
	if rest := n % w.k.width; rest != 0 {
		w.t.mask = w.k.masks[rest]
	}
	return (n + w.k.width - 1) / w.k.width
}

// source locates a block of A in memory, either in the original matrix or in a packed copy.
type source struct {
	a   []float32
	at  int // at is the index of the block's first element.
	row int // row is the distance between rows, in elements.
	col int // col is the distance between columns (steps of k), in elements.
}

// from returns s without its first k columns.
func (s source) from(k int) source {
	s.at += k * s.col
	return s
}

// setA points the kernel arguments at row r of a block of the left matrix A. s locates the block, and rows is the
// number of rows that the kernel computes at once.
func (w *worker) setA(s source, rows, r int) {
	w.t.a = pointer(s.a, s.at+r*s.row)
	w.t.aCol = uintptr(4 * s.col)
	w.t.aRow, w.t.aNext = uintptr(4*s.row), uintptr(4*s.row*rows)
}

// packA returns the block of A that starts at row i and column k0, ready for the kernels. It copies the block if that
// is faster, and otherwise refers to A in place.
func (w *worker) packA(p *product, i, rows, k0 int) source {
	kn, at := w.t.k, i*p.aRow+k0*p.aCol
	if kn == 0 || p.aCol == 1 && (!multiple(p.aRow, w.k.pageApart) || p.n <= w.k.streamN || rows <= w.k.rows) {
		return source{a: p.a, at: at, row: p.aRow, col: 1}
	}
	if p.aCol != 1 && p.readsAInPlace(w.k, rows, kn) {
		return source{a: p.a, at: at, row: p.aRow, col: p.aCol}
	}
	return w.copyA(p, at, rows, kn)
}

// copyA copies a block of rows x kn elements of A, starting at element at, into the worker's buffer. The copied rows
// are contiguous, and spaced so that they do not compete for L1 sets.
func (w *worker) copyA(p *product, at, rows, kn int) source {
	step := w.k.streamStep(kn)
	w.a = grow(w.a, (rows+7)*step) // The transpose kernels write up to 7 extra rows.
	if p.aCol == 1 {
		for r := range rows {
			copy(w.a[r*step:][:kn], p.a[at+r*p.aRow:])
		}
	} else {
		w.turn(w.a, step, p.a[at:], p.aCol, kn, rows)
	}
	return source{a: w.a, row: step, col: 1}
}

// packB copies rows k0 to k1 and columns j0 to j1 of B into panels.
func (w *worker) packB(p *product, k0, k1, j0, j1 int) {
	w.b = grow(w.b, (j1-j0+w.k.panel())*(k1-k0))
	// Pack in chunks, because the hardware prefetcher can follow only a few panels at once.
	for j := j0; j < j1; j += w.k.manyN {
		w.packPanels(p, w.b[(j-j0)*(k1-k0):], k0, k1, j, min(j+w.k.manyN, j1))
	}
}

// packPanels copies rows k0 to k1 and columns j0 to j1 of B into panels in dst.
func (w *worker) packPanels(p *product, dst []float32, k0, k1, j0, j1 int) {
	if p.bf16 != nil {
		w.packBF16(p, dst, k0, k1, j0, j1)
		return
	}
	kn, panel, at := k1-k0, w.k.panel(), 0
	if whole := (j1 - j0) / panel; whole > 1 && kn > 0 && p.taps == nil {
		at = w.packWhole(p, dst, k0, kn, j0, whole)
	}
	for ; at < j1-j0; at += panel {
		w.packPanel(p, dst[at*kn:], k0, k1, j0+at, min(j0+at+panel, j1))
	}
}

// packWhole packs full panels of columns from kn rows of a float32 right matrix B, starting at row k0 and column j0.
// The last argument is the number of panels. It uses kernels that fill many panels per call. It returns the number of
// columns that it packed, which is 0 if the instruction set has no such kernel.
func (w *worker) packWhole(p *product, dst []float32, k0, kn, j0, whole int) int {
	panel := w.k.panel()
	switch {
	case p.bCol == 1:
		w.p = pack{dst: pointer(dst, 0), dstStep: uintptr(4 * kn * panel), src: pointer(p.b, k0*p.bRow+j0), srcStep: uintptr(4 * p.bRow), first: whole, n: kn}
		w.k.panels(&w.p)
	case w.k.turn != nil:
		for at := 0; at < panel; at += 16 {
			w.turnGroups(dst[at:], panel, panel*kn, p.b[k0+(j0+at)*p.bCol:], p.bCol, panel, whole, kn)
		}
	default:
		return 0
	}
	return whole * panel
}

// packPanel copies rows k0 to k1 and columns j0 to j1 of B into one panel.
func (w *worker) packPanel(p *product, dst []float32, k0, k1, j0, j1 int) {
	n, kn := j1-j0, k1-k0
	wide := (n + w.k.width - 1) / w.k.width * w.k.width
	switch {
	case p.taps != nil:
		w.packTaps(p, dst, k0, k1, j0, j1)
	case kn == 0:
	case p.bf16 != nil:
		w.packBF16(p, dst, k0, k1, j0, j1)
	case p.bCol == 1:
		w.copyRows(dst, wide, p.b[k0*p.bRow+j0:], p.bRow, n, kn)
	default:
		w.turn(dst, wide, p.b[k0+j0*p.bCol:], p.bCol, n, kn)
	}
}

// turn transposes a block of src into dst. The block has n rows, which are step elements apart, and the last argument
// is the length of a row. The argument "wide" is the row length of dst. turn may write up to 7 extra columns, which
// repeat the last one, and up to 7 extra rows.
func (w *worker) turn(dst []float32, wide int, src []float32, step, n, count int) {
	col := 0
	if groups := n / 16; w.k.turn != nil && groups > 0 {
		w.turnGroups(dst, wide, 16, src, step, 16, groups, count)
		col = 16 * groups
	}
	for ; col < n; col += 8 {
		for r := range w.rows {
			w.rows[r] = &src[min(col+r, n-1)*step]
		}
		w.transpose(dst[col:], wide, count)
	}
}

// turnGroups transposes several groups of 16 rows of src into columns of dst, in one kernel call. Consecutive groups
// start srcNext rows apart in src, and dstNext elements apart in dst.
func (w *worker) turnGroups(dst []float32, wide, dstNext int, src []float32, step, srcNext, groups, count int) {
	w.p = pack{dst: pointer(dst, 0), dstStep: uintptr(4 * wide), src: pointer(src, 0), srcStep: uintptr(4 * step),
		first: groups, dstNext: uintptr(4 * dstNext), srcNext: uintptr(4 * step * srcNext),
		mask: w.k.masks8[count%4], n: count, ahead: uintptr(unsafe.Pointer(&w.p))}
	w.k.turn(&w.p)
}

// copyRows copies rows of n floats from src to dst. Each slice is followed by its row stride in elements, and the last
// argument is the number of rows. It may write up to 7 zeros past the end of the last row.
func (w *worker) copyRows(dst []float32, wide int, src []float32, step, n, count int) {
	vecs := (n + 7) / 8
	w.p = pack{dst: pointer(dst, 0), dstStep: uintptr(4 * wide), src: pointer(src, 0), srcStep: uintptr(4 * step),
		mask: w.k.masks8[(n-1)%8+1], n: count}
	w.k.copy[vecs-1](&w.p)
}

// transpose copies count elements from each of the 8 rows in w.rows into 8 columns of dst. It may write up to 7 extra
// rows.
func (w *worker) transpose(dst []float32, wide, count int) {
	w.p = pack{dst: pointer(dst, 0), dstStep: uintptr(4 * wide), rows: unsafe.Pointer(&w.rows),
		mask: w.k.masks8[count%8], n: count}
	w.k.transpose(&w.p)
}

// turnC copies a block of a product that was computed in transposed form to the caller's matrix, p.to, and transposes
// it back on the way. The block has the rows [i0, i1) and columns [j0, j1) of p.c. The kernels get only whole 8 x 8
// blocks, so that they write nothing out of bounds. The remainder is copied element by element.
func (w *worker) turnC(p *product, i0, i1, j0, j1 int) {
	i, j := i0+(i1-i0)/8*8, j0+(j1-j0)/8*8
	if i > i0 && j > j0 {
		w.turn(p.to[j0*p.toRow+i0:], p.toRow, p.c[i0*p.cRow+j0:], p.cRow, i-i0, j-j0)
		p.moveC(i0, i, j, j1)
	} else {
		i = i0
	}
	p.moveC(i, i1, j0, j1)
}

// moveC transposes a block of the computed result, p.c, into the caller's matrix, p.to. It copies element by element.
func (p *product) moveC(i0, i1, j0, j1 int) {
	for i := i0; i < i1; i++ {
		for j, v := range p.c[i*p.cRow+j0 : i*p.cRow+j1] {
			p.to[(j0+j)*p.toRow+i] = v
		}
	}
}

// slack is the number of extra floats at the end of every scratch buffer. The packing kernels may write that far past
// the end of a panel.
const slack = 8 * 32

// grow returns a scratch buffer of n+slack floats. It reuses b if b is large enough. Otherwise it allocates a new
// buffer and does not copy the contents of b.
func grow(b []float32, n int) []float32 {
	if cap(b) < n+slack {
		b = piece(4 * (n + slack))
	}
	return b[:n+slack]
}

// pointer returns the address of s[i], or nil if i is past the end of s.
func pointer[T any](s []T, i int) unsafe.Pointer {
	if i >= len(s) {
		return nil
	}
	return unsafe.Pointer(&s[i])
}
