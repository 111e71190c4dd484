package tensor

// A convolution is a sum of matrix products, one for each tap (filter position): the pixels that the tap reads, times
// the tap's matrix of weights. The functions in this file compute these products in int8. They quantize every pixel
// only once, and all taps read the same quantized pixels. The patch-based functions in conv_mixed.go instead copy and
// quantize each pixel once for every tap.

// tapAlignment is the number by which the input channels of a filter with several taps must be divisible. In the weight
// gradient, the columns of each tap then start a new panel for every kernel.
const tapAlignment = 2 * blockWidth

// MinTapWeights is the smallest number of weights for which a convolution by taps repays quantizing its pixels.
const MinTapWeights = 1 << 14

// SuitsTaps reports whether the convolution is worth computing with ConvForwardTaps and its gradients. The answer
// depends only on the shape, so that all CPUs make the same decision.
//
// The convolution must have one group, at least 64 input and output channels, and at least MinTapWeights weights.
// A filter with several taps needs a multiple of 32 input channels.
func (c Conv) SuitsTaps() bool {
	c = c.full()
	return c.allowsTaps() && min(c.InC, c.OutC) >= Int8Block && c.depth()*c.OutC >= MinTapWeights
}

func (c *Conv) allowsTaps() bool {
	return c.Groups == 1 && max(c.depth(), c.OutC) <= MaxMixedDepth && (c.KH*c.KW == 1 || c.InC%tapAlignment == 0)
}

// checkTaps panics unless the convolution can be computed by taps, and the slice lengths x, y and w are sufficient. It
// returns the numbers of input, output and weight elements.
func (c Conv) checkTaps(op string, x, y, w int) (sizeX, sizeY, sizeW int) {
	sizeX, sizeY, sizeW = c.checkMixed(op, x, y, w)
	if !c.allowsTaps() {
		fail(op, "a filter of %d x %d needs a multiple of %d input channels, not %d", c.KH, c.KW, tapAlignment, c.InC)
	}
	return sizeX, sizeY, sizeW
}

// tapWeights holds the quantized filters of a convolution: one right operand for each tap.
type tapWeights struct {
	terms  []mixedTerm
	memory []float32
	kernel string // kernel names the int8 kernels whose layout the terms have.
}

// tapJobs holds the state of the convolution by taps that is running.
type tapJobs struct {
	weights tapWeights
	product tapProduct
	tokens  tapTokens
	runs    tapRuns
}

// PackTaps quantizes the weights w of a convolution for ConvForwardTaps, and stores them in p. Call it again after w
// changes. Only the channels and the filter size of c matter.
func (e *Engine) PackTaps(p *Packed, w []float32, c Conv) {
	c = Conv{InC: c.InC, OutC: c.OutC, KH: c.KH, KW: c.KW, H: c.KH, W: c.KW}.full()
	c.checkTaps("PackTaps", 0, 0, len(w))
	*p = Packed{k: c.depth(), n: c.OutC, taps: p.taps}
	e.quantizeTaps(&p.taps, w, &c, convForward)
}

// ConvForwardTaps is like ConvForward, but multiplies in int8, and supports only one group. A filter with several taps
// needs a multiple of 32 input channels. The operation is fastest with channels-last images.
//
// Each output pixel starts from the bias. In ascending order of (kh, kw), each tap then adds the GemmMixed product of
// its input pixel and its weights. The padding is a pixel of zeros. Every pixel has its own quantization scale, and so
// do the weights of each filter and tap.
//
// packed may be nil. If it holds w from PackTaps, for the same instruction set, the weights are not quantized again.
func (e *Engine) ConvForwardTaps(y, x, w []float32, packed *Packed, bias []float32, c Conv, act Act) {
	const op = "ConvForwardTaps"
	c = c.full()
	sizeX, sizeY, sizeW := c.checkTaps(op, len(x), len(y), len(w))
	act.check(op)
	if bias != nil {
		need(op, "bias", len(bias), c.OutC)
	}
	apart(op, y[:sizeY], x[:sizeX], w[:sizeW], bias)

	weights := &e.taps.weights
	switch {
	case packed == nil || packed.taps.kernel != e.k.int8.name:
		e.quantizeTaps(weights, w, &c, convForward)
	case packed.k != c.depth() || packed.n != c.OutC || len(packed.taps.terms) != c.KH*c.KW:
		fail(op, "the weights were packed for a convolution of another shape")
	default:
		weights = &packed.taps
	}
	e.convolveTaps(y, x, tapCall{c: c, kind: convForward, to: c.yImages(), from: c.xImages(), weights: weights.terms, bias: bias, act: act})
}

// ConvBackwardInputTaps computes the input gradient dx of ConvForwardTaps. Each pixel of dx starts from +0. In ascending
// order of (kh, kw), each tap then adds the GemmMixed product of a pixel of dy and its weights. Taps that the stride
// skips are left out, and taps that fall outside dy read a pixel of zeros.
//
// If add is set, the finished gradient is added to dx, with the same bits as a separate call of Add. That requires a
// channels-last dx.
func (e *Engine) ConvBackwardInputTaps(dx, dy, w []float32, c Conv, add bool) {
	const op = "ConvBackwardInputTaps"
	c = c.full()
	sizeX, sizeY, sizeW := c.checkTaps(op, len(dx), len(dy), len(w))
	apart(op, dx[:sizeX], dy[:sizeY], w[:sizeW])
	if add && !c.XLast {
		fail(op, "it can add only to a channels-last dx")
	}

	e.quantizeTaps(&e.taps.weights, w, &c, convInput)
	e.convolveTaps(dx, dy, tapCall{c: c, kind: convInput, to: c.xImages(), from: c.yImages(), weights: e.taps.weights.terms, add: add})
}

// quantizeTaps quantizes the weights of each tap, for the forward pass or for the input gradient.
func (e *Engine) quantizeTaps(dst *tapWeights, w []float32, c *Conv, kind convKind) {
	b := mixedRows{step: c.depth(), n: c.OutC, k: c.InC, ofB: true, outliers: e.outliers.from(0, 0)}
	if kind == convInput {
		b.n, b.k, b.transposed = c.InC, c.OutC, true
	}

	term := mixedTerm{words: int8Blocks(b.k) * Int8Block / 4}
	term.pad(&e.k.int8.mixed)
	dst.kernel, dst.terms = e.k.int8.name, dst.terms[:0]
	for range c.KH * c.KW {
		dst.terms = append(dst.terms, term)
	}
	dst.memory = placeColumns(dst.memory, dst.terms, b.n)

	filters := e.channelsLast(w, c)
	for tap := range dst.terms {
		b.src, b.term = filters[tap*c.InC:], &dst.terms[tap]
		e.mixed.rows = append(e.mixed.rows, b)
	}
	e.quantizeListed()
}

// tapCall holds the arguments of one call of ConvForwardTaps or ConvBackwardInputTaps.
type tapCall struct {
	c        Conv
	kind     convKind
	to, from images // to describes the result, and from the images that the taps read.
	weights  []mixedTerm
	bias     []float32
	act      Act
	add      bool
}

// convolveTaps computes y or dx. It quantizes a few images at a time, so that they are still in the caches when the taps
// read them. Channels-first images are transposed on the way.
func (e *Engine) convolveTaps(dst, src []float32, call tapCall) {
	p, s, k := &e.taps.product, &e.planar, e.k.int8
	to, from := &call.to, &call.from
	p.tapCall, p.pixels[0] = call, call.weights[0]

	// Every slab of images reads all weights, so a slab may be as large as they are.
	pixels, imageBytes := from.height*from.width, 4*from.height*from.width*p.pixels[0].words
	slabs := pieceCount(call.c.N, max(max(k.blockBytes*e.threads, call.c.OutC*call.c.depth())/imageBytes, 1))
	for i := range slabs {
		slab := interval{0, call.c.N}.piece(i, slabs)
		in, out := e.toLast(&s.x, src[slab.from*from.size():], from, slab.len()), dst[slab.from*to.size():]
		e.mixed.a = placeRows(e.mixed.a, p.pixels[:], slab.len()*pixels+k.mixed.rows)
		a := mixedRows{src: in, step: from.channels, n: slab.len() * pixels, k: from.channels, term: &p.pixels[0], outliers: e.outliers.from(0, 0)}
		e.quantizeRows(a)

		if to.last {
			p.run(e, out, slab.len())
			continue
		}
		s.y = grow(s.y, slab.len()*to.size())
		p.run(e, s.y, slab.len())
		e.transposeImages(out, s.y, slab.len(), to.height*to.width, to.channels)
	}
	*p = tapProduct{taps: p.taps[:0]}
}
