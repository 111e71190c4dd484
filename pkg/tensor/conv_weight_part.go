package tensor

// weightPart is the piece of a convolution's weight gradient that one thread computes at a time. It covers a range of
// input channels and a range of output channels of one group. Its "tap" field is the index, within a filter, of the
// first weight that it covers.
type weightPart struct {
	*weightJob
	w         *worker
	in, ins   int // in is the index of the first input channel, and ins is the number of input channels.
	out, outs int // out is the index of the first output channel, and outs is the number of output channels.
	tap, taps int
	span      int // span is the number of adjacent filter taps that the kernel processes together: 1 or 3.
	panel     int // panel is the number of output channels that one kernel call computes.
	cols      int // cols is the number of output channels, rounded up to a multiple of the SIMD vector width.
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

// wide returns the width of the panel (the group of output channels that one kernel call computes) that begins with
// output channel o.
func (p *weightPart) wide(o int) int { return min(p.panel, p.cols-o) }

// kernels returns the weight gradient kernels that compute the given number of output channels at once.
func (p *weightPart) kernels(wide int) []func(*weigh) {
	return p.w.k.weight[2*flag(p.span > 1)+wide/p.w.k.width-1]
}

// images accumulates the weight gradient of the images [n0, n1) in the worker's sums. If load is false, the sums start
// from zero.
func (p *weightPart) images(n0, n1 int, load bool) {
	c, g := &p.plan.c, &p.plan.x
	plane, size := g.outH*g.outW, p.w.k.weightBlock
	if p.taps <= p.span*len(p.kernels(p.wide(0))) {
		size = p.w.k.weightSmall
	}
	together := max(size/plane, 1)
	if p.ins < c.InC {
		together = 1 // Process one image at a time, because a subset of the channels is not contiguous across images.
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

// block accumulates the weight gradient for the output rows [h0, h1) of several images, starting at image n. If load is
// false, the sums start from zero.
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

// tiles accumulates the weight gradient of one panel of output channels over size output pixels. Each kernel call
// handles a few filter taps.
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

// turn transposes a block of src into a panel in dst. The block has n rows, which are step elements apart, and the last
// argument is the length of a row. The argument "wide" is the number of columns in the panel.
//
// If the panel has more than n columns, the last column is repeated, so that the unused columns cannot raise the
// recorded maximum of the gradient. turn may write up to 7 rows past the end of the panel.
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

// ahead tracks two memory ranges that will be needed soon. The kernels prefetch them while they compute.
type ahead struct {
	at, left [2]int
	rate     float32 // rate is the prefetch rate, in bytes per CPU cycle.
}

// turnCycles is the estimated number of CPU cycles needed to transpose 16 channels of one pixel.
const turnCycles = 4

// lookAhead schedules x and dy of the next images, starting at image n, to be prefetched while the current ones are
// computed.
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

// take returns the start address and the address increment for the prefetches of one kernel call, and records that this
// memory has been prefetched. steps is the number of prefetches in the call, and cycles is the estimated number of CPU
// cycles between two of them.
func (a *ahead) take(cycles, steps int) (at uintptr, step int) {
	i := flag(a.left[0] <= 0)
	at, step = uintptr(a.at[i]), int(float32(cycles)*a.rate)
	a.at[i] += step * steps
	a.left[i] -= step * steps
	return at, step
}
