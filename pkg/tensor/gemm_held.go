package tensor

// held reports whether multiplyHeld is the fastest way to compute the product C = A·B. That function keeps a strip of
// B, one SIMD vector wide, in registers while it loops over the rows of A.
//
// It is fastest if the inner dimension is short, or if C is small and B would otherwise have to be transposed. If A has
// a single row and B is not transposed, the kernels for wide tiles are faster.
func (p *product) held(k *kernels, rows, cols int) bool {
	if len(k.held[0]) == 0 || p.k == 0 || cols < k.width || p.aCol != 1 || p.rowBias != nil || !p.stored() {
		return false
	}
	if p.bCol == 1 {
		return p.k <= k.width && rows > 1 && rows*cols <= k.heldC
	}
	return p.bRow == 1 && (p.k <= k.heldDepth && rows*cols <= 2*k.heldC || rows <= k.width && cols < transposedColumns)
}

// multiplyHeld computes the rows [i0, i1) and columns [j0, j1) of C, keeping B in registers. Its kernels handle only
// whole vectors of columns, so the last vector overlaps the previous one. If the product accumulates into C, the
// overlap would be added twice, so multiplyBlocks computes the remaining columns instead.
func (w *worker) multiplyHeld(p *product, i0, i1, j0, j1 int) {
	width := w.k.width
	w.heldPanels(p, i0, i1, j0, (j1-j0)/width)
	switch rest := (j1 - j0) % width; {
	case rest > 0 && p.load:
		w.multiplyBlocks(p, i0, i1, j1-rest, j1)
	case rest > 0:
		w.heldPanels(p, i0, i1, j1-width, 1)
	}
}

// heldPanels computes the given number of panels of C, each one vector wide, starting at column j. Each kernel call
// covers as many steps of k as fit in the registers.
func (w *worker) heldPanels(p *product, i0, i1, j, panels int) {
	t, width, kernels, next := &w.t, w.k.width, w.k.held[0], 1
	t.bRow = uintptr(4 * p.bRow)
	if p.bCol != 1 {
		kernels, next, t.bRow = w.k.held[1], p.bCol, uintptr(4*p.bCol)
	}
	t.aRow, t.bNext, t.cNext, t.colBiasNext = uintptr(4*p.aRow), uintptr(4*width*next), uintptr(4*width), uintptr(4*width)
	t.k, t.panels, t.c, t.colBias, t.relu = i1-i0, panels, pointer(p.c, i0*p.cRow+j), nil, 0
	for k0 := 0; k0 < p.k; k0 += len(kernels) {
		steps := min(p.k-k0, len(kernels))
		if k0+steps == p.k {
			t.colBias, t.relu = pointer(p.colBias, j), flag(p.relu)
		}
		t.load, t.mask = flag(p.load || k0 > 0), w.k.masks8[steps%4]
		t.a, t.b = pointer(p.a, i0*p.aRow+k0), pointer(p.b, j*next+k0*p.bRow)
		kernels[steps-1](t)
	}
}
