package tensor

// A convolution is computed image by image, as a matrix product with the im2col matrix:
//
//	y   (OutC, OH·OW)     = w (OutC, InC·KH·KW)            · im2col of x (InC·KH·KW, OH·OW)
//	dx  (InC, H·W)        = transposed w (InC, OutC·KH·KW) · im2col of dy (OutC·KH·KW, H·W)
//	dwᵀ (InC·KH·KW, OutC) = im2col of x (InC·KH·KW, OH·OW) · dyᵀ (OH·OW, OutC)
//
// The im2col matrix is never stored as a whole. Its elements, which the code calls taps, are elements of the
// zero-padded image. The address of a tap is the position of the output pixel plus an offset that depends only on the
// row k of the matrix. Panels of the matrix can therefore be copied straight from the image, 8 elements at a time.

// grid describes how the zero-padded input of a convolution is stored, and the offset in it that each filter tap reads.
type grid struct {
	// height and width are the size of the image without padding.
	height, width int
	// top is the number of zero rows above the stored image. left is the number of zeros before the pixels of each row,
	// which are followed by more zeros.
	//
	// If split > 1, the columns are grouped by their index modulo split, so that a strided convolution reads contiguous
	// memory. The group of the columns 0, split, 2*split, … comes first, and is wide elements long.
	top, left  int
	wide       int // wide is the number of columns per row that have the same index modulo split.
	split      int
	read       []bool // read[i] reports whether any filter tap reads the rows whose index modulo the vertical stride is i.
	rowStep    int    // rowStep is the distance between stored rows, in elements.
	planeStep  int    // planeStep is the distance between stored channels, in elements.
	borderless bool
	// threes means that the filter taps come in groups of three adjacent columns, centered on the output pixel. The
	// first tap of a group then reads padding at the first pixel of a row, and the last tap reads padding at the last
	// pixel.
	threes bool

	outH, outW int // outH and outW are the size of the output.
	// outRowStep is the distance in the stored image, in elements, between the inputs of consecutive output rows.
	outRowStep   int
	offsets      []int32
	offsetsBytes []int32
	flat         []flatPlane // flat has one entry per filter column if the image is stored in the flat layout; see flatten.
	// lead is the number of unused elements before each channel, if the image is stored as one shifted copy per filter
	// column (see flatten).
	lead int
	// bands divides the output rows into ranges that can skip the same filter taps, because those taps read only
	// padding (see cut). whole is the alternative that skips nothing: a single band with all rows and all taps.
	bands, whole []band
	// filters locates the packed weights that belong to this image layout. It is an offset from the start of a channel
	// group's weights, counted in weights per result channel.
	filters int
}

// phase is one of the matrix products that make up the input gradient dx of a strided convolution. It covers the
// elements (h0+stride*i, w0+stride*j), which all receive gradients through the same filter taps.
type phase struct {
	grid
	h0, w0 int
	kernel []int // kernel holds the index in the filter of each tap of the phase, in descending order.
	at, k  int   // at is the offset of the phase's transposed weights within a group. k is the number of products per element.
}

// convPlan holds the choice of algorithm and the offset tables for one shape of convolution.
type convPlan struct {
	c      Conv
	x      grid // x is the layout of the padded input for the weight gradient.
	y      grid // y is the layout of the padded input for the forward pass.
	phases []phase
	narrow *tapRows // narrow is set if the weight gradient uses the narrow kernel for filters with few weights.
	// packedY and packedX are the numbers of packed weights per result channel, for the forward pass and for the input
	// gradient.
	packedY, packedX int
	// depthwise is set for a depthwise convolution. It holds the plans for y and for dx.
	depthwise *[2]depthwisePass
	// winograd is set if the convolution uses Winograd's algorithm. It holds the plans for y and for dx.
	winograd *[2]winogradPass
}

// convPlan returns the plan for the shape of c. Plans are built on first use and cached, and do not depend on the batch
// size.
func (e *Engine) convPlan(c Conv) *convPlan {
	c.N = 0
	p := e.plans[c]
	if p == nil {
		p = &convPlan{c: c}
		switch {
		case c.winograd():
			p.winograd = winogradPasses(c)
		case c.depthwise():
			p.depthwise = &[2]depthwisePass{depthwiseForward(c, e.k), depthwiseInput(c, e.k)}
		case c.pixelwise():
		default:
			p.x, p.phases = inputGrid(c), outputPhases(c)
			p.choose(e.k)
			p.narrow = p.rowsOfTaps(e.k)
		}
		e.plans[c] = p
	}
	return p
}

// choose picks the fastest image layout and kernels for the forward pass and for the input gradient.
func (p *convPlan) choose(k *kernels) {
	ic, oc := p.c.InC/p.c.Groups, p.c.OutC/p.c.Groups
	p.y = p.x
	k.flatten(&p.y, oc, ic)
	k.align(&p.y, oc, ic)
	if len(p.phases) == 1 {
		k.flatten(&p.phases[0].grid, ic, oc)
		k.align(&p.phases[0].grid, ic, oc)
	}
	if k.tapForm(&p.y, oc, len(p.y.offsets)) == tapAcross {
		p.packedY = p.y.cut(ic, true)
	}
	for i := range p.phases {
		ph := &p.phases[i]
		ph.filters = p.packedX
		if k.tapForm(&ph.grid, ic, ph.k) == tapAcross {
			p.packedX += ph.cut(oc, len(p.phases) == 1)
		}
	}
}

// finish completes g for a padded image of rows x cols pixels. It computes the strides, and the offset of every filter
// tap in every channel. Each entry of taps is a (row, column) position relative to the top left corner of the padded
// image.
func (g *grid) finish(rows, cols, channels int, taps [][2]int) {
	g.wide = (cols + g.split - 1) / g.split
	g.rowStep = g.wide * g.split
	g.planeStep = rows * g.rowStep
	for ch := range channels {
		for _, t := range taps {
			at := ch*g.planeStep + t[0]*g.rowStep + t[1]%g.split*g.wide + t[1]/g.split
			g.offsets = append(g.offsets, int32(at))
			g.offsetsBytes = append(g.offsetsBytes, int32(4*at))
		}
	}
	g.threes = g.split == 1 && g.outW == g.width
	for i, at := range g.offsets {
		g.threes = g.threes && int(at)%g.rowStep-g.left == i%3-1
	}
}

func inputGrid(c Conv) grid {
	g := grid{height: c.H, width: c.W, top: c.PadH, left: c.PadW, split: c.StrideW, outH: c.OutH(), outW: c.OutW(),
		read: make([]bool, c.StrideH)}
	var taps [][2]int
	for kh := range c.KH {
		for kw := range c.KW {
			taps = append(taps, [2]int{kh * c.DilH, kw * c.DilW})
		}
		g.read[kh*c.DilH%c.StrideH] = true
	}
	g.borderless = c.PadH == 0 && c.PadW == 0 && c.StrideW == 1
	g.finish(c.H+2*c.PadH, c.W+2*c.PadW, c.InC/c.Groups, taps)
	g.outRowStep = c.StrideH * g.rowStep
	return g
}

// shifts finds the filter taps (filter positions) along one axis that contribute to the input gradient at the positions
// first, first+stride, and so on. Tap k contributes if first+pad-k*dil is a multiple of stride.
//
// The first result lists these taps in descending order. The second holds, for each tap, the position in the output
// gradient that the tap reads in order to compute the first of those input positions.
func shifts(first, kernel, stride, pad, dil int) (taps, from []int) {
	for k := kernel - 1; k >= 0; k-- {
		if at := first + pad - k*dil; at%stride == 0 {
			taps, from = append(taps, k), append(from, at/stride)
		}
	}
	return taps, from
}

// outputPhases splits the input gradient into one matrix product for each position (h0, w0) modulo the stride. The
// phases are ordered by h0 and then by w0. All of them read the same padded copy of dy.
func outputPhases(c Conv) []phase {
	var all []phase
	at := 0
	top, rows := commonBorder(c.H, c.KH, c.StrideH, c.PadH, c.DilH, c.OutH())
	left, cols := commonBorder(c.W, c.KW, c.StrideW, c.PadW, c.DilW, c.OutW())
	for h0 := range min(c.StrideH, c.H) {
		for w0 := range min(c.StrideW, c.W) {
			khs, hs := shifts(h0, c.KH, c.StrideH, c.PadH, c.DilH)
			kws, ws := shifts(w0, c.KW, c.StrideW, c.PadW, c.DilW)
			p := phase{h0: h0, w0: w0, at: at, k: c.OutC / c.Groups * len(khs) * len(kws)}
			p.outH, p.outW = phaseSize(c.H, h0, c.StrideH), phaseSize(c.W, w0, c.StrideW)
			p.height, p.width, p.split = c.OutH(), c.OutW(), 1
			p.top, p.left = top, left
			p.borderless = top == 0 && left == 0 && rows == p.height && cols == p.width
			var taps [][2]int
			for i, h := range hs {
				for j, w := range ws {
					taps = append(taps, [2]int{top + h, left + w})
					p.kernel = append(p.kernel, khs[i]*c.KW+kws[j])
				}
			}
			p.finish(rows, cols, c.OutC/c.Groups, taps)
			p.outRowStep = p.rowStep
			all = append(all, p)
			at += p.k * c.InC / c.Groups
		}
	}
	return all
}

// phaseSize returns how many of the indexes first, first+stride, … are less than size.
func phaseSize(size, first, stride int) int { return (size - first + stride - 1) / stride }

// commonBorder returns the zero padding that the output gradient dy needs along one axis. The input gradient of a
// strided convolution consists of several matrix products, and this padding lets all of them share one copy of dy. The
// results are the number of leading zeros and the padded length.
func commonBorder(in, kernel, stride, pad, dil, out int) (before, length int) {
	var after int
	for first := range min(stride, in) {
		_, from := shifts(first, kernel, stride, pad, dil)
		b, l := border(from, phaseSize(in, first, stride), out)
		before, after = max(before, b), max(after, l-b)
	}
	return before, before + after
}

// border computes the zero padding that one axis of an image needs, so that n consecutive elements can be read from
// each of the given start positions. The last argument is the unpadded length of the axis. The results are the number
// of leading zeros and the padded length.
func border(from []int, n, size int) (before, length int) {
	length = size
	for _, f := range from {
		before = max(before, -f)
		length = max(length, f+n)
	}
	return before, before + length
}
