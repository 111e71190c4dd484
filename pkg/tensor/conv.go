package tensor

import "math"

// Conv describes a two-dimensional convolution (a cross-correlation):
//
//	x, dx  (N, InC, H, W)       w, dw  (OutC, InC/Groups, KH, KW)
//	y, dy  (N, OutC, OH, OW)    b, db  (OutC)
//
// A zero StrideH, StrideW, DilH, DilW or Groups counts as 1.
//
// # Winograd's algorithm
//
// All three passes use F(4x4, 3x3) in place of the chains that their comments describe, if
//
//   - filters are 3 x 3, with stride and dilation 1, one group, and padding of at most 1,
//   - InC and OutC are multiples of 16 from 32 to 2048, InC*OutC is at least 2^12, and OW is from 5 to 2048,
//   - InC*OutC*OH*OW is at least 2^21 or OH*OW at least 196, and y fills half of the tiles of 4 x 4 that cover it.
//
// A NaN or Inf may then make all results NaN that share a tile or a filter with it. The
// gradient of the weights is computed lane by lane, and added, in fast arithmetic too.
type Conv struct {
	N, InC, H, W     int
	OutC, KH, KW     int
	StrideH, StrideW int
	PadH, PadW       int
	DilH, DilW       int
	Groups           int
	// XLast means that x and dx are stored channels-last, (N, H, W, InC); YLast says so of y and
	// dy. The results are bit-identical in all layouts.
	XLast, YLast bool
}

// OutH returns the height of the output.
func (c Conv) OutH() int { return outSize(c.H, c.KH, c.StrideH, c.PadH, c.DilH) }

// OutW returns the width of the output.
func (c Conv) OutW() int { return outSize(c.W, c.KW, c.StrideW, c.PadW, c.DilW) }

// outSize returns the size of the output along one axis, 0 if the kernel does not fit.
func outSize(in, kernel, stride, pad, dil int) int {
	places := in + 2*pad - max(dil, 1)*(kernel-1)
	return (places + max(stride, 1) - 1) / max(stride, 1)
}

// full returns c with 1 in place of zeros that count as 1.
func (c Conv) full() Conv {
	for _, p := range []*int{&c.StrideH, &c.StrideW, &c.DilH, &c.DilW, &c.Groups} {
		if *p == 0 {
			*p = 1
		}
	}
	return c
}

// depth returns the number of products in an element of y.
func (c Conv) depth() int { return c.InC / c.Groups * c.KH * c.KW }

// maxImage is the largest number of elements in a group of an image with its border. Their
// places in bytes must fit into int32.
const maxImage = 1 << 29

// check panics unless the convolution is valid and all slices are long enough.
func (c Conv) check(op string, x, y, w int) {
	positive(op, c.InC, c.OutC, c.H, c.W, c.KH, c.KW, c.StrideH, c.StrideW, c.DilH, c.DilW, c.Groups)
	volume(op, c.N, c.PadH, c.PadW)
	volume(op, c.DilH, c.KH)
	volume(op, c.DilW, c.KW)
	if c.InC%c.Groups != 0 || c.OutC%c.Groups != 0 {
		fail(op, "%d groups do not divide %d channels into %d", c.Groups, c.InC, c.OutC)
	}
	high, wide := c.H+2*c.PadH, c.W+2*c.PadW
	if c.OutH() < 1 || c.OutW() < 1 {
		fail(op, "taps of %d x %d, %d x %d apart, do not fit into %d x %d", c.KH, c.KW, c.DilH, c.DilW, high, wide)
	}
	// The image of dy has a border as wide as a filter.
	image := volume(op, c.InC, high+c.StrideH, wide+c.StrideW)
	dy := volume(op, c.OutC, c.OutH()+2*c.DilH*c.KH, c.OutW()+2*c.DilW*c.KW)
	if max(image, dy)/c.Groups > maxImage {
		fail(op, "an image is too large")
	}
	need(op, "x", x, volume(op, c.N, c.InC, c.H, c.W))
	need(op, "y", y, volume(op, c.N, c.OutC, c.OutH(), c.OutW()))
	need(op, "w", w, volume(op, c.OutC, c.InC/c.Groups, c.KH, c.KW))
}

// size returns the numbers of elements of x, y and w.
func (c Conv) size() (x, y, w int) {
	return c.N * c.InC * c.H * c.W, c.N * c.OutC * c.OutH() * c.OutW(), c.OutC * c.depth()
}

// ConvForward computes y. Each element is one chain of fused multiply-adds over (input
// channel, kh, kw), ascending, from +0. Taps in the padding multiply +0. Then it adds bias,
// which may be nil, and applies act.
func (e *Engine) ConvForward(y, x, w, bias []float32, c Conv, act Act) {
	c = c.full()
	c.check("ConvForward", len(x), len(y), len(w))
	act.check("ConvForward")
	if bias != nil {
		need("ConvForward", "bias", len(bias), c.OutC)
	}
	sizeX, sizeY, sizeW := c.size()
	apart("ConvForward", y[:sizeY], x[:sizeX], w[:sizeW], bias)
	if c.N == 0 {
		return
	}
	e.convolve(&convCall{plan: e.convPlan(c), kind: convForward, n: c.N, src: x, dst: y, w: w, bias: bias, act: act})
}

// ConvBackwardInput computes dx. Each element is one chain of fused multiply-adds over
// (output channel, kh descending, kw descending), that is over dy ascending, from +0. Taps
// that fall between strides are left out. Taps outside dy multiply +0.
func (e *Engine) ConvBackwardInput(dx, dy, w []float32, c Conv) {
	c = c.full()
	c.check("ConvBackwardInput", len(dx), len(dy), len(w))
	sizeX, sizeY, sizeW := c.size()
	apart("ConvBackwardInput", dx[:sizeX], dy[:sizeY], w[:sizeW])
	if c.N == 0 {
		return
	}
	e.convolve(&convCall{plan: e.convPlan(c), kind: convInput, n: c.N, src: dy, dst: dx, w: w})
}

// convJobs holds the state of the current convolution, or of a stage of it.
type convJobs struct {
	conv         convJob
	winograd     winogradJob
	depthwise    depthwiseJob
	pointwise    pointwiseJob
	transposeJob transposeJob
	packJob      packJob
	weight       weightJob
	laneSums     laneSumJob
	planeSums    planeSumJob
	thin         thinJob
	relayout     relayoutJob
	planar       planarScratch
	patches      patchJob
}

// convCall holds the arguments of ConvForward or ConvBackwardInput.
type convCall struct {
	plan     *convPlan
	kind     convKind
	n        int
	src, dst []float32 // x and y, or dy and dx
	w, bias  []float32
	act      Act
}

type convKind int

const (
	convForward convKind = iota
	convInput
)

// channels returns the number of channels in a group of the result.
func (c *convCall) channels() int {
	if c.kind == convInput {
		return c.plan.c.InC / c.plan.c.Groups
	}
	return c.plan.c.OutC / c.plan.c.Groups
}

// convolve computes y or dx with the algorithm of the plan.
func (e *Engine) convolve(c *convCall) {
	switch {
	case c.plan.winograd != nil:
		e.runWinograd(c)
	case c.plan.depthwise != nil:
		e.runDepthwise(c)
	case c.plan.c.pixelwise():
		e.runPixelwise(c)
	case c.plan.c.XLast || c.plan.c.YLast:
		e.convolvePlanar(c)
	case c.plan.c.pointwise():
		e.runPointwise(c)
	default:
		e.runConv(c)
	}
}

// ConvBackwardWeightLanes adds the gradient of w to dst; rows are the boundaries of the
// lanes, in images. Each element is a chain of fused multiply-adds over (image, oh, ow),
// ascending. Taps in the padding multiply +0. The gradient is narrow, as in Gemm, if a
// filter has fewer than 16 weights and either a plane of dy has at least 20 elements per
// weight, or a group has fewer than 8 filters, unless the convolution is depthwise with at
// least 16 channels of more than one row. It is then a chain of additions over the
// images, ascending, each of 16 strided chains over (oh, ow) that are joined by halves.
// Planes of more than 1024 elements are cut into the fewest runs of whole lines that have
// no more, or into single lines: run i of n begins at line OH*i/n, rounded down. Longer
// lines are cut in the same way.
func (e *Engine) ConvBackwardWeightLanes(dst *Grad, x, dy []float32, c Conv, rows []int) {
	c = c.full()
	c.N = laneRows("ConvBackwardWeightLanes", rows)
	c.check("ConvBackwardWeightLanes", len(x), len(dy), math.MaxInt)
	sizeX, sizeY, sizeW := c.size()
	dst.check("ConvBackwardWeightLanes", sizeW, len(rows)-1, x[:sizeX], dy[:sizeY])
	if dst.none() || c.N == 0 {
		return
	}
	e.convWeight(dst, x, dy, c, rows)
}

// ConvBiasLanes adds the gradient of the bias to dst: for each channel a chain of additions
// over the images, ascending. It adds the sums of planes, each in 16 strided partial sums.
func (e *Engine) ConvBiasLanes(dst *Grad, dy []float32, c Conv, rows []int) {
	c = c.full()
	c.N = laneRows("ConvBiasLanes", rows)
	c.check("ConvBiasLanes", math.MaxInt, len(dy), math.MaxInt)
	plane := c.OutH() * c.OutW()
	dst.check("ConvBiasLanes", c.OutC, len(rows)-1, dy[:c.N*c.OutC*plane])
	if dst.none() {
		return
	}
	first := rows[0]
	sums := e.sumPlanes(dy[first*c.OutC*plane:], Channels{Rows: c.N - first, Count: c.OutC, Plane: plane, Last: c.YLast})
	for i := range e.laneCount(dst, rows) {
		g, from, to := e.laneBuffer(dst, c.OutC, rows, i)
		for n := from; n < to; n++ {
			e.pool.workers[0].add(g, sums[(n-first)*c.OutC:][:c.OutC])
		}
		e.endLane(dst, i, g)
	}
}

// sumPlanes returns the sum of every plane, (Rows, Count), in memory of the engine.
func (e *Engine) sumPlanes(x []float32, c Channels) []float32 {
	if c.Last && c.Rows > 0 {
		return e.imageSums(x, c)
	}
	j := &e.planeSums
	e.spare = grow(e.spare, c.Rows*c.Count)
	*j = planeSumJob{sums: e.spare, x: x, size: c.Plane, planes: interval{0, c.Rows * c.Count}, parts: threadsFor(c.size(), e.k.columnPart, e.threads)}
	e.pool.run(j, j.parts)
	*j = planeSumJob{}
	return e.spare
}

// planeSumJob sums some planes of x. Its parts are runs of planes.
type planeSumJob struct {
	sums, x     []float32
	planes      interval
	size, parts int
}

func (j *planeSumJob) part(w *worker, i int) {
	run := j.planes.piece(i, j.parts)
	for p := run.from; p < run.to; p++ {
		j.sums[p] = w.sum32(j.x[p*j.size:][:j.size])
	}
}

// interval is the range from from up to, but not including, to.
type interval struct{ from, to int }

func (r interval) len() int { return r.to - r.from }

// piece returns piece i of n, which are about equally long.
func (r interval) piece(i, n int) interval { return r.alignedPiece(i, n, 1) }

// alignedPiece returns piece i of n, which are cut at multiples of unit from the beginning.
func (r interval) alignedPiece(i, n, unit int) interval {
	units := pieceCount(r.len(), unit)
	return interval{r.from + units*i/n*unit, min(r.from+units*(i+1)/n*unit, r.to)}
}
