package tensor

// weightPart is the part of a weightJob with some channels of a group. in and out are the
// first ones, and tap is the place of the first tap in a filter.
type weightPart struct {
	*weightJob
	w         *worker
	in, ins   int // of x
	out, outs int // of dy
	tap, taps int
	span      int // taps of a row of a tile
	panel     int // columns of a panel
	cols      int // outs that fill vectors
	ahead     ahead
}

func (j *weightJob) weightPart(w *worker, i int) *weightPart {
	c, k := &j.plan.c, w.k
	ic, oc := c.InC/c.Groups, c.OutC/c.Groups
	inCuts, outCuts := pieceCount(ic, j.ins), pieceCount(oc, j.outs)
	group, in, out := i%j.blocks/outCuts/inCuts, i/outCuts%inCuts*j.ins, i%outCuts*j.outs
	outs := interval{out, min(out+j.outs, oc)}.round(i/j.blocks, j.rounds, k.panel())
	p := &w.weight
	*p = weightPart{weightJob: j, w: w, in: group*ic + in, ins: min(j.ins, ic-in), out: group*oc + outs.from, outs: outs.len()}
	p.tap, p.taps = in*c.KH*c.KW, p.ins*c.KH*c.KW
	p.cols = pieces(p.outs, 1, k.width)
	p.span, p.panel = 1, k.panel()
	if c.KW == 3 && c.DilW == 1 && c.StrideW == 1 && j.plan.x.outW > 1 {
		p.span, p.panel = 3, k.width
	}
	return p
}

// wide returns the number of columns of the panel that begins with output channel o.
func (p *weightPart) wide(o int) int { return min(p.panel, p.cols-o) }

// kernels returns the kernels for panels with that many columns.
func (p *weightPart) kernels(wide int) []func(*weigh) {
	return p.w.k.weight[2*flag(p.span > 1)+wide/p.w.k.width-1]
}

// images continues the chains over images n0 to n1, or begins them.
func (p *weightPart) images(n0, n1 int, load bool) {
	c, g := &p.plan.c, &p.plan.x
	plane, size := g.outH*g.outW, p.w.k.weightBlock
	if p.taps <= p.span*len(p.kernels(p.wide(0))) {
		size = p.w.k.weightSmall
	}
	together := max(size/plane, 1)
	if p.ins < c.InC {
		together = 1 // the channels of images do not follow each other
	}
	cuts := min(pieceCount(plane, size), g.outH)
	for n := n0; n < n1; n += together {
		count := min(together, n1-n)
		p.lookAhead(n+count, min(together, p.rows[len(p.rows)-1]-n-count))
		image := p.w.image(g, p.x[(n*c.InC+p.in)*c.H*c.W:], p.ins*count)
		for i := range cuts {
			p.block(image, n, count, g.outH*i/cuts, g.outH*(i+1)/cuts, load || n > n0 || i > 0)
		}
	}
}

// block continues the chains over lines h0 to h1 of some images.
func (p *weightPart) block(image []float32, n, images, h0, h1 int, load bool) {
	c, g, w := &p.plan.c, &p.plan.x, p.w
	plane, size := g.outH*g.outW, (h1-h0)*g.outW
	w.b = grow(w.b, p.panel*size*images)
	w.weigh = weigh{image: pointer(image, h0*g.outRowStep),
		line: 4 * g.outW, lineGap: 4 * (g.outRowStep - g.outW), lines: h1 - h0,
		imageGap: 4 * (p.ins*g.planeStep - (h1-h0)*g.outRowStep), images: images, load: flag(load)}
	for o := 0; o < p.outs; o += p.panel {
		wide, dy := p.wide(o), w.b
		for i := range images {
			if c.YLast {
				w.copyLines(dy[i*size*wide:], wide, p.dy[((n+i)*plane+h0*g.outW)*c.OutC+p.out+o:], c.OutC, wide, size)
			} else {
				p.turn(dy[i*size*wide:], wide, p.dy[((n+i)*c.OutC+p.out+o)*plane+h0*g.outW:], plane, p.outs-o, size)
			}
		}
		w.weigh.dy = pointer(dy, 0)
		p.tiles(w.sum[o*p.taps:], wide, size*images)
	}
}

// tiles continues the sums of a panel over size output elements.
func (p *weightPart) tiles(sums []float32, wide, size int) {
	w, kernels, rows := p.w, p.kernels(wide), p.taps/p.span
	n, step := pieceCount(rows, len(kernels)), 4
	if p.span > 1 {
		step = p.span
	}
	vecs, steps, first, end := p.span*wide/w.k.width, size/step, 0, 0
	for i := range n {
		first, end = end, rows*(i+1)/n
		w.weigh.ahead, w.weigh.aheadStep = p.ahead.take((end-first)*vecs*step/2, steps)
		w.weigh.offsets, w.weigh.sums = pointer(p.plan.x.offsetsBytes, first*p.span), pointer(sums, first*p.span*wide)
		kernels[end-first-1](&w.weigh)
	}
}

// turn transposes n rows of count floats, which lie step apart, into a panel of wide
// columns. It repeats the last column in place of missing ones, so that their sums are no
// new maxima. It writes up to 7 rows after the last.
func (p *weightPart) turn(dst []float32, wide int, src []float32, step, n, count int) {
	w, col := p.w, 0
	for ; w.k.turn != nil && col+16 <= min(n, wide); col += 16 {
		w.p = pack{dst: pointer(dst, col), dstStep: uintptr(4 * wide), src: pointer(src, col*step), srcStep: uintptr(4 * step),
			first: 1, mask: w.k.masks8[count%4], n: count}
		w.p.ahead, w.p.aheadStep = p.ahead.take(8*turnCycles, count/8)
		w.k.turn(&w.p)
	}
	for ; col < wide; col += 8 {
		for r := range w.rows {
			w.rows[r] = &src[min(col+r, n-1)*step]
		}
		w.transpose(dst[col:], wide, count)
	}
}

// ahead is memory that will be needed soon, in two pieces. Kernels prefetch it while they
// compute.
type ahead struct {
	at, left [2]int
	rate     float32 // bytes in a cycle
}

// turnCycles estimates the cycles for transposing 16 columns of one element.
const turnCycles = 4

// lookAhead chooses what to prefetch during a block: the next images.
func (p *weightPart) lookAhead(n, images int) {
	c, plane := &p.plan.c, p.plan.x.outH*p.plan.x.outW
	p.ahead = ahead{}
	p.ahead.piece(0, p.dy, (n*c.OutC+p.out)*plane, images*p.outs*plane)
	p.ahead.piece(1, p.x, (n*c.InC+p.in)*c.H*c.W, images*p.ins*c.H*c.W)
	vecs := p.cols / p.w.k.width
	cycles := images * plane * vecs * (p.taps/2 + turnCycles)
	p.ahead.rate = float32(p.ahead.left[0]+p.ahead.left[1]) / float32(max(cycles, 1))
}

func (a *ahead) piece(i int, of []float32, from, n int) {
	a.at[i], a.left[i] = int(uintptr(start(of)))+4*from, 4*n
}

// take returns the first address to prefetch during a number of steps, which take that many
// cycles each, and the distance to the next.
func (a *ahead) take(cycles, steps int) (at uintptr, step int) {
	i := flag(a.left[0] <= 0)
	at, step = uintptr(a.at[i]), int(float32(cycles)*a.rate)
	a.at[i] += step * steps
	a.left[i] -= step * steps
	return at, step
}
