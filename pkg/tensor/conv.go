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
// The forward pass and both backward passes use Winograd's algorithm F(4x4, 3x3), instead of the summation order that
// their comments describe, if all of these conditions hold:
//
//   - The filters are 3 x 3, with stride and dilation 1, one group, and padding of at most 1.
//   - InC and OutC are multiples of 16 from 32 to 2048, InC*OutC is at least 2^12, and OW is from 5 to 2048.
//   - InC*OutC*OH*OW is at least 2^21, or OH*OW is at least 196.
//   - The output fills at least half of the area of the 4 x 4 tiles that cover it.
//
// With this algorithm, a NaN or Inf may turn every result that shares a tile or a filter with it into NaN. The weight
// gradient is computed separately for each lane (a fixed slice of the batch) and then added, even if the gradient is
// accumulated in float32.
type Conv struct {
	N, InC, H, W     int
	OutC, KH, KW     int
	StrideH, StrideW int
	PadH, PadW       int
	DilH, DilW       int
	Groups           int
	// XLast means that x and dx are stored channels-last, as (N, H, W, InC). YLast means the same for y and dy. The
	// results are bit-identical in all layouts.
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

// full returns a copy of c in which zero strides, dilations and groups are replaced by 1.
func (c Conv) full() Conv {
	for _, p := range []*int{&c.StrideH, &c.StrideW, &c.DilH, &c.DilW, &c.Groups} {
		if *p == 0 {
			*p = 1
		}
	}
	return c
}

// depth returns the number of weights in one filter, which is the number of products summed for each output element.
func (c Conv) depth() int { return c.InC / c.Groups * c.KH * c.KW }

// maxImage is the maximum number of elements in one channel group of a padded image. Kernels address these elements by
// byte offsets, which must fit in an int32.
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
	// Check that the padded images stay within maxImage. For the input gradient, dy is padded by up to the size of a
	// filter on each side.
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

// ConvForward computes the output y of the convolution, adds bias unless it is nil, and applies act.
//
// Each output element is accumulated from +0 with fused multiply-adds, in ascending order of (input channel, kh, kw).
// Weights that fall on the padding are multiplied by +0.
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

// ConvBackwardInput computes the input gradient dx of the convolution.
//
// Each element is accumulated from +0 with fused multiply-adds, in the order (output channel, kh descending, kw
// descending), which visits dy in ascending order. Filter positions that the stride skips are left out. Weights that
// fall outside dy are multiplied by +0.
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

// convJobs holds the state of the convolution that is running. Each algorithm or stage has its own field.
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
	taps         tapJobs
}

// convCall holds the arguments of one call of ConvForward or ConvBackwardInput.
type convCall struct {
	plan     *convPlan
	kind     convKind
	n        int
	src, dst []float32 // src and dst are x and y in the forward pass, and dy and dx in the backward pass.
	w, bias  []float32
	act      Act
}

type convKind int

const (
	convForward convKind = iota
	convInput
)

// channels returns the number of channels per group in the result, which is the output y in the forward pass and the
// input gradient dx in the backward pass.
func (c *convCall) channels() int {
	if c.kind == convInput {
		return c.plan.c.InC / c.plan.c.Groups
	}
	return c.plan.c.OutC / c.plan.c.Groups
}

// convolve computes the output or the input gradient of a convolution, with the algorithm that was planned for its
// shape.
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

// ConvBackwardWeightLanes adds the weight gradient of the convolution to dst. The batch is divided into lanes (fixed
// slices), and lane i has the images rows[i] to rows[i+1].
//
// Normally each element is accumulated with fused multiply-adds in ascending order of (image, oh, ow). Weights that
// fall on the padding are multiplied by +0.
//
// Small filters use the "narrow" summation order instead, as in Gemm. This applies if a filter has fewer than 16
// weights, and either a channel of dy has at least 20 pixels per weight or a group has fewer than 8 filters. It does
// not apply to depthwise convolutions with at least 16 channels and more than one row. In the narrow order, the
// products over (oh, ow) of one image go to 16 strided partial sums, which are reduced by halving. The results of the
// images are added in ascending order.
//
// The narrow order sums at most 1024 pixels at a time. A larger image is split into the fewest runs of whole rows that
// stay within this limit, or else into single rows. Run i of n begins at row OH*i/n, rounded down. Rows of more than
// 1024 pixels are split in the same way.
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

// ConvBiasLanes adds the bias gradient of the convolution to dst. Lane i of the batch has the images rows[i] to
// rows[i+1]. Each channel of each image of dy is summed in 16 strided partial sums, and these sums are then added in
// ascending order of the images.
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

// sumPlanes returns the sum over the pixels of each channel of each image, with shape (Rows, Count). The result is
// scratch memory that the engine reuses.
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

// planeSumJob computes the sum of each plane (one channel of one image) of x. Threads divide the planes.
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

// interval is the half-open range [from, to).
type interval struct{ from, to int }

func (r interval) len() int { return r.to - r.from }

// piece splits the interval r into n pieces of about equal length and returns piece i.
func (r interval) piece(i, n int) interval { return r.alignedPiece(i, n, 1) }

// alignedPiece splits the interval r into n pieces of about equal length and returns piece i. The start of each piece,
// measured from r.from, is a multiple of the given unit.
func (r interval) alignedPiece(i, n, unit int) interval {
	units := pieceCount(r.len(), unit)
	return interval{r.from + units*i/n*unit, min(r.from+units*(i+1)/n*unit, r.to)}
}
