package tensor

import "math"

// mixedPixels is the minimum number of output pixels to aim for in each matrix product of a mixed-precision
// convolution. Every product quantizes the weights again, so small products would be wasteful.
const mixedPixels = 1024

// ConvForwardMixed is like ConvForwardInt8, but takes the float32 weights of ConvForward and multiplies with GemmMixed.
// Neither the number of weights in a filter nor OutC may exceed MaxMixedDepth.
func (e *Engine) ConvForwardMixed(y, x, w, bias []float32, c Conv, act Act) {
	const op = "ConvForwardMixed"
	c = c.full()
	sizeX, sizeY, sizeW := c.checkMixed(op, len(x), len(y), len(w))
	act.check(op)
	if bias != nil {
		need(op, "bias", len(bias), c.OutC)
	}
	apart(op, y[:sizeY], x[:sizeX], w[:sizeW], bias)
	e.patches = patchJob{c: c, filters: e.channelsLast(w, &c), least: mixedPixels, g: Gemm{N: c.OutC, K: c.depth(), TransB: true, Bias: bias, Act: act}}
	e.convolveInt8(y, x, c.yImages(), c.xImages())
}

// ConvBackwardInputMixed computes the input gradient dx of ConvForwardMixed. It works like ConvBackwardInputInt8, but
// multiplies with GemmMixed.
func (e *Engine) ConvBackwardInputMixed(dx, dy, w []float32, c Conv) {
	const op = "ConvBackwardInputMixed"
	c = c.full()
	sizeX, sizeY, sizeW := c.checkMixed(op, len(dx), len(dy), len(w))
	apart(op, dx[:sizeX], dy[:sizeY], w[:sizeW])
	e.patches = patchJob{c: c, filters: e.channelsLast(w, &c), least: mixedPixels, g: Gemm{N: c.depth(), K: c.OutC}}
	e.convolveInt8(dx, dy, c.xImages(), c.yImages())
}

// ConvBackwardWeightLanesMixed adds the weight gradient of ConvForwardMixed to dst. It takes the same arguments as
// ConvBackwardWeightLanes, and computes the GemmLanesMixed product of the pixels of dy and their input patches.
func (e *Engine) ConvBackwardWeightLanesMixed(dst *Grad, x, dy []float32, c Conv, rows []int) {
	const op = "ConvBackwardWeightLanesMixed"
	c = c.full()
	c.N = laneRows(op, rows)
	sizeX, sizeY, sizeW := c.checkMixed(op, len(x), len(dy), math.MaxInt)
	dst.check(op, sizeW, len(rows)-1, x[:sizeX], dy[:sizeY])
	s, in, out, plane := &e.planar, c.xImages(), c.yImages(), c.OutH()*c.OutW()
	switch {
	case dst.none():
	case c.XLast && c.YLast && c.pixelsArePatches():
		s.rows = s.rows[:0]
		for _, r := range rows {
			s.rows = append(s.rows, r*plane)
		}
		e.lanesMixed(dst, &e.mixed.none, dy, x, c.OutC, c.InC, s.rows)
	default:
		for lane := range len(rows) - 1 {
			if first, n := rows[lane], rows[lane+1]-rows[lane]; n > 0 {
				g, _, _ := e.laneBuffer(dst, sizeW, rows, lane)
				e.addPatches(g, e.toLast(&s.x, x[first*in.size():], &in, n), e.toLast(&s.y, dy[first*out.size():], &out, n), &c, n*plane)
				e.endLane(dst, lane, g)
			}
		}
	}
}

// addPatches adds a convolution's weight gradient to g, summed over the given number of leading output pixels. Both x
// and dy must be channels-last.
func (e *Engine) addPatches(g, x, dy []float32, c *Conv, pixels int) {
	j, depth := &e.patches, c.depth()
	*j = patchJob{c: *c, g: Gemm{TransB: true}}
	for i, runs := 0, pieceCount(pixels, mixedRun); i < runs; i++ {
		run := interval{0, pixels}.piece(i, runs)
		patches, sum := e.gatherPatches(x, run), g
		// Patches are channels-last but filters are channels-first, so accumulate in a transposed copy of g.
		if c.KH*c.KW > 1 {
			e.filters = grow(e.filters, len(g))
			e.transposeImages(e.filters, g, c.OutC, c.InC, c.KH*c.KW)
			sum = e.filters
		}
		e.addRun(sum, dy[run.from*c.OutC:], patches, c.OutC, depth, run.len())
		if c.KH*c.KW > 1 {
			e.transposeImages(g, sum, c.OutC, c.KH*c.KW, c.InC)
		}
	}
	*j = patchJob{}
}

// checkMixed panics unless the convolution is valid for mixed precision and the slice lengths x, y and w are
// sufficient. It returns the numbers of input, output and weight elements.
func (c Conv) checkMixed(op string, x, y, w int) (sizeX, sizeY, sizeW int) {
	c.check(op, x, y, w)
	if c.Groups != 1 || max(c.depth(), c.OutC) > MaxMixedDepth {
		fail(op, "%d filters of %d weights in %d groups; there must be one group, and at most %d of both", c.OutC, c.depth(), c.Groups, MaxMixedDepth)
	}
	return c.size()
}

// channelsLast returns the weights with each filter stored channels-last, which is the order of the elements in an
// im2col patch.
func (e *Engine) channelsLast(w []float32, c *Conv) []float32 {
	if c.KH*c.KW == 1 {
		return w
	}
	e.filters = grow(e.filters, c.OutC*c.depth())
	e.transposeImages(e.filters, w, c.OutC, c.InC, c.KH*c.KW)
	return e.filters
}
