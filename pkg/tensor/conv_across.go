package tensor

// whole rounds n up to a multiple of the SIMD vector width.
func (k *kernels) whole(n int) int { return (n + k.width - 1) / k.width * k.width }

// multiplyAcross computes the given range of output channels of a convolution. It uses the kernels whose SIMD vectors
// hold several output channels of one pixel. The weights must already be packed into panels (groups of channels that a
// kernel reads together), and the range must start at the beginning of a panel.
func (w *worker) multiplyAcross(p *product, rows interval) {
	// First try the faster kernels, which skip multiplications with the zero padding.
	if p.banded {
		if p.taps.bands[0].bare {
			p.b = p.image
		} else {
			p.border(w)
		}
		if w.acrossBands(p, rows, p.taps.bands) {
			return
		}
	}
	// The faster kernels, which skip the zero padding, were not allowed or may have changed a result. Compute
	// everything on the padded image instead.
	w.prefetchX, w.prefetchY = prefetcher{}, prefetcher{}
	p.border(w)
	w.acrossBands(p, rows, p.taps.whole)
}

// acrossBands computes a range of output channels of a convolution, one band of output rows after another. The kernels
// may skip multiplications with the zero padding, which can affect only a sum that ends as -0. acrossBands returns
// false if they found such a sum, and true if the results are certain to be correct.
func (w *worker) acrossBands(p *product, rows interval, bands []band) bool {
	t := &w.across
	t.cRow, t.relu, t.minus, t.threes = uintptr(4*p.cRow), flag(p.relu), 0, flag(p.taps.threes)
	for at := rows.from; at < rows.to; at += w.k.panel() {
		t.channels, t.bias = min(w.k.panel(), p.m-at), pointer(p.rowBias, at)
		for i := range bands {
			b := &bands[i]
			t.offsets, t.k, t.next = pointer(b.offsets, 0), len(b.offsets), b.next()
			t.w = pointer(p.filters, w.k.whole(p.m)*b.filters+at*t.k)
			w.acrossLines(p, at, b)
		}
	}
	return t.minus == 0
}

// acrossLines computes a band b of consecutive output rows of a convolution. It covers one panel (up to two SIMD
// vectors) of output channels. The integer argument is the index of the first of these channels.
func (w *worker) acrossLines(p *product, at int, b *band) {
	g := p.taps
	n, shared := strips(g.outW, len(w.k.across[(w.across.channels-1)/w.k.width]))
	own, line, pairs := g.outW-shared, b.line, b.lines/2
	if shared == 0 {
		w.acrossStrips(p, at, b, span{line: line, to: g.outW, lines: b.lines, step: 1}, n)
		return
	}
	// Process the rows in pairs, so that the end of the first row and the start of the second share a tile. The last
	// call finishes a row that has no partner.
	w.acrossStrips(p, at, b, span{line: line, to: own, lines: b.lines - pairs, step: 2}, n-1)
	w.acrossStrips(p, at, b, span{line: line, from: own, to: g.outW + shared, lines: pairs, step: 2, gap: b.rowStep - g.outW}, 1)
	w.acrossStrips(p, at, b, span{line: line + 1, from: shared, to: g.outW, lines: pairs, step: 2}, n-1)
	w.acrossStrips(p, at, b, span{line: line + 2*pairs, from: own, to: g.outW, lines: b.lines % 2, step: 1}, 1)
}

// strips splits an output row with the given width in pixels into n tiles of about equal size. The second argument is
// the maximum number of pixels in a tile.
//
// Sometimes a pair of rows needs one tile fewer if the end of the first row and the start of the second share a tile.
// In that case, the second result is the number of pixels that each row contributes to that tile. Otherwise it is 0.
func strips(width, most int) (n, shared int) {
	n = (width + most - 1) / most
	tiles := 2*n - 1
	shared = (2*width + tiles) / (2 * tiles)
	if own := width - shared; 2*shared > most || own > (n-1)*most {
		shared = 0
	}
	return n, shared
}

// span selects the same range of columns, [from, to), in several output rows of a convolution. line is the first row,
// lines is the number of rows, and step is the distance between them.
//
// The columns may run past the end of a row and continue in the next one. In that case, gap is the number of input
// elements to skip after the first half of the columns.
type span struct{ line, from, to, lines, step, gap int }

// acrossStrips computes the output pixels of a convolution that r selects within the band of rows b. It splits their
// columns into n strips and makes one kernel call for each. It covers one panel (up to two SIMD vectors) of output
// channels, and the argument "at" is the index of the first of these channels.
func (w *worker) acrossStrips(p *product, at int, b *band, r span, n int) {
	if r.lines == 0 {
		return
	}
	g, t := p.taps, &w.across
	t.xLine, t.cLine, t.lines, t.gap = uintptr(4*b.rowStep*r.step), uintptr(4*g.outW*r.step), r.lines, uintptr(4*r.gap)
	for i := range n {
		from, to := r.from+(r.to-r.from)*i/n, r.from+(r.to-r.from)*(i+1)/n
		t.x, t.c = pointer(p.b, r.line*b.rowStep+from), pointer(p.c, at*p.cRow+r.line*g.outW+from)
		t.left, t.inner = flag(b.bare && from == 0), flag(b.bare && to > g.outW)
		t.right = flag(b.bare && to%g.outW == 0)
		t.edge = b.filters | t.left | t.right | t.inner
		part := (to - from) * r.lines * t.channels
		times := r.lines * max(t.k/acrossSteps, 1)
		w.prefetchX.setRange(&t.prefetchX, &t.prefetchXStep, part, times)
		w.prefetchY.setRange(&t.prefetchY, &t.prefetchYStep, part, times)
		w.k.across[(t.channels-1)/w.k.width][to-from-1](t)
	}
}
