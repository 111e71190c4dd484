package tensor

// Int8Channels is the minimum number of input channels, and of output channels, for which a convolution is worth
// computing in int8. Convolutions with fewer channels are no faster with AVX2, and in ResNet-50 they cause most of the
// quantization error.
const Int8Channels = 2 * Int8Block

// SuitsInt8 reports whether the convolution is worth computing in int8. The answer depends only on the shape, so that
// all CPUs make the same decision.
//
// The convolution must have one group and at least Int8Channels input and output channels. Convolutions that use
// Winograd's algorithm stay in float32, where they are 1.5 to 3.5 times as fast as int8 with AVX2.
func (c Conv) SuitsInt8() bool {
	c = c.full()
	return c.Groups == 1 && min(c.InC, c.OutC) >= Int8Channels && !c.winograd()
}

// ConvForwardInt8 is like ConvForward, but takes int8 weights and supports only one group. w has the shape (OutC,
// KH*KW*InC), so each filter is stored channels-last.
//
// Each output pixel is the GemmInt8 product of the weights and the pixel's input patch, which is gathered in the same
// order and has zeros for the padding. No quantization scale is shared between output pixels. The operation is fastest
// with channels-last images.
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

// ConvBackwardInputInt8 computes the input gradient dx of ConvForwardInt8.
//
// It computes the gradient of each input patch with GemmInt8. Each element of dx is then the sum of the patch gradients
// that cover it, added from +0 in ascending order of the pixels of dy. In a 1 x 1 convolution with stride 1 and no
// padding, the patches are the pixels of x, so their gradients are stored directly.
func (e *Engine) ConvBackwardInputInt8(dx, dy []float32, w *Int8Matrix, c Conv) {
	const op = "ConvBackwardInputInt8"
	c = c.full()
	sizeX, sizeY := c.checkInt8(op, len(dx), len(dy), w)
	apart(op, dx[:sizeX], dy[:sizeY])
	e.patches = patchJob{c: c, w: w, least: e.k.int8.unitRows, g: Gemm{N: c.depth(), K: c.OutC}}
	e.convolveInt8(dx, dy, c.xImages(), c.yImages())
}

// checkInt8 panics unless the convolution is valid, w has the right shape, and the slice lengths x and y are
// sufficient. It returns the numbers of input and output elements.
func (c Conv) checkInt8(op string, x, y int, w *Int8Matrix) (sizeX, sizeY int) {
	c.check(op, x, y, w.rows*w.cols)
	if c.Groups != 1 || w.rows != c.OutC || w.cols != c.depth() {
		fail(op, "w is (%d, %d) for %d groups, needs to be (%d, %d) for one", w.rows, w.cols, c.Groups, c.OutC, c.InC*c.KH*c.KW)
	}
	sizeX, sizeY, _ = c.size()
	return sizeX, sizeY
}

// patchJob holds the state of an int8 or mixed-precision convolution. When run as a job, it copies the patches of
// channels-last images into the rows of a matrix (im2col). For the input gradient, it adds these rows back to the
// images instead (col2im).
type patchJob struct {
	c       Conv
	w       *Int8Matrix // w holds the int8 weights. It is nil in a mixed-precision convolution.
	filters []float32   // filters holds the float32 weights of a mixed-precision convolution.
	least   int         // least is the minimum number of output pixels that a matrix product must cover to be efficient.
	g       Gemm        // g describes the matrix product. g.TransB is set in the forward pass.

	images, matrix []float32
	// pixels is the range of output pixels whose input patches the im2col matrix currently holds, one patch per row.
	// The pixels are numbered consecutively across all images.
	pixels interval
	parts  int
}

// pixelsArePatches reports whether the channels-last input is already its own im2col matrix. That is true for a
// pointwise convolution with stride 1.
func (c *Conv) pixelsArePatches() bool { return c.pointwise() && c.StrideH*c.StrideW == 1 }

// convolveInt8 computes the output or the input gradient of a quantized convolution. The matrix products need
// channels-last data, so channels-first images are transposed, a few at a time.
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

// toLast returns the first n images of x in the channels-last layout. It returns x itself if x already has that layout,
// and otherwise a transposed copy in *buf.
func (e *Engine) toLast(buf *[]float32, x []float32, m *images, n int) []float32 {
	if m.last {
		return x
	}
	*buf = grow(*buf, n*m.size())
	e.transposeImages(*buf, x, n, m.channels, m.height*m.width)
	return *buf
}

// multiplyPatches computes n channels-last images of y or dx. It builds and multiplies the im2col matrix in chunks of
// rows, which limits the scratch memory.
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

// multiplyPixels multiplies src, which has one row per output pixel, by the weights of the convolution.
func (e *Engine) multiplyPixels(dst, src []float32, pixels int) {
	j := &e.patches
	j.g.M = pixels
	if j.w != nil {
		e.multiplyInt8(dst, src, j.w, &e.k.int8.plain, &j.g)
	} else {
		e.multiplyMixed(dst, src, j.filters, &j.g)
	}
}

// placePatches allocates the im2col matrix for a range of output pixels, and sets up e.patches to copy between that
// matrix and the given images.
func (e *Engine) placePatches(images []float32, pixels interval) {
	j, size := &e.patches, pixels.len()*e.patches.c.depth()
	e.spare = grow(e.spare, size)
	j.images, j.pixels, j.matrix, j.parts = images, pixels, e.spare, threadsFor(size, e.k.eachPart, e.threads)
}

// gatherPatches returns the im2col matrix of the channels-last input x. It has one row for each output pixel in the
// given range.
func (e *Engine) gatherPatches(x []float32, pixels interval) []float32 {
	j := &e.patches
	if j.c.pixelsArePatches() {
		return x[pixels.from*j.c.InC:]
	}
	e.placePatches(x, pixels)
	e.pool.run(j, j.parts)
	return j.matrix
}

// part copies the i-th range of patches into the matrix or, in the backward pass, adds patches to the images. Patches
// overlap, so the backward pass divides the channels among the threads instead of the patches.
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
