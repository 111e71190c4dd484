package tensor

// tapForm is a strategy for computing a convolution as the product of the weights and the im2col matrix of an image.
type tapForm int

const (
	tapPanels tapForm = iota // tapPanels copies the im2col matrix into packed panels.
	tapDirect                // tapDirect reads the image in place, with SIMD vectors along the pixels of a row.
	tapAcross                // tapAcross reads the image in place, with SIMD vectors across the output channels.
)

// far reports whether the filters and the image are so large that the input of one output tile does not stay in the
// caches.
func (g *grid) far(k *kernels) bool {
	last := len(g.offsets) - 1
	return last >= k.directDepth && int(g.offsets[last]) > k.directImage
}

// tapForm returns the fastest strategy for computing a convolution. m is the number of output channels, and the last
// argument is the number of weights per filter.
func (k *kernels) tapForm(g *grid, m, depth int) tapForm {
	form, _ := k.tapCost(g, m, depth)
	return form
}

// tapCost returns the fastest strategy for a convolution with m output channels, and its estimated cost per image. The
// cost is counted in multiply-adds, including those wasted on partly filled vectors. The estimates are:
//
//   - tapPanels: copying the panels costs as much as about six more channels.
//   - tapDirect: unaligned loads and address arithmetic add one fifteenth.
//   - tapAcross: transposing a tile costs as much as four steps of k. With a single vector
//     of channels, the kernel needs 17 loads for 16 products, unless g.threes is set.
//
// Only tapPanels may be used on an unpadded image, because that memory belongs to the caller and the other kernels read
// past the end of a row. The flat layout (see flatPlane) works only with tapDirect.
func (k *kernels) tapCost(g *grid, m, depth int) (form tapForm, least int) {
	plane := g.outH * g.outW
	form, least = tapPanels, (m+6)*plane*depth
	if k.direct == nil || g.borderless || depth == 0 {
		return form, least
	}
	vectors := k.whole(g.outW) * g.outH
	if g.flat != nil {
		vectors = k.whole(plane)
	}
	if cost := m * vectors * depth; g.flat != nil || cost <= least && !g.far(k) {
		form, least = tapDirect, cost+cost/15+m*vectors
	}
	cost := k.whole(m) * plane * (depth + 4)
	if m <= k.width && !g.threes {
		cost += cost / 16
	}
	if g.flat == nil && k.across[0] != nil && cost < least {
		form, least = tapAcross, cost
	}
	return form, least
}

// multiplyTaps computes a range of output channels of a convolution for one image. p is the product of the weights and
// the image's im2col matrix.
func (w *worker) multiplyTaps(p *product, rows interval) {
	switch w.k.tapForm(p.taps, p.m, p.k) {
	case tapPanels:
		p.border(w)
		w.multiply(p, rows.from, rows.to, 0, p.n)
		return
	case tapDirect:
		p.border(w)
		w.multiplyDirect(p, rows)
	case tapAcross:
		w.multiplyAcross(p, rows)
	}
	p.activate(w, rows.from, rows.to, 0, p.n)
}

// border sets the product's right operand, p.b, to a zero-padded version of the convolution's input image. If p.image
// is nil, the caller has already set p.b.
func (p *product) border(w *worker) {
	if p.image != nil {
		p.b = w.image(p.taps, p.image, p.channels)
	}
}

// multiplyDirect computes a range of output channels of a convolution. It reads the image in place, with SIMD vectors
// along the pixels of a row.
func (w *worker) multiplyDirect(p *product, rows interval) {
	for _, g := range groups(rows.len(), w.k.rows) {
		for n := range g.panels {
			w.directRows(p, rows.from+g.first+n*g.rows, g.rows)
		}
	}
}

// directRows computes the output channels [r, r+rows) of a convolution. Each output row is split into strips that are
// as wide as the kernels.
func (w *worker) directRows(p *product, r, rows int) {
	t, g := &w.t, p.taps
	t.a, t.aRow = pointer(p.a, r*p.aRow), uintptr(4*p.aRow)
	t.offsets, t.k = pointer(g.offsetsBytes, 0), p.k
	t.rowBias, t.relu = pointer(p.rowBias, r), flag(p.relu)
	t.cRow, t.cLine, t.bLine = uintptr(4*p.cRow), uintptr(4*g.outW), uintptr(4*g.outRowStep)
	if g.flat == nil {
		w.directLines(p, r, rows, span{to: g.outW, lines: g.outH})
		return
	}
	wide, plane := w.k.width<<(len(w.k.direct[rows-1])-1), g.outH*g.outW
	t.cLine, t.bLine = uintptr(4*wide), uintptr(4*wide)
	w.directLines(p, r, rows, span{to: wide, lines: plane / wide})
	w.directLines(p, r, rows, span{from: plane / wide * wide, to: plane, lines: 1})
}

// directLines computes the output pixels of a convolution that s selects, for the output channels [r, r+rows). It reads
// the image in place, and always uses the widest kernel that fits the remaining columns.
func (w *worker) directLines(p *product, r, rows int, s span) {
	t, kernels := &w.t, w.k.direct[rows-1]
	t.lines = s.lines
	for at := s.from; at < s.to && s.lines > 0; {
		vecs, i := (s.to-at+w.k.width-1)/w.k.width, len(kernels)-1
		for 1<<i > vecs {
			i--
		}
		cols := min(w.k.width<<i, s.to-at)
		w.width(cols)
		t.b, t.c = pointer(p.b, at), pointer(p.c, r*p.cRow+at)
		times := (s.lines<<i*rows + 23) / 24 * max(p.k/tapSteps, 1)
		w.prefetchX.setRange(&t.prefetchX, &t.prefetchXStep, rows*cols*s.lines, times)
		w.prefetchY.setRange(&t.prefetchY, &t.prefetchYStep, rows*cols*s.lines, times)
		kernels[i](t)
		at += cols
	}
}
