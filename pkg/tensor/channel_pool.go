package tensor

import "math"

// Pool describes a two-dimensional pooling operation with input x (N, C, H, W) and output y (N, C, OH, OW). A stride of
// zero counts as 1. The padding must be smaller than the window.
type Pool struct {
	N, C, H, W       int
	KH, KW           int
	StrideH, StrideW int
	PadH, PadW       int
	// Ceil rounds the output size up, like PyTorch's ceil_mode. If the regular windows do not cover the padded input, a
	// last window is added that extends beyond the padding. That window must still start before the end of the input.
	Ceil bool
	// Last means that x, y and argmax are stored channels-last: (N, H, W, C). The results are
	// bit-identical in both layouts.
	Last bool
}

// OutH returns the height of the output.
func (p Pool) OutH() int { return p.windows(p.H, p.KH, p.StrideH, p.PadH) }

// OutW returns the width of the output.
func (p Pool) OutW() int { return p.windows(p.W, p.KW, p.StrideW, p.PadW) }

// windows returns the number of windows along an axis, 0 if none fits.
func (p Pool) windows(in, kernel, stride, pad int) int {
	if !p.Ceil {
		return outSize(in, kernel, stride, pad, 1)
	}
	stride = max(stride, 1)
	n := max(in+2*pad-kernel+2*stride-1, 0) / stride
	if (n-1)*stride >= in+pad {
		n--
	}
	return n
}

// full returns a copy of p in which zero strides are replaced by 1.
func (p Pool) full() Pool {
	if p.StrideH == 0 {
		p.StrideH = 1
	}
	if p.StrideW == 0 {
		p.StrideW = 1
	}
	return p
}

// check panics if the pooling parameters are invalid, if a window could lie entirely in the padding, or if a slice is
// too short.
func (p Pool) check(op string, x, y []float32, argmax int) {
	p = p.full()
	positive(op, p.C, p.H, p.W, p.KH, p.KW, p.StrideH, p.StrideW)
	volume(op, p.N, p.PadH, p.PadW)
	if p.PadH >= p.KH || p.PadW >= p.KW {
		fail(op, "padding of %d x %d is as wide as the window of %d x %d", p.PadH, p.PadW, p.KH, p.KW)
	}
	if p.OutH() < 1 || p.OutW() < 1 {
		fail(op, "a window of %d x %d does not fit into %d x %d", p.KH, p.KW, p.H+2*p.PadH, p.W+2*p.PadW)
	}
	in, out := volume(op, p.N, p.C, p.H, p.W), volume(op, p.N, p.C, p.OutH(), p.OutW())
	need(op, "x", len(x), in)
	need(op, "y", len(y), out)
	need(op, "argmax", argmax, out)
	if overlap(x[:in], y[:out]) {
		fail(op, "x and y share memory")
	}
}

// plain2x2 reports whether all windows are 2 x 2 with stride 2 and lie entirely inside the input. This common case has
// dedicated kernels.
func (p Pool) plain2x2() bool {
	return p.KH == 2 && p.KW == 2 && p.StrideH == 2 && p.StrideW == 2 && p.PadH == 0 && p.PadW == 0 &&
		(!p.Ceil || p.H%2 == 0 && p.W%2 == 0)
}

// poolJob is a forward or backward pooling pass over channels-first images. Threads divide the planes, each of which is
// one channel of one image.
type poolJob struct {
	Pool
	plane    func(j *poolJob, w *worker, x, y []float32, argmax []int32)
	x, y     []float32
	argmax   []int32
	outH     int
	outW     int
	step     int
	quotient float32 // quotient is 1/(KH*KW), which turns the sum of a window into its mean.
}

func newPoolJob(p Pool, x, y []float32, argmax []int32) poolJob {
	return poolJob{Pool: p.full(), x: x, y: y, argmax: argmax, outH: p.OutH(), outW: p.OutW(), quotient: 1 / float32(p.KH*p.KW)}
}

func (e *Engine) pooled(p Pool, x, y []float32, argmax []int32, plane func(j *poolJob, w *worker, x, y []float32, argmax []int32)) {
	j := &e.poolJob
	*j = newPoolJob(p, x, y, argmax)
	j.plane = plane
	planes := p.N * p.C
	parts := threadsFor(planes*p.H*p.W, e.k.eachPart, e.threads)
	j.step = max((planes+parts-1)/parts, 1)
	e.pool.run(j, (planes+j.step-1)/j.step)
	*j = poolJob{}
}

func (j *poolJob) part(w *worker, i int) {
	in, out := j.H*j.W, j.outH*j.outW
	for p := i * j.step; p < min((i+1)*j.step, j.N*j.C); p++ {
		var argmax []int32
		if j.argmax != nil {
			argmax = j.argmax[p*out:][:out]
		}
		j.plane(j, w, j.x[p*in:][:in], j.y[p*out:][:out], argmax)
	}
}

// window returns the input rows [h0, h1) and columns [w0, w1) that output element (h, w) covers, without the padding.
func (j *poolJob) window(h, w int) (h0, h1, w0, w1 int) {
	h0, w0 = h*j.StrideH-j.PadH, w*j.StrideW-j.PadW
	return max(h0, 0), min(h0+j.KH, j.H), max(w0, 0), min(w0+j.KW, j.W)
}

// MaxPoolForward sets y to the maximum of each window, and argmax to the position of that maximum within its channel,
// as h*W + w. If several elements are equal, the first one wins. A NaN counts as greater than any number.
func (e *Engine) MaxPoolForward(y []float32, argmax []int32, x []float32, p Pool) {
	p.check("MaxPoolForward", x, y, len(argmax))
	if p.Last {
		e.poolPixels(p, x, y, argmax, maxPixel, false)
		return
	}
	plane := maxPlane
	if p.plain2x2() {
		plane = maxPlaneWhole
	} else if p.KH == 3 && p.KW == 3 && p.StrideW == 2 && p.W > 3 {
		plane = maxPlaneThree
	}
	e.pooled(p, x, y, argmax, plane)
}

func maxPlane(j *poolJob, _ *worker, x, y []float32, argmax []int32) {
	for h := range j.outH {
		j.maxWindows(x, y, argmax, h, 0, j.outW)
	}
}

// maxWindows computes the columns [from, to) of one output row of max pooling.
func (j *poolJob) maxWindows(x, y []float32, argmax []int32, row, from, to int) {
	for col := from; col < to; col++ {
		h0, h1, w0, w1 := j.window(row, col)
		best, where := float32(math.Inf(-1)), h0*j.W+w0
		for h := h0; h < h1; h++ {
			for at, v := range x[h*j.W+w0 : h*j.W+w1] {
				if v > best || v != v && best == best {
					best, where = v, h*j.W+w0+at
				}
			}
		}
		y[row*j.outW+col], argmax[row*j.outW+col] = best, int32(where)
	}
}

// maxPlaneThree computes max pooling for 3 x 3 windows with a horizontal stride of 2. The SIMD kernel handles the
// windows whose three columns all lie inside the input, and maxWindows handles those at the edges. If a window has
// fewer than three rows inside the input, the kernel reads its last row again.
func maxPlaneThree(j *poolJob, w *worker, x, y []float32, argmax []int32) {
	from, to := (j.PadW+1)/2, min((j.W+j.PadW-1)/2, j.outW)
	for h := range j.outH {
		h0, h1, w0, _ := j.window(h, from)
		first := h0*j.W + w0
		second, third := first+min(1, h1-h0-1)*j.W, first+(h1-h0-1)*j.W
		v := w.resetVec(to - from)
		v.x, v.z, v.a = start(x[first:]), start(x[second:]), start(x[third:])
		v.y, v.u, v.b = start(x[first+1:]), start(x[second+1:]), start(x[third+1:])
		v.p, v.q = start(y[h*j.outW+from:]), start(argmax[h*j.outW+from:])
		v.s0, v.s1 = uint64(first), uint64(j.W)
		w.k.opMaxPool3(v)
		j.maxWindows(x, y, argmax, h, 0, from)
		j.maxWindows(x, y, argmax, h, to, j.outW)
	}
}

func maxPlaneWhole(j *poolJob, w *worker, x, y []float32, argmax []int32) {
	for h := range j.outH {
		first := 2 * h * j.W
		v := w.resetVec(j.outW)
		v.x, v.y = start(x[first:]), start(x[first+j.W:])
		v.p, v.q = start(y[h*j.outW:]), start(argmax[h*j.outW:])
		v.s0, v.s1 = uint64(first), uint64(j.W)
		w.k.opMaxPool(v)
	}
}

// MaxPoolBackward computes the input gradient dx. It adds each element of dy to the position of its window's maximum,
// visiting the windows in ascending order.
//
// Windows of 2 x 2 with stride 2 and no padding do not overlap. In that case the element is stored instead of added, so
// -0 stays -0.
func (e *Engine) MaxPoolBackward(dx, dy []float32, argmax []int32, p Pool) {
	p.check("MaxPoolBackward", dx, dy, len(argmax))
	if p.Last {
		e.poolPixels(p, dx, dy, argmax, maxPixelBack, true)
		return
	}
	plane := maxPlaneBack
	if p.plain2x2() {
		plane = maxPlaneBackWhole
	}
	e.pooled(p, dx, dy, argmax, plane)
}

func maxPlaneBack(_ *poolJob, _ *worker, dx, dy []float32, argmax []int32) {
	clear(dx)
	for i, v := range dy {
		dx[argmax[i]] += v
	}
}

func maxPlaneBackWhole(j *poolJob, w *worker, dx, dy []float32, argmax []int32) {
	if j.W%2 == 1 || j.H%2 == 1 {
		clear(dx)
	}
	for h := range j.outH {
		first := 2 * h * j.W
		v := w.resetVec(j.outW)
		v.x, v.y = start(dy[h*j.outW:]), start(argmax[h*j.outW:])
		v.p, v.q = start(dx[first:]), start(dx[first+j.W:])
		v.s0, v.s1 = uint64(first), uint64(j.W)
		w.k.opMaxPoolBack(v)
	}
}

// AvgPoolForward sets y to the mean of each window. The elements are added in row-major order, and the sum is
// multiplied by 1/(KH*KW). Elements outside the input count as zeros.
func (e *Engine) AvgPoolForward(y, x []float32, p Pool) {
	p.check("AvgPoolForward", x, y, math.MaxInt)
	if p.Last {
		e.poolPixels(p, x, y, nil, avgPixel, false)
		return
	}
	plane := avgPlane
	if p.plain2x2() {
		plane = avgPlaneWhole
	} else if p.KH == p.H && p.KW == p.W && p.PadH == 0 && p.PadW == 0 && p.C%4 == 0 {
		plane = avgFourPlanes
		// Stack every four channels into one tall plane, so that one call pools all four with a window each.
		p.C, p.H, p.StrideH = p.C/4, 4*p.H, p.H
	}
	e.pooled(p, x, y, nil, plane)
}

// avgFourPlanes computes global average pooling for four channels at once. The four sums are independent, so the CPU
// can overlap their additions.
func avgFourPlanes(j *poolJob, _ *worker, x, y []float32, _ []int32) {
	n := len(x) / 4
	x0, x1, x2, x3 := x[:n], x[n:][:n], x[2*n:][:n], x[3*n:][:n]
	var s0, s1, s2, s3 float32
	for i := range x0 {
		s0, s1, s2, s3 = s0+x0[i], s1+x1[i], s2+x2[i], s3+x3[i]
	}
	y[0], y[1], y[2], y[3] = s0*j.quotient, s1*j.quotient, s2*j.quotient, s3*j.quotient
}

func avgPlane(j *poolJob, _ *worker, x, y []float32, _ []int32) {
	for i := range y {
		h0, h1, w0, w1 := j.window(i/j.outW, i%j.outW)
		var s float32
		for h := h0; h < h1; h++ {
			for _, v := range x[h*j.W+w0 : h*j.W+w1] {
				s += v
			}
		}
		y[i] = s * j.quotient
	}
}

func avgPlaneWhole(j *poolJob, w *worker, x, y []float32, _ []int32) {
	for h := range j.outH {
		first := 2 * h * j.W
		v := w.resetVec(j.outW)
		v.x, v.y, v.p = start(x[first:]), start(x[first+j.W:]), start(y[h*j.outW:])
		w.k.opAvgPool(v)
	}
}

// AvgPoolBackward computes the input gradient dx. It multiplies each element of dy by 1/(KH*KW) and adds the result to
// every position of its window, visiting the windows in ascending order.
func (e *Engine) AvgPoolBackward(dx, dy []float32, p Pool) {
	p.check("AvgPoolBackward", dx, dy, math.MaxInt)
	if p.Last {
		e.poolPixels(p, dx, dy, nil, avgPixelBack, true)
		return
	}
	e.pooled(p, dx, dy, nil, avgPlaneBack)
}

func avgPlaneBack(j *poolJob, w *worker, dx, dy []float32, _ []int32) {
	// In global pooling one window covers the whole plane, so all elements get the same gradient.
	if h0, h1, w0, w1 := j.window(0, 0); len(dy) == 1 && (h1-h0)*(w1-w0) == len(dx) {
		v := w.resetVec(len(dx))
		v.p, v.s0 = start(dx), bits(0+float32(dy[0]*j.quotient))
		w.k.opFill(v)
		return
	}
	clear(dx)
	for i := range dy {
		v := float32(dy[i] * j.quotient)
		h0, h1, w0, w1 := j.window(i/j.outW, i%j.outW)
		for h := h0; h < h1; h++ {
			row := dx[h*j.W+w0 : h*j.W+w1]
			for at := range row {
				row[at] += v
			}
		}
	}
}
