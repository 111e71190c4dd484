package tensor

// Int8Channels is the least number of channels, on both sides, of a convolution that suits int8.
// Narrower ones gain no time with AVX2, and those of ResNet-50 cause most of its error.
const Int8Channels = 2 * Int8Block

// SuitsInt8 returns whether the convolution is worth computing in int8. That depends on its shape
// alone, so that all CPUs decide alike. It needs one group and Int8Channels. Winograd's algorithm
// stays in float32, where it is 1.5 to 3.5 times as fast as int8 with AVX2.
func (c Conv) SuitsInt8() bool {
	c = c.full()
	return c.Groups == 1 && min(c.InC, c.OutC) >= Int8Channels && !c.winograd()
}

// ConvForwardInt8 is ConvForward with one group and weights in int8. w is (OutC, KH*KW*InC): the
// channels of a filter come last. Each pixel of y is GemmInt8 of its patch of x, in that order and
// with zeros for the padding, so no scale spans pixels of y. It is fastest with channels-last images.
func (e *Engine) ConvForwardInt8(y, x []float32, w *Int8Matrix, bias []float32, c Conv, act Act) {
	const op = "ConvForwardInt8"
	c = c.full()
	sizeX, sizeY := c.checkInt8(op, len(x), len(y), w)
	act.check(op)
	if bias != nil {
		need(op, "bias", len(bias), c.OutC)
	}
	apart(op, y[:sizeY], x[:sizeX], bias)
	e.patches = patchJob{c: c, w: w, least: e.k.int8.unitRows, g: Gemm{N: c.OutC, K: c.depth(), TransB: true, Bias: bias, Act: act}}
	e.convolveInt8(y, x, c.yImages(), c.xImages())
}

// ConvBackwardInputInt8 is ConvBackwardInput for ConvForwardInt8. GemmInt8 gives the gradient of
// each patch. An element of dx is a chain of additions of those over the pixels of dy, ascending,
// from +0. If the pixels of x are the patches, it is that gradient itself.
func (e *Engine) ConvBackwardInputInt8(dx, dy []float32, w *Int8Matrix, c Conv) {
	const op = "ConvBackwardInputInt8"
	c = c.full()
	sizeX, sizeY := c.checkInt8(op, len(dx), len(dy), w)
	apart(op, dx[:sizeX], dy[:sizeY])
	e.patches = patchJob{c: c, w: w, least: e.k.int8.unitRows, g: Gemm{N: c.depth(), K: c.OutC}}
	e.convolveInt8(dx, dy, c.xImages(), c.yImages())
}

// checkInt8 is check for weights in int8. It returns the sizes of x and y.
func (c Conv) checkInt8(op string, x, y int, w *Int8Matrix) (sizeX, sizeY int) {
	c.check(op, x, y, w.rows*w.cols)
	if c.Groups != 1 || w.rows != c.OutC || w.cols != c.depth() {
		fail(op, "w is (%d, %d) for %d groups, needs to be (%d, %d) for one", w.rows, w.cols, c.Groups, c.OutC, c.InC*c.KH*c.KW)
	}
	sizeX, sizeY, _ = c.size()
	return sizeX, sizeY
}

// patchJob holds an int8 or mixed convolution. As a job it copies patches of channels-last images to the
// rows of a matrix, or for the input gradient adds those rows to the images.
type patchJob struct {
	c       Conv
	w       *Int8Matrix // nil if it is mixed
	filters []float32   // in its place
	least   int         // pixels that are worth a product
	g       Gemm        // TransB means forward

	images, matrix []float32
	pixels         interval // of y, counted through the images: one for each row
	parts          int
}

// pixelsArePatches returns whether each patch is one pixel of x, and each pixel a patch.
func (c *Conv) pixelsArePatches() bool { return c.pointwise() && c.StrideH*c.StrideW == 1 }

// convolveInt8 computes y or dx, a few images at a time. It transposes those that are in planes.
func (e *Engine) convolveInt8(dst, src []float32, to, from images) {
	j, s := &e.patches, &e.planar
	step := max(e.k.planarChunk/(from.size()+to.size()), pieceCount(j.least, j.c.OutH()*j.c.OutW()))
	if from.last && to.last {
		step = max(j.c.N, 1)
	}
	for first := 0; first < j.c.N; first += step {
		n := min(step, j.c.N-first)
		in, out := e.toLast(&s.x, src[first*from.size():], &from, n), dst[first*to.size():]
		if to.last {
			e.multiplyPatches(out, in, n)
			continue
		}
		s.y = grow(s.y, n*to.size())
		e.multiplyPatches(s.y, in, n)
		e.transposeImages(out, s.y, n, to.height*to.width, to.channels)
	}
	*j = patchJob{}
}

// toLast returns n images channels-last: x itself, or a copy in a buffer.
func (e *Engine) toLast(buf *[]float32, x []float32, m *images, n int) []float32 {
	if m.last {
		return x
	}
	*buf = grow(*buf, n*m.size())
	e.transposeImages(*buf, x, n, m.channels, m.height*m.width)
	return *buf
}

// multiplyPatches computes n channels-last images of y or dx, in slabs of patches.
func (e *Engine) multiplyPatches(dst, src []float32, n int) {
	j, c := &e.patches, &e.patches.c
	all := interval{0, n * c.OutH() * c.OutW()}
	if c.pixelsArePatches() {
		e.multiplyPixels(dst, src, all.len())
		return
	}
	if !j.g.TransB {
		e.Fill(dst[:n*c.H*c.W*c.InC], 0)
	}
	slabs := pieceCount(all.len(), max(e.k.planarChunk/c.depth(), j.least))
	for i := range slabs {
		if pixels := all.piece(i, slabs); j.g.TransB {
			e.multiplyPixels(dst[pixels.from*c.OutC:], e.gatherPatches(src, pixels), pixels.len())
		} else {
			e.placePatches(dst, pixels)
			e.multiplyPixels(j.matrix, src[pixels.from*c.OutC:], pixels.len())
			e.pool.run(j, j.parts)
		}
	}
}

// multiplyPixels multiplies a row for each pixel by the weights.
func (e *Engine) multiplyPixels(dst, src []float32, pixels int) {
	j := &e.patches
	if j.g.M = pixels; j.w != nil {
		e.multiplyInt8(dst, src, j.w, &e.k.int8.plain, &j.g)
	} else {
		e.multiplyMixed(dst, src, j.filters, &j.g)
	}
}

// placePatches prepares the job for the patches of some pixels.
func (e *Engine) placePatches(images []float32, pixels interval) {
	j, size := &e.patches, pixels.len()*e.patches.c.depth()
	e.spare = grow(e.spare, size)
	j.images, j.pixels, j.matrix, j.parts = images, pixels, e.spare, threadsFor(size, e.k.eachPart, e.threads)
}

// gatherPatches returns a row for each of some pixels of y, with its patch of the channels-last x.
func (e *Engine) gatherPatches(x []float32, pixels interval) []float32 {
	j := &e.patches
	if j.c.pixelsArePatches() {
		return x[pixels.from*j.c.InC:]
	}
	e.placePatches(x, pixels)
	e.pool.run(j, j.parts)
	return j.matrix
}

// part copies some patches. Patches overlap, so a part that adds has some channels of all of them.
func (j *patchJob) part(w *worker, i int) {
	c := &j.c
	pixels, channels := j.pixels.piece(i, j.parts), interval{0, c.InC}
	if !j.g.TransB {
		pixels, channels = j.pixels, channels.alignedPiece(i, j.parts, blockWidth)
	}
	high, wide, depth := c.OutH(), c.OutW(), c.depth()
	for p := pixels.from; p < pixels.to && channels.len() > 0; p++ {
		n, top, left := p/wide/high, p/wide%high*c.StrideH-c.PadH, p%wide*c.StrideW-c.PadW
		patch := j.matrix[(p-j.pixels.from)*depth+channels.from:]
		for kh := range c.KH {
			for kw := range c.KW {
				tap, h, col := patch[(kh*c.KW+kw)*c.InC:][:channels.len()], top+kh*c.DilH, left+kw*c.DilW
				switch at := ((n*c.H+h)*c.W+col)*c.InC + channels.from; {
				case h < 0 || h >= c.H || col < 0 || col >= c.W:
					clear(tap)
				case j.g.TransB:
					copy(tap, j.images[at:])
				default:
					w.add(j.images[at:][:len(tap)], tap)
				}
			}
		}
	}
}
