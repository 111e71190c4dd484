package tensor

// GemmBF16 is like Gemm, but b holds bfloat16 values. The result is bit-identical to converting b to float32 first. The
// conversion happens piece by piece while b is packed, or in registers if b is transposed and A has few rows.
func (e *Engine) GemmBF16(c, a []float32, b []uint16, g Gemm) {
	g.complete()
	sizeC, sizeA, sizeB := g.check("GemmBF16", len(c), len(a), len(b))
	apart("GemmBF16", c[:sizeC], a[:sizeA], g.Bias)
	p := &e.product
	p.set(c, a, nil, &g)
	// The kernel for products with few columns reads the stored rows of b from end to end, so convert all of b to
	// float32 first.
	if p.narrow {
		e.spare = grow(e.spare, sizeB)
		p.b = e.spare[:sizeB]
		e.pool.workers[0].widen(p.b, b)
	} else if sizeB > 0 {
		p.bf16 = b
	}
	e.multiply(p)
}

// multiplyTransposedBF16 computes a few rows of a product whose right matrix is stored transposed as bfloat16 (see
// multiplyTransposed). Its kernels handle only whole SIMD vectors along the inner dimension, and only whole groups of
// 32 columns. multiplyBlocks computes what remains, and applies the bias and the ReLU.
func (w *worker) multiplyTransposedBF16(p *product, i0, i1, j0, j1 int) {
	whole, last := p.k-p.k%(2*w.k.width), j1-(j1-j0)%transposedColumns
	if whole == 0 {
		last = j0
	}
	src := w.transposedA(p, i0, i1)
	for j := j0; j < last; j += transposedColumns {
		w.transposedTiles(p, src, i0, i1, j, whole)
	}
	if whole < p.k || p.relu || p.colBias != nil {
		rest := *p
		rest.a, rest.bf16, rest.k, rest.load = p.a[whole:], p.bf16[whole:], p.k-whole, true
		w.multiplyBlocks(&rest, i0, i1, j0, last)
	}
	w.multiplyBlocks(p, i0, i1, last, j1)
}

// widenedRows is the number of rows of a non-transposed bfloat16 B that are converted to float32 at once. This many
// rows stay in L1 until they are packed.
const widenedRows = 8

// packBF16 converts the rows [k0, k1) and columns [j0, j1) of a bfloat16 B to float32, and packs them into panels in
// dst.
func (w *worker) packBF16(p *product, dst []float32, k0, k1, j0, j1 int) {
	kn, n, panel := k1-k0, j1-j0, w.k.panel()
	padded := func(cols int) int { return (cols + w.k.width - 1) / w.k.width * w.k.width }
	if p.bCol != 1 {
		for at := 0; at < n && kn > 0; at += panel {
			cols := min(panel, n-at)
			step := w.widenRows(p.bf16[(j0+at)*p.bCol+k0:], p.bCol, cols, kn)
			w.turn(dst[at*kn:], padded(cols), w.widened, step, cols, kn)
		}
		return
	}
	whole, rest := n/panel, n%panel
	for k := 0; k < kn; k += widenedRows {
		rows := min(widenedRows, kn-k)
		step := w.widenRows(p.bf16[(k0+k)*p.bRow+j0:], p.bRow, rows, n)
		if whole > 0 {
			w.p = pack{dst: pointer(dst, k*panel), dstStep: uintptr(4 * kn * panel), src: start(w.widened), srcStep: uintptr(4 * step), first: whole, n: rows}
			w.k.panels(&w.p)
		}
		if rest > 0 {
			w.copyRows(dst[whole*panel*kn+k*padded(rest):], padded(rest), w.widened[whole*panel:], step, rest, rows)
		}
	}
}

// widenRows converts several rows of bfloat16 values to float32, and stores them in w.widened. Each row has n values,
// and the rows of src are step elements apart. It returns the distance between the rows in w.widened.
func (w *worker) widenRows(src []uint16, step, rows, n int) int {
	to := w.k.streamStep(n)
	w.widened = grow(w.widened, rows*to)
	for r := range rows {
		w.widen(w.widened[r*to:][:n], src[r*step:])
	}
	return to
}

// aheadBF16 makes the kernels prefetch n columns of a bfloat16 B, starting at column j and row k0.
func (w *worker) aheadBF16(p *product, k0, j, n int) {
	t, each := &w.t, 2*w.k.panel() // each is the number of elements that one prefetch covers.
	t.aheadAddr, t.aheadStep, t.aheadLeft = pointer(p.bf16, j*p.bCol+k0*p.bRow), uintptr(2*p.bCol), n
	switch {
	case t.aheadAddr == nil || p.bCol == 1:
		w.ahead(nil, 0, 0, 0)
	case p.bCol <= 2*t.k:
		t.aheadStep, t.aheadLeft = uintptr(2*each), ((n-1)*p.bCol+t.k)/each
	}
}
