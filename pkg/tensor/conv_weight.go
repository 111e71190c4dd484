package tensor

import "unsafe"

// weightJob computes the weight gradient of a convolution. For each lane (a fixed slice of the batch) and each group,
// it computes
//
//	dwᵀ (InC·KH·KW, OutC) = im2col of x (InC·KH·KW, images·OH·OW) · dyᵀ (images·OH·OW, OutC)
//
// # How it is computed
//
//	for parts of dwᵀ               some input channels, some output channels
//	  for lanes
//	    for blocks of images, or of rows of an image
//	      for panels               some output channels; dy is transposed
//	        for tiles              some filter taps; their sums stay in registers
//	    round the sums to integers
//
// The im2col matrix is read in place from the padded image. The float32 sums carry over from one block to the next.
// Both the sums and the integers are kept in panel layout, so each part transposes its piece of the gradient at the
// start and again at the end.
//
// The other algorithms share only the division into parts: see narrowPart, pixelwisePart, depthwisePart and
// winogradPart.
type weightJob struct {
	plan  *convPlan
	dst   *Grad
	x, dy []float32
	rows  []int
	// ins and outs are the numbers of input and output channels in one block of the gradient.
	ins, outs int
	blocks    int // blocks is the number of channel blocks into which the gradient is split.
	// rounds is the number of shrinking pieces into which a block's output channels are split, for load balancing.
	rounds int
	// lanes is set if the threads also divide the lanes (slices of the batch). It then holds a separate float32
	// gradient for each lane, one after another.
	lanes []float32
}

func (e *Engine) convWeight(dst *Grad, x, dy []float32, c Conv, rows []int) {
	if planar := c.forWeights(); planar != c {
		e.convWeightPlanar(dst, x, dy, c, planar, rows)
		return
	}
	if c.pointwise() && c.StrideH*c.StrideW == 1 && !c.narrow() && c.H*c.W <= e.k.weightBlock {
		// Treat the image as one long row. This keeps the summation order and avoids the overhead of short rows.
		c.H, c.W = 1, c.H*c.W
	}
	j, lanes := &e.weight, len(rows)-1
	*j = weightJob{plan: e.convPlan(c), dst: dst, x: x, dy: dy, rows: rows, rounds: 1}
	switch size := c.OutC * c.depth(); {
	case dst.Int != nil && lanes > 1 && lanes*size <= maxLaneSums && j.fewBlocks(e.threads):
		e.runByLanes(j, 0, rows)
	case dst.Round != nil:
		for lane := range lanes {
			e.runByLanes(j, lane, rows[lane:lane+2])
		}
	default:
		j.cut(e.k, e.threads)
		// Split the blocks further for load balancing only if the input x is read in place. Otherwise every additional
		// piece would copy x again.
		if j.plan.x.borderless && j.plan.narrow == nil && j.blocks <= 2*e.threads {
			j.rounds = e.roundsOf(partsOf((rows[lanes]-rows[0])*c.OutH()*c.OutW()*j.ins*j.outs, e.k.workPart, j.outs/e.k.panel()))
		}
		e.runLanes(j, j.rounds*j.blocks, dst.maxima(lanes))
	}
	*j = weightJob{}
}

// runByLanes computes the weight gradient with the lanes (slices of the batch) divided among the threads. Each lane
// gets a separate float32 gradient, which is then quantized and added to j.dst. rows holds the boundaries of the lanes,
// and first is the index of the first lane.
func (e *Engine) runByLanes(j *weightJob, first int, rows []int) {
	lanes := len(rows) - 1
	j.rows, j.lanes = rows, e.zeros.take(lanes*j.plan.c.OutC*j.plan.c.depth())
	j.cut(e.k, pieceCount(e.threads, lanes))
	e.runLanes(j, lanes*j.blocks, nil)
	e.sumLanes(j.dst, first, lanes, j.lanes)
}

// blockSide is the number of input channels, and of output channels, at which a block of the weight gradient is large
// enough that copying x and dy takes little of its time.
const blockSide = 64

// fewBlocks reports whether there are too few channels to keep all threads busy. In that case the threads should divide
// the batch as well.
func (j *weightJob) fewBlocks(threads int) bool {
	c := &j.plan.c
	if j.plan.depthwise != nil {
		return threads > 1 && pieceCount(c.Groups, blockWidth) < 4*threads
	}
	return c.Groups*pieceCount(c.InC/c.Groups, blockSide)*pieceCount(c.OutC/c.Groups, blockSide) < threads
}

// cut splits the weight gradient into blocks of input and output channels. It makes at least the given number of
// blocks, if there are enough channels. Each block copies x for its input channels and dy for its output channels, so
// roughly square blocks need the fewest copies.
func (j *weightJob) cut(k *kernels, least int) {
	c := &j.plan.c
	ic, oc := c.InC/c.Groups, c.OutC/c.Groups
	inUnit, outUnit, inCuts, outCuts := 1, k.width, 1, 1
	switch {
	case j.plan.depthwise != nil:
		j.blocks = min(least, pieceCount(c.Groups, blockWidth))
		return
	case j.plan.winograd != nil:
		inUnit, outUnit = blockWidth, blockWidth
		inCuts, outCuts = pieceCount(ic, winogradSide), pieceCount(oc, winogradSide)
	case c.pixelwise():
		inUnit, outUnit = blockWidth, blockWidth
	case j.plan.narrow != nil:
		inUnit, outUnit = ic, len(k.narrow)
	}
	// Keep halving the input or the output channels until there are enough blocks or neither can shrink.
	for {
		j.ins, j.outs = pieces(ic, inCuts, inUnit), pieces(oc, outCuts, outUnit)
		if j.outs > k.panel() {
			j.outs = pieces(j.outs, 1, k.panel())
		}
		j.blocks = c.Groups * pieceCount(ic, j.ins) * pieceCount(oc, j.outs)
		switch {
		case j.blocks >= least || j.ins == inUnit && j.outs == outUnit:
			return
		case j.ins == inUnit || j.outs > outUnit && j.outs >= 2*j.ins || j.outs > k.panel() && j.outs >= j.ins:
			outCuts *= 2
		default:
			inCuts *= 2
		}
	}
}

// pieces returns how large each piece must be for a length (the first argument) to be split into at most n pieces. The
// result is rounded up to a multiple of the given unit.
func pieces(size, n, unit int) int { return (size + n*unit - 1) / (n * unit) * unit }

func pieceCount(size, piece int) int { return (size + piece - 1) / piece }

func (j *weightJob) part(w *worker, i int) {
	if j.lanes != nil {
		lane, c := i/j.blocks, &j.plan.c
		w.laneJob, w.laneGrad = *j, Grad{Float: j.lanes[lane*c.OutC*c.depth():]}
		j, i = &w.laneJob, i%j.blocks
		j.dst, j.rows = &w.laneGrad, j.rows[lane:lane+2]
	}
	switch {
	case j.plan.winograd != nil:
		j.winogradPart(w, i)
	case j.plan.depthwise != nil:
		j.depthwisePart(w, i)
	case j.plan.c.pixelwise():
		j.pixelwisePart(w, i)
	case j.plan.narrow != nil:
		j.narrowPart(w, i)
	default:
		j.directPart(w, i)
	}
	w.laneJob = weightJob{}
}

func (j *weightJob) directPart(w *worker, i int) {
	p := j.weightPart(w, i)
	size := p.cols * p.taps
	if size == 0 { // This part may have no channels, because the last block of the gradient can be smaller than the others.
		return
	}
	w.sum = grow(w.sum, size)
	if j.dst.Float != nil {
		p.load(w.sum, j.dst.Float)
		p.images(j.rows[0], j.rows[len(j.rows)-1], true)
		p.store(j.dst.Float, w.sum)
		return
	}
	w.spare = grow(w.spare, size)
	totals := unsafe.Slice((*int32)(unsafe.Pointer(&w.spare[0])), size)
	p.load(w.spare, floats(j.dst.Int))
	for lane := range len(j.rows) - 1 {
		if j.rows[lane] == j.rows[lane+1] {
			continue
		}
		p.images(j.rows[lane], j.rows[lane+1], false)
		top := &w.tops[lane*laneWidth]
		*top = w.quantize(totals, w.sum[:size], j.dst.Scale, *top)
	}
	p.store(floats(j.dst.Int), w.spare)
}

// load copies this part's piece of the weight gradient grad into panels. It transposes the piece, so that the output
// channels of each filter tap are adjacent, as the kernels require.
func (p *weightPart) load(panels, grad []float32) {
	depth := p.plan.c.depth()
	for o := 0; o < p.outs; o += p.panel {
		p.turn(panels[o*p.taps:], p.wide(o), grad[(p.out+o)*depth+p.tap:], depth, p.outs-o, p.taps)
	}
}

// store transposes panels back into this part's piece of the gradient grad. A kernel handles whole 8 x 8 blocks, and a
// scalar loop handles the remainder.
func (p *weightPart) store(grad, panels []float32) {
	w, depth := p.w, p.plan.c.depth()
	for o := 0; o < p.outs; o += p.panel {
		wide := p.wide(o)
		from, to := panels[o*p.taps:], grad[(p.out+o)*depth+p.tap:]
		for t := 0; t < p.taps; t += 8 {
			n, taps, transposed := min(wide, p.outs-o), min(8, p.taps-t), 0
			if taps == 8 {
				transposed = n / 8 * 8
				for r := range w.rows {
					w.rows[r] = &from[(t+r)*wide]
				}
				w.transpose(to[t:], depth, transposed)
			}
			for i := transposed; i < n; i++ {
				for r := t; r < t+taps; r++ {
					to[i*depth+r] = from[r*wide+i]
				}
			}
		}
	}
}
