package tensor

import "slices"

// convJob computes y or dx of a general convolution, as one matrix product per image and group. Threads divide the
// images. If there are more threads than images, they also divide the groups or channels of an image.
type convJob struct {
	convCall // convCall holds the convolution's operands. For the input gradient, its weights w are transposed.
	// These are the numbers of ranges into which the images, the groups and the channels of a group are split for the
	// threads.
	imageCuts, groupCuts, channelCuts int
	rounds                            int // rounds is the number of shrinking pieces into which each range of images is split, for load balancing.

	filters []float32 // filters holds the weights, packed for the kernels that vectorize across channels.
	packed  int       // packed is the number of elements that the packed weights of one channel group occupy.
	// banded means that the kernels may skip the filter taps (filter positions) that read only zero padding. The packed
	// weights then also include copies of the filters without those taps.
	banded bool
}

func (e *Engine) runConv(call *convCall) {
	j, c := &e.conv, &call.plan.c
	*j = convJob{convCall: *call, imageCuts: min(call.n, e.threads)}
	work, images := c.OutC*c.OutH()*c.OutW()*c.depth(), j.n/j.imageCuts
	each := threadsFor(work, e.k.workPart, pieceCount(e.threads, j.n))
	j.rounds = e.roundsOf(partsOf(images*work, e.k.workPart, images))
	j.groupCuts = min(each, c.Groups)
	j.channelCuts = min(pieceCount(each, j.groupCuts), pieceCount(j.channels(), e.k.panel()))
	if j.kind == convInput {
		j.w = e.transposeFilters(j.plan, j.w)
	}
	e.packFilters(j)
	e.pool.run(j, j.rounds*j.imageCuts*j.groupCuts*j.channelCuts)
	*j = convJob{}
}

func (j *convJob) part(w *worker, i int) {
	images := interval{0, j.n}.part(i/j.channelCuts/j.groupCuts, j.imageCuts, j.rounds)
	groups := interval{0, j.plan.c.Groups}.piece(i/j.channelCuts%j.groupCuts, j.groupCuts)
	channels := interval{0, j.channels()}.alignedPiece(i%j.channelCuts, j.channelCuts, w.k.panel())
	for n := images.from; n < images.to; n++ {
		for g := groups.from; g < groups.to; g++ {
			if j.kind == convForward {
				j.forward(w, n, g, channels)
			} else {
				j.input(w, n, g, channels)
			}
		}
	}
}

// forward computes the given output channels of one group of image n.
func (j *convJob) forward(w *worker, n, group int, channels interval) {
	c, g := &j.plan.c, &j.plan.y
	ic, oc, out := c.InC/c.Groups, c.OutC/c.Groups, g.outH*g.outW
	first := n*c.OutC + group*oc
	p := &w.product
	*p = product{m: oc, n: out, k: ic * c.KH * c.KW, a: j.w[group*oc*c.depth():], aRow: c.depth(), aCol: 1,
		c: j.dst[first*out:], cRow: out, act: j.act}
	if j.act == ActReLU {
		p.act, p.relu = ActNone, true
	}
	if j.bias != nil {
		p.rowBias = j.bias[group*oc:]
	}
	p.image, p.channels, p.taps = j.src[(n*c.InC+group*ic)*c.H*c.W:], ic, g
	p.filters, p.banded = j.groupFilters(w.k, g, oc, group), j.banded
	w.prefetchX, w.prefetchY = j.next(j.src, n, group, ic*c.H*c.W, oc*out), j.next(j.dst, n, group, oc*out, oc*out)
	w.multiplyTaps(p, channels)
}

// input computes the given channels of dx for one group of image n.
//
// A strided convolution needs one product per phase, that is, per position modulo the stride. The phases that belong to
// the same rows of dx are computed into a buffer and then interleaved. With stride 1 there is only one phase, which is
// written directly to dx.
func (j *convJob) input(w *worker, n, group int, channels interval) {
	c := &j.plan.c
	ic, oc, out := c.InC/c.Groups, c.OutC/c.Groups, c.OutH()*c.OutW()
	dx := j.dst[(n*c.InC+group*ic)*c.H*c.W:][:ic*c.H*c.W]
	dy := j.src[(n*c.OutC+group*oc)*out:]
	w.prefetchX, w.prefetchY = j.next(j.src, n, group, oc*out, len(dx)), j.next(j.dst, n, group, len(dx), len(dx))
	whole := c.StrideH == 1 && c.StrideW == 1
	one, run := len(j.plan.phases) == 1, min(c.StrideW, c.W)
	// If a strided convolution needs several matrix products (phases), pad dy once here so that they share the copy.
	// With a single product, dy is padded later, and only if the chosen kernel needs that.
	var img []float32
	if !one {
		img = w.image(&j.plan.phases[0].grid, dy, oc)
	}
	for first := 0; first < len(j.plan.phases); first += run {
		phases, to := j.plan.phases[first:first+run], dx
		if empty(phases) {
			clearLines(dx, &phases[0], c, channels)
			continue
		}
		if !whole {
			w.spare = grow(w.spare, ic*phases[0].outH*c.W)
			to = w.spare
		}
		for i := range phases {
			ph := &phases[i]
			size := ph.outH * ph.outW
			p := &w.product
			*p = product{m: ic, n: size, k: ph.k, a: j.w[group*oc*c.depth()+ph.at:], aRow: ph.k, aCol: 1, c: to, cRow: size}
			if ph.k == 0 {
				clear(to[channels.from*size : channels.to*size])
			} else {
				p.b, p.taps = img, &ph.grid
				if one {
					p.image, p.channels = dy, oc
				}
				p.filters, p.banded = j.groupFilters(w.k, &ph.grid, ic, group), j.banded
				w.multiplyTaps(p, channels)
			}
			to = to[ic*size:]
		}
		if !whole {
			w.join(dx, w.spare, phases, c, channels)
		}
	}
}

// empty reports whether the elements of the input gradient that the given phases cover are all zero, because no filter
// tap reads them. For example, a 1 x 1 filter with stride 2 never reads every other input row.
func empty(phases []phase) bool {
	return !slices.ContainsFunc(phases, func(p phase) bool { return p.k > 0 })
}

// clearLines sets the rows of dx that belong to phase p to +0. It is used for input rows that the convolution never
// reads.
func clearLines(dx []float32, p *phase, c *Conv, channels interval) {
	for ch := channels.from; ch < channels.to; ch++ {
		for h := range p.outH {
			clear(dx[(ch*c.H+p.h0+h*c.StrideH)*c.W:][:c.W])
		}
	}
}

// join assembles rows of the input gradient dx of a strided convolution. The columns were computed in separate phases,
// one for each column index modulo the stride, and src holds these phases one after another. join interleaves them.
// part is the range of channels to copy.
func (w *worker) join(dx, src []float32, phases []phase, c *Conv, part interval) {
	high, channels := phases[0].outH, c.InC/c.Groups
	for ch := part.from; ch < part.to; ch++ {
		for h := range high {
			line, from := dx[(ch*c.H+phases[0].h0+h*c.StrideH)*c.W:][:c.W], 0
			if len(phases) == 2 {
				odds := phases[1].outW
				v := w.resetVec(odds)
				v.p, v.x = start(line), start(src[(ch*high+h)*phases[0].outW:])
				v.y = start(src[channels*high*phases[0].outW+(ch*high+h)*odds:])
				w.k.opJoin(v)
				if odds < phases[0].outW {
					line[2*odds] = src[(ch*high+h)*phases[0].outW+odds]
				}
				continue
			}
			for i := range phases {
				wide := phases[i].outW
				for k, x := range src[from+(ch*high+h)*wide:][:wide] {
					line[phases[i].w0+k*c.StrideW] = x
				}
				from += channels * high * wide
			}
		}
	}
}

// image returns x in the padded layout that g describes. That is x itself if no padding or reordering is needed, and
// otherwise a copy in w.img.
func (w *worker) image(g *grid, x []float32, channels int) []float32 {
	if g.borderless {
		return x
	}
	n := channels * g.planeStep
	// The zeros of the padding stay in place between calls, so clear the buffer only if the layout changes.
	if w.imageOf != g || len(w.img) < n+slack {
		w.img = grow(w.img, n)
		clear(w.img)
		w.imageOf = g
	}
	if g.flat != nil {
		w.copyFlat(g, x, channels)
		return w.img
	}
	if g.split == 1 {
		w.copyPlanes(g, x, channels)
		return w.img
	}
	for ch := range channels {
		w.splitPlane(g, w.img[ch*g.planeStep+g.top*g.rowStep:], x[ch*g.height*g.width:][:g.height*g.width])
	}
	return w.img
}

// copyPlanes copies each channel of the image x into the interior of the padded buffer w.img.
func (w *worker) copyPlanes(g *grid, x []float32, channels int) {
	for ch := range channels {
		w.copyLines(w.img[ch*g.planeStep+g.top*g.rowStep+g.left:], g.rowStep, x[ch*g.height*g.width:], g.width, g.width, g.height)
	}
}

// copyLines copies the given number of rows, each of n floats, from src to dst. The kernels write up to 7 zeros past
// the end of each row. The last columns are therefore copied first, so that these zeros cannot overwrite finished data
// in the next row.
func (w *worker) copyLines(dst []float32, dstStep int, src []float32, srcStep, n, lines int) {
	for at := (n - 1) / 32 * 32; at >= 0; at -= 32 {
		wide := min(32, n-at)
		w.p.dst, w.p.dstStep = pointer(dst, at), uintptr(4*dstStep)
		w.p.src, w.p.srcStep = pointer(src, at), uintptr(4*srcStep)
		w.p.mask, w.p.n = w.k.masks8[(wide-1)%8+1], lines
		w.k.copy[(wide-1)/8](&w.p)
	}
}

// splitPlane copies one channel of an image for a strided convolution, grouping the columns by their index modulo the
// stride. It skips the rows that the convolution never reads.
func (w *worker) splitPlane(g *grid, dst, src []float32) {
	// Divide only once, outside the loop, because a division takes longer than copying a short row.
	remainder, firstPart, firstAt := g.top%len(g.read), g.left%g.split, g.left/g.split
	for h := range g.height {
		read := g.read[remainder]
		remainder++
		if remainder == len(g.read) {
			remainder = 0
		}
		if !read {
			continue
		}
		row, line, part, at := dst[h*g.rowStep:], src[h*g.width:][:g.width], firstPart, firstAt
		if g.split == 2 {
			v := w.resetVec(len(line) / 2)
			v.x, v.p, v.q = start(line), start(row[part*g.wide+at:]), start(row[(1-part)*g.wide+at+part:])
			w.k.opSplit(v)
			if len(line)%2 == 1 {
				row[part*g.wide+at+len(line)/2] = line[len(line)-1]
			}
			continue
		}
		for _, v := range line {
			row[part*g.wide+at] = v
			part++
			if part == g.split {
				part, at = 0, at+1
			}
		}
	}
}

// packTaps copies the rows [k0, k1) and columns [j0, j1) of the im2col matrix from the image into one panel. It copies
// 16 columns at a time where they are contiguous in the image.
func (w *worker) packTaps(p *product, panel []float32, k0, k1, j0, j1 int) {
	g, n := p.taps, j1-j0
	wide := (n + w.k.width - 1) / w.k.width * w.k.width
	for i := 0; i < wide; {
		dst, j := panel[i:], j0+i
		w.p = pack{dst: pointer(dst, 0), dstStep: uintptr(4 * wide), src: pointer(p.b, 0), offsets: pointer(g.offsetsBytes, k0), n: k1 - k0}
		h, c := j/g.outW, j%g.outW
		w.p.first = 4 * (h*g.outRowStep + c)
		switch side := min(g.outW-c, n-i); {
		case side >= 16:
			w.k.line[1](&w.p)
			i += 16
		case side >= 8:
			w.k.line[0](&w.p)
			i += 8
		default:
			w.packEight(g, j, max(min(8, n-i), 0))
			i += 8
		}
	}
}

// packEight copies the im2col columns of n <= 8 output pixels, starting at pixel j. It uses two masked loads if the
// pixels span at most two output rows, and a gather otherwise.
func (w *worker) packEight(g *grid, j, n int) {
	h, c := j/g.outW, j%g.outW
	one := min(n, g.outW-c)
	if n-one > g.outW {
		for i := range w.columns {
			at := j + min(i, n-1)
			w.columns[i] = int32(4 * (at/g.outW*g.outRowStep + at%g.outW))
		}
		w.p.columns = pointer(w.columns[:], 0)
		w.k.gather(&w.p)
		return
	}
	for i := range 8 {
		w.mask[0][i] = -int32(flag(i < one))
		w.mask[1][i] = -int32(flag(i >= one && i < n))
	}
	w.p.mask, w.p.mask2 = pointer(w.mask[0][:], 0), pointer(w.mask[1][:], 0)
	w.p.second = 4 * ((h+1)*g.outRowStep - one)
	w.k.taps(&w.p)
}
