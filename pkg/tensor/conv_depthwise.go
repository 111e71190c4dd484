package tensor

// A depthwise convolution computes bands of rows of channel blocks. One kernel serves all
// filter sizes, strides and dilations, since it takes places from tables, and all three passes:
// for y and dx a chain runs over the taps of a pixel, and for dw over the pixels of a tap.

// stencilGroup is the number of chains that the kernel computes at once.
const stencilGroup = 10

// maxBlockPlane is the largest number of pixels in a padded plane whose channel block has
// offsets that certainly fit into int32.
const maxBlockPlane = 1 << 24

// depthwise returns whether the convolution has one filter per channel, and enough channels for
// a channel block. Planes of a single row, as in conv1d, fill vectors as they are.
func (c *Conv) depthwise() bool {
	return c.Groups >= blockWidth && c.InC == c.Groups && c.OutC == c.Groups && c.H > 1 &&
		(c.H+2*c.PadH+c.DilH*c.KH+c.StrideH)*(c.W+2*c.PadW+c.DilW*c.KW) <= maxBlockPlane
}

// depthwisePass describes how y or dx is computed.
type depthwisePass struct {
	in            padding
	height, width int // of the result
	// A band has rows of the result and reads inRows padded rows. Those of the next band
	// begin advance rows later.
	rows, inRows, advance int
	phases                []depthwisePhase
}

// depthwisePhase has the pixels of a band that have the same taps: width in each of the rows
// first, first+stride, ….
type depthwisePhase struct {
	first, stride, width int
	ins, outs, taps      []int32 // see stencil
	kernel               []int   // places of its taps in a filter
}

// bandRows cuts height rows of width pixels into bands of about equal size and returns the
// rows of one.
func (k *kernels) bandRows(height, width int) int {
	return pieceCount(height, pieceCount(height*width, k.depthwiseBand))
}

// wholeGroups repeats the last offset until the kernel's last group of chains is full.
func wholeGroups(offsets []int32) []int32 {
	for len(offsets)%stencilGroup != 0 {
		offsets = append(offsets, offsets[len(offsets)-1])
	}
	return offsets
}

func depthwiseForward(c Conv, k *kernels) depthwisePass {
	p := depthwisePass{in: padding{c.H, c.W, c.PadH, c.PadW, c.W + 2*c.PadW}, height: c.OutH(), width: c.OutW()}
	p.rows = k.bandRows(p.height, p.width*c.StrideH*c.StrideW)
	p.inRows, p.advance = (p.rows-1)*c.StrideH+(c.KH-1)*c.DilH+1, p.rows*c.StrideH
	ph := depthwisePhase{stride: 1, width: p.width,
		ins:  wholeGroups(blockOffsets(0, p.rows, c.StrideH*p.in.cols, p.width, c.StrideW)),
		outs: wholeGroups(blockOffsets(0, 1, 0, max(p.rows*p.width, c.KH*c.KW), 1)),
		taps: wholeGroups(blockOffsets(0, c.KH, c.DilH*p.in.cols, c.KW, c.DilW))}
	for i := range c.KH * c.KW {
		ph.kernel = append(ph.kernel, i)
	}
	p.phases = []depthwisePhase{ph}
	return p
}

func depthwiseInput(c Conv, k *kernels) depthwisePass {
	all := outputPhases(c)
	p := depthwisePass{in: padding{c.OutH(), c.OutW(), all[0].top, all[0].left, all[0].rowStep}, height: c.H, width: c.W}
	p.advance = pieceCount(k.bandRows(c.H, c.W), c.StrideH)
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
	return p
}

// depthwiseJob computes y or dx. A part is a run of channel blocks, image after image.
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
	c := &j.plan.c
	blocks := pieceCount(c.InC, blockWidth)
	for at := j.n * blocks * i / j.parts; at < j.n*blocks*(i+1)/j.parts; at++ {
		first := at % blocks * blockWidth
		j.block(w, at/blocks, first, min(blockWidth, c.InC-first))
	}
}

// block computes some channels of image n, beginning with first.
func (j *depthwiseJob) block(w *worker, n, first, channels int) {
	c, p := &j.plan.c, &j.plan.depthwise[j.kind]
	plane, taps := p.height*p.width, c.KH*c.KW
	src, dst := j.src[(n*c.InC+first)*p.in.height*p.in.width:], j.dst[(n*c.InC+first)*plane:]
	filters := w.depthwiseFilters(p, j.w[first*taps:], channels, taps)
	w.blocks.out = grow(w.blocks.out, (p.rows*p.width+stencilGroup)*blockWidth)
	for band := range pieceCount(p.height, p.rows) {
		rows, at := min(p.rows, p.height-band*p.rows), 0
		in := w.loadBlock(&p.in, src, channels, band*p.advance, p.inRows)
		for i := range p.phases {
			ph := &p.phases[i]
			w.stencil = stencil{x: start(in), w: start(filters[at:]), y: start(w.blocks.out), ins: start(ph.ins), outs: start(ph.outs),
				taps: start(ph.taps), k: len(ph.kernel), groups: pieceCount(phaseSize(rows, ph.first, ph.stride)*ph.width, stencilGroup)}
			if w.stencil.groups > 0 {
				w.k.depthwise(&w.stencil)
			}
			at += len(ph.kernel) * blockWidth
		}
		j.storeBlock(w, dst[band*p.rows*p.width:], plane, w.blocks.out, first, channels, rows*p.width)
	}
}

// depthwiseFilters returns filters as a channel block, with taps in the order of the phases.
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

// depthwisePart computes the gradient of the filters of channel block i.
func (j *weightJob) depthwisePart(w *worker, i int) {
	c := &j.plan.c
	first, taps := i*blockWidth, c.KH*c.KW
	channels := min(blockWidth, c.InC-first)
	w.blocks.filters = grow(w.blocks.filters, (taps+stencilGroup)*blockWidth)
	sums := w.blocks.filters[:(taps+stencilGroup)*blockWidth]
	if j.dst.Float != nil {
		w.interleave(sums, 0, j.dst.Float[first*taps:], planes{channels, taps, 1, 0, taps})
		j.depthwiseImages(w, sums, first, channels, j.rows[0], j.rows[len(j.rows)-1])
		w.deinterleave(j.dst.Float[first*taps:], taps, sums, channels, taps)
		return
	}
	w.sum = grow(w.sum, channels*taps)
	for lane := range len(j.rows) - 1 {
		clear(sums)
		j.depthwiseImages(w, sums, first, channels, j.rows[lane], j.rows[lane+1])
		w.deinterleave(w.sum, taps, sums, channels, taps)
		top := &w.tops[lane*laneWidth]
		*top = w.quantize(j.dst.Int[first*taps:][:channels*taps], w.sum[:channels*taps], j.dst.Scale, *top)
	}
}

// depthwiseImages continues the chains of a channel block over images n0 to n1.
func (j *weightJob) depthwiseImages(w *worker, sums []float32, first, channels, n0, n1 int) {
	c, p := &j.plan.c, &j.plan.depthwise[convForward]
	ph, plane := &p.phases[0], p.height*p.width
	w.blocks.out = grow(w.blocks.out, p.rows*p.width*blockWidth)
	for n := n0; n < n1; n++ {
		x, dy := j.x[(n*c.InC+first)*c.H*c.W:], j.dy[(n*c.InC+first)*plane:]
		for band := range pieceCount(p.height, p.rows) {
			size := min(p.rows, p.height-band*p.rows) * p.width
			in := w.loadBlock(&p.in, x, channels, band*p.advance, p.inRows)
			w.interleave(w.blocks.out, 0, dy[band*p.rows*p.width:], planes{channels, plane, 1, 0, size})
			w.stencil = stencil{x: start(in), w: start(w.blocks.out), y: start(sums), ins: start(ph.taps), outs: start(ph.outs),
				taps: start(ph.ins), k: size, groups: len(ph.taps) / stencilGroup, load: 1}
			w.k.depthwise(&w.stencil)
		}
	}
}
