package tensor

// tapForm is a way to compute a product whose B consists of the taps of an image.
type tapForm int

const (
	tapPanels tapForm = iota // copies taps into panels
	tapDirect                // reads the image where it is; vectors are places of a line
	tapAcross                // reads the image where it is; vectors are channels
)

// far returns whether chains are so long, and the image so large, that what a tile reads
// does not stay in the caches.
func (g *grid) far(k *kernels) bool {
	last := len(g.offsets) - 1
	return last >= k.directDepth && int(g.offsets[last]) > k.directImage
}

// tapForm chooses the fastest way for m channels.
func (k *kernels) tapForm(g *grid, m, depth int) tapForm {
	form, _ := k.tapCost(g, m, depth)
	return form
}

// tapCost also returns what the planes cost, in multiply-adds, those of missing elements
// included. The copy into panels costs as much as about six channels, the loads and address
// sums of places that are not aligned one product in fifteen. A tile across channels is
// transposed, which costs as much as four steps of k; with one vector of channels it needs 17
// loads for 16 products, unless taps are threes. Only panels may read a borderless image,
// which belongs to the caller: the other forms read past the end of a line. Flat planes are
// for vectors of places alone.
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

// multiplyTaps computes some rows of C, where B consists of the taps of an image.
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

// border stores the image with its border in b, unless that has been done.
func (p *product) border(w *worker) {
	if p.image != nil {
		p.b = w.image(p.taps, p.image, p.channels)
	}
}

// multiplyDirect computes some rows of C, with vectors of places.
func (w *worker) multiplyDirect(p *product, rows interval) {
	for _, g := range groups(rows.len(), w.k.rows) {
		for n := range g.panels {
			w.directRows(p, rows.from+g.first+n*g.rows, g.rows)
		}
	}
}

// directRows computes rows r to r+rows of C. It cuts the lines of a plane into strips as
// wide as the kernels.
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

// directLines computes rows r to r+rows of columns of lines.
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
