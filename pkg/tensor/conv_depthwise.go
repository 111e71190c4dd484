package tensor

// A depthwise convolution is computed for 16 channels and a band of rows at a time. The kernel reads all offsets from
// tables, so a single kernel serves every filter size, stride and dilation. It also serves all three passes. For y and
// dx, each sum runs over the filter taps of one pixel. For dw, each sum runs over the pixels of one tap.

// stencilGroup is the number of independent sums that the depthwise kernel computes at once.
const stencilGroup = 10

// maxBlockPlane is the maximum number of pixels in a padded image for the depthwise kernel. Up to this size, byte
// offsets into a block of 16 channels are certain to fit in an int32.
const maxBlockPlane = 1 << 24

// depthwise reports whether the convolution uses the depthwise kernel. That requires one filter per channel and at
// least 16 channels. Images with a single row, as in conv1d, are excluded, because they fill SIMD vectors well in their
// own layout.
func (c *Conv) depthwise() bool {
	return c.Groups >= blockWidth && c.InC == c.Groups && c.OutC == c.Groups && c.H > 1 &&
		(c.H+2*c.PadH+c.DilH*c.KH+c.StrideH)*(c.W+2*c.PadW+c.DilW*c.KW) <= maxBlockPlane
}

// depthwisePass is the plan for computing either the output or the input gradient of a depthwise convolution.
type depthwisePass struct {
	in     padding
	images // The embedded field describes the shape and layout of the result.
	// The result is computed in horizontal bands. rows is the height of a band, and inRows is the number of padded
	// input rows that a band reads. advance is the distance, in input rows, from the start of one band to the start of
	// the next.
	rows, inRows, advance int
	phases                []depthwisePhase
	// direct is set if both the input and the result are channels-last, so that the kernel can write the result in
	// place. direct[0] holds the kernel's offset tables for a full band of rows. direct[1] holds them for the last
	// band, which may be shorter.
	direct *[2][]depthwisePhase
}

// depthwisePhase is a set of result pixels of a depthwise convolution that are all computed from the same filter taps
// (filter positions). It lies within one band of rows. Only the input gradient of a strided convolution has several
// phases.
//
// A phase covers every stride-th row, starting at the row in the "first" field. The "width" field is the number of its
// pixels in each of these rows.
type depthwisePhase struct {
	first, stride, width int
	// These are the kernel's tables of byte offsets for inputs, outputs and filter taps; see stencil.
	ins, outs, taps []int32
	kernel          []int // kernel holds the index in the filter of each tap of the phase.
}

// bandRows splits an image of height x width pixels into horizontal bands of about equal size, and returns the number
// of rows per band. Channels-last bands may be smaller, because the current and the next band must fit in L2 with all
// their channels.
func (k *kernels) bandRows(c *Conv, height, width int) int {
	most := k.depthwiseBand
	if c.XLast || c.YLast {
		most = min(max(most*blockWidth/c.InC, c.KH*c.W), most)
	}
	return pieceCount(height, pieceCount(height*width, most))
}

// wholeGroups pads offsets to a multiple of stencilGroup by repeating the last offset, because the kernel always
// computes that many sums at once.
func wholeGroups(offsets []int32) []int32 {
	for len(offsets)%stencilGroup != 0 {
		offsets = append(offsets, offsets[len(offsets)-1])
	}
	return offsets
}

func depthwiseForward(c Conv, k *kernels) depthwisePass {
	p := depthwisePass{in: padding{c.xImages(), c.PadH, c.PadW, c.W + 2*c.PadW}, images: c.yImages()}
	p.rows = k.bandRows(&c, p.height, p.width*c.StrideH*c.StrideW)
	p.inRows, p.advance = (p.rows-1)*c.StrideH+(c.KH-1)*c.DilH+1, p.rows*c.StrideH
	ph := depthwisePhase{stride: 1, width: p.width,
		ins:  wholeGroups(blockOffsets(0, p.rows, c.StrideH*p.in.cols, p.width, c.StrideW)),
		outs: wholeGroups(blockOffsets(0, 1, 0, max(p.rows*p.width, c.KH*c.KW), 1)),
		taps: wholeGroups(blockOffsets(0, c.KH, c.DilH*p.in.cols, c.KW, c.DilW))}
	for i := range c.KH * c.KW {
		ph.kernel = append(ph.kernel, i)
	}
	p.phases = []depthwisePhase{ph}
	p.planDirect()
	return p
}

func depthwiseInput(c Conv, k *kernels) depthwisePass {
	all := outputPhases(c)
	p := depthwisePass{in: padding{c.yImages(), all[0].top, all[0].left, all[0].rowStep}, images: c.xImages()}
	p.advance = pieceCount(k.bandRows(&c, c.H, c.W), c.StrideH)
	p.rows, p.inRows = p.advance*c.StrideH, p.advance
	for _, from := range all {
		ph := depthwisePhase{first: from.h0, stride: c.StrideH, width: from.outW, kernel: from.kernel,
			ins:  wholeGroups(blockOffsets(0, p.advance, p.in.cols, from.outW, 1)),
			outs: wholeGroups(blockOffsets(from.h0*c.W+from.w0, p.advance, c.StrideH*c.W, from.outW, c.StrideW))}
		for _, at := range from.offsets {
			ph.taps = append(ph.taps, at*blockBytes)
			p.inRows = max(p.inRows, int(at)/p.in.cols+p.advance)
		}
		p.phases = append(p.phases, ph)
	}
	p.planDirect()
	return p
}

// depthwiseJob computes y or dx of a depthwise convolution. The unit of work is 16 channels of one band of rows. Units
// are ordered by image, band and channel, and each thread gets a consecutive range of them.
type depthwiseJob struct {
	convCall
	parts int
}

func (e *Engine) runDepthwise(call *convCall) {
	j, c := &e.depthwise, &call.plan.c
	*j = depthwiseJob{convCall: *call}
	j.parts = partsOf(j.n*c.InC*c.H*c.W, e.k.eachPart, min(j.n*pieceCount(c.InC, blockWidth), 4*e.threads))
	e.pool.run(j, j.parts)
	*j = depthwiseJob{}
}

func (j *depthwiseJob) part(w *worker, i int) {
	p := &j.plan.depthwise[j.kind]
	if p.direct != nil {
		j.directPart(w, i)
		return
	}
	blocks, bands := pieceCount(p.channels, blockWidth), pieceCount(p.height, p.rows)
	all := interval{0, j.n * bands * blocks}.piece(i, j.parts)
	for at := all.from; at < all.to; at++ {
		j.block(w, at/blocks/bands, at/blocks%bands, at%blocks*blockWidth)
	}
}

// block computes one band of rows of image n for 16 channels. The last argument is the index of the first of these
// channels.
func (j *depthwiseJob) block(w *worker, n, band, first int) {
	c, p := &j.plan.c, &j.plan.depthwise[j.kind]
	taps, rows := c.KH*c.KW, min(p.rows, p.height-band*p.rows)
	filters := w.depthwiseFilters(p, j.w[first*taps:], min(blockWidth, c.InC-first), taps)
	w.blocks.out = grow(w.blocks.out, (p.rows*p.width+stencilGroup)*blockWidth)
	in := w.loadBlock(&p.in, j.src, n, first, band*p.advance, p.inRows)
	s := &w.stencil
	*s = stencil{x: start(in), y: start(w.blocks.out)}
	for i := range p.phases {
		ph := &p.phases[i]
		s.w, s.ins, s.outs, s.taps, s.k = start(filters), start(ph.ins), start(ph.outs), start(ph.taps), len(ph.kernel)
		s.groups = pieceCount(phaseSize(rows, ph.first, ph.stride)*ph.width, stencilGroup)
		if s.groups > 0 {
			w.k.depthwise(s)
		}
		filters = filters[len(ph.kernel)*blockWidth:]
	}
	at := band * p.rows * p.width
	j.storeBlock(w, &p.images, w.blocks.out, n, first, interval{at, at + rows*p.width})
}

// depthwiseFilters returns a copy of the filters of up to 16 channels, in which the channels are interleaved. The
// weights are arranged in the order in which the plan p reads them.
func (w *worker) depthwiseFilters(p *depthwisePass, filters []float32, channels, taps int) []float32 {
	w.blocks.filters = grow(w.blocks.filters, 2*taps*blockWidth)
	ordered, stored := w.blocks.filters, w.blocks.filters[taps*blockWidth:]
	w.interleave(stored, 0, filters, planes{channels, taps, 1, 0, taps})
	for i := range p.phases {
		for _, tap := range p.phases[i].kernel {
			*(*pixel)(ordered) = pixel(stored[tap*blockWidth:])
			ordered = ordered[blockWidth:]
		}
	}
	return w.blocks.filters
}

// depthwisePart computes the weight gradient of a depthwise convolution for the i-th range of channels.
func (j *weightJob) depthwisePart(w *worker, i int) {
	c := &j.plan.c
	all, taps := interval{0, c.InC}.alignedPiece(i, j.blocks, blockWidth), c.KH*c.KW
	// Reserve extra sums per channel, because the kernel always writes whole groups of stencilGroup sums.
	each := taps + stencilGroup
	w.spare, w.sum = grow(w.spare, pieces(all.len(), 1, blockWidth)*each), grow(w.sum, all.len()*taps)
	sums := w.spare
	store := func(dst []float32) {
		for ch := 0; ch < all.len(); ch += blockWidth {
			w.deinterleave(dst[ch*taps:], taps, sums[ch*each:], min(blockWidth, all.len()-ch), taps)
		}
	}
	// A float32 gradient is accumulated over all images at once, starting from its current values.
	if j.dst.Float != nil {
		grad := j.dst.Float[all.from*taps:]
		for ch := 0; ch < all.len(); ch += blockWidth {
			w.interleave(sums[ch*each:], 0, grad[ch*taps:], planes{min(blockWidth, all.len()-ch), taps, 1, 0, taps})
		}
		j.depthwiseImages(w, sums, all, j.rows[0], j.rows[len(j.rows)-1])
		store(grad)
		return
	}
	// An integer gradient is summed from zero and quantized separately for each lane (slice of the batch).
	for lane := range len(j.rows) - 1 {
		clear(sums)
		j.depthwiseImages(w, sums, all, j.rows[lane], j.rows[lane+1])
		store(w.sum)
		top := &w.tops[lane*laneWidth]
		*top = w.quantize(j.dst.Int[all.from*taps:all.to*taps], w.sum[:all.len()*taps], j.dst.Scale, *top)
	}
}

// depthwiseImages adds the weight gradients of the images [n0, n1) to sums, for the given channels.
func (j *weightJob) depthwiseImages(w *worker, sums []float32, channels interval, n0, n1 int) {
	c, p := &j.plan.c, &j.plan.depthwise[convForward]
	ph, each := &p.phases[0], c.KH*c.KW+stencilGroup
	w.blocks.out = grow(w.blocks.out, p.rows*p.width*blockWidth)
	for n := n0; n < n1; n++ {
		for band := range pieceCount(p.height, p.rows) {
			rows := interval{band * p.rows, min((band+1)*p.rows, p.height)}
			for ch := channels.from; ch < channels.to; ch += blockWidth {
				in := w.loadBlock(&p.in, j.x, n, ch, band*p.advance, p.inRows)
				w.loadRows(w.blocks.out, p.width*blockWidth, &p.images, j.dy, n, ch, rows)
				s := &w.stencil
				*s = stencil{x: start(in), y: start(sums[(ch-channels.from)*each:]), ins: start(ph.taps), outs: start(ph.outs),
					k: p.width, groups: len(ph.taps) / stencilGroup, load: 1}
				p.lookAhead(s, j.x, j.dy, n, band, ch, s.groups*rows.len())
				for at := 0; at < rows.len()*p.width; at += p.width {
					s.w, s.taps = start(w.blocks.out[at*blockWidth:]), start(ph.ins[at:])
					w.k.depthwise(s)
				}
			}
		}
	}
}
