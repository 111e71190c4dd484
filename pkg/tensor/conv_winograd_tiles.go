package tensor

// Winograd's algorithm F(4x4, 3x3) computes a 4 x 4 output tile Y from a 6 x 6 input tile X and 3 x 3 filters W. It
// needs 36 multiplications per pair of channels instead of 144:
//
//	Y  = Aᵀ·(Σ over input channels of (G·W·Gᵀ) ⊙ (Bᵀ·X·B))·A
//	dW = Gᵀ·(Σ over tiles of (A·dY·Aᵀ) ⊙ (Bᵀ·X·B))·G
//
// The input gradient dx is computed like y, with flipped filters. For each of the 36 points (positions) of a
// transformed tile, the sums over all tiles and channels form one matrix product. See Lavin and Gray, "Fast Algorithms
// for Convolutional Neural Networks" (2015).

const (
	winogradStep   = 4 // winogradStep is the side of an output tile, and the distance between tiles.
	winogradSize   = 6
	winogradPoints = winogradSize * winogradSize
)

// These constants identify the Winograd transforms. The matrices Bᵀ, G and Aᵀ are named as in the paper by Lavin and
// Gray.
const (
	transformInput      = iota // Bᵀ transforms an input tile.
	transformFilter            // G transforms a filter.
	transformOutput            // Aᵀ converts the sums to an output tile.
	transformOutputBack        // A transforms a tile of the output gradient.
	transformFilterBack        // Gᵀ converts the sums to the gradient of a filter.
	winogradTransforms
)

// winogradMatrix is the matrix of a Winograd transform. The assembly kernels hard-code which of its coefficients are 0
// or 1.
type winogradMatrix struct {
	at         [winogradSize][winogradSize]float32
	rows, cols int
}

// winogradMatrices returns the transform matrices for the interpolation points 0, ±a, ±b and infinity. The chosen a and
// b give smaller rounding errors than the usual 1 and 2. All matrices except the filter transform G are exact in
// float32.
func winogradMatrices() [winogradTransforms]winogradMatrix {
	const (
		a, b   = 0.625, 1.5
		aa, bb = a * a, b * b
		ga, gb = 1 / (2 * aa * (aa - bb)), 1 / (2 * bb * (bb - aa))
	)
	input := winogradMatrix{rows: 6, cols: 6, at: [6][6]float32{
		{aa * bb, 0, -aa - bb, 0, 1},
		{0, -a * bb, -bb, a, 1}, {0, a * bb, -bb, -a, 1},
		{0, -b * aa, -aa, b, 1}, {0, b * aa, -aa, -b, 1},
		{0, aa * bb, 0, -aa - bb, 0, 1}}}
	filter := winogradMatrix{rows: 6, cols: 3, at: [6][6]float32{
		{1 / (aa * bb)},
		{ga, ga * a, ga * aa}, {ga, -ga * a, ga * aa},
		{gb, gb * b, gb * bb}, {gb, -gb * b, gb * bb},
		{0, 0, 1}}}
	output := winogradMatrix{rows: 4, cols: 6, at: [6][6]float32{
		{1, 1, 1, 1, 1},
		{0, a, -a, b, -b},
		{0, aa, aa, bb, bb},
		{0, a * aa, -a * aa, b * bb, -b * bb, 1}}}
	return [...]winogradMatrix{input, filter, output, output.transposed(), filter.transposed()}
}

func (m *winogradMatrix) transposed() winogradMatrix {
	t := winogradMatrix{rows: m.cols, cols: m.rows}
	for i := range m.rows {
		for j := range m.cols {
			t.at[j][i] = m.at[i][j]
		}
	}
	return t
}

// winograd reports whether the convolution uses Winograd's algorithm. It does if there are enough channels to pay for
// the transforms, and if the algorithm saves at least half of the multiplications. The choice affects the rounding of
// the results, so it must depend only on the shape of a single image.
func (c *Conv) winograd() bool {
	oh, ow := c.OutH(), c.OutW()
	return c.KH == 3 && c.KW == 3 && c.StrideH == 1 && c.StrideW == 1 && c.DilH == 1 && c.DilW == 1 && c.Groups == 1 &&
		c.PadH <= 1 && c.PadW <= 1 && c.InC%blockWidth == 0 && c.OutC%blockWidth == 0 &&
		min(c.InC, c.OutC) >= 32 && c.InC*c.OutC >= 64*64 && max(c.InC, c.OutC) <= 2048 && ow > winogradStep && ow <= 2048 &&
		(c.InC*c.OutC*oh*ow >= 1<<21 || oh*ow >= 14*14) &&
		2*winogradPoints*pieceCount(oh, winogradStep)*pieceCount(ow, winogradStep) <= 9*oh*ow
}

// winogradPass is the plan for computing either y or dx with Winograd's algorithm. Work is measured in rows of tiles,
// which are numbered consecutively across all images.
type winogradPass struct {
	matrices   [winogradTransforms]winogradMatrix
	high, wide int // high and wide are the numbers of tiles down and across one image.
	// The "in" field describes the Winograd tiles of the input. The "out" field describes the tiles of the result,
	// which the weight gradient reads from dy.
	in, out tiling
	// taps and result are byte offsets into blocks of 16 interleaved channels. taps locates the 9 weights of a filter,
	// and result the 16 pixels of an output tile.
	taps, result []int32
}

// tiling describes how Winograd tiles are read from padded images, and which transform is applied to them.
type tiling struct {
	padding
	transform int
	offsets   []int32
}

func winogradPasses(c Conv) *[2]winogradPass {
	back := Conv{InC: c.OutC, OutC: c.InC, H: c.OutH(), W: c.OutW(), KH: 3, KW: 3, PadH: 2 - c.PadH, PadW: 2 - c.PadW, XLast: c.YLast, YLast: c.XLast}
	return &[2]winogradPass{newWinogradPass(c, blockOffsets(0, 1, 0, 9, 1)), newWinogradPass(back, blockOffsets(8, 1, 0, 9, -1))}
}

func newWinogradPass(c Conv, taps []int32) winogradPass {
	p := winogradPass{matrices: winogradMatrices(), taps: taps}
	p.high, p.wide = pieceCount(c.OutH(), winogradStep), pieceCount(c.OutW(), winogradStep)
	cols := p.wide * winogradStep
	p.in = tiling{padding{c.xImages(), c.PadH, c.PadW, cols + 2}, transformInput, blockOffsets(0, winogradSize, cols+2, winogradSize, 1)}
	p.out = tiling{padding{c.yImages(), 0, 0, cols}, transformOutputBack, blockOffsets(0, winogradStep, cols, winogradStep, 1)}
	p.result = blockOffsets(0, winogradStep, c.OutW(), winogradStep, 1)
	return p
}

// pointMatrices holds 36 matrices, one for each point (position) of a transformed 6 x 6 Winograd tile.
type pointMatrices struct {
	data       []float32
	row, point int // row and point are the distances between rows and between matrices, in elements.
	offsets    [winogradPoints]int32
}

// reshape allocates the 36 matrices, given their number of rows and the distance between rows in elements. The matrices
// are placed an odd number of cache lines apart, so that the 36 values of a tile map to different cache sets.
func (m *pointMatrices) reshape(rows, step int) {
	m.row, m.point = step, rows*step|blockWidth
	m.data = grow(m.data, winogradPoints*m.point)
	for i := range m.offsets {
		m.offsets[i] = int32(4 * i * m.point)
	}
}

// applyTransform runs the Winograd transform kernel that the given constant selects, for example transformInput. The
// caller must have set the source and the destination in t.
func (p *winogradPass) applyTransform(w *worker, which int, t transform) {
	w.blocks.temp = grow(w.blocks.temp, winogradPoints*blockWidth)
	t.matrix, t.temp = &p.matrices[which], start(w.blocks.temp)
	w.transform = t
	w.k.winograd[which](&w.transform)
}

// transformTiles applies a Winograd transform to the given tile rows and channels of the images in src. The tiling t
// selects the transform and locates the tiles. Each transformed tile becomes one row of the matrices m. The integer
// argument is the index in m at which to start.
func (p *winogradPass) transformTiles(w *worker, m *pointMatrices, at int, t *tiling, src []float32, rows, channels interval) {
	overlap := p.matrices[t.transform].cols - winogradStep
	for r := rows.from; r < rows.to; {
		n, first := r/p.high, r%p.high
		count := min(p.high-first, rows.to-r)
		for ch := channels.from; ch < channels.to; ch += blockWidth {
			in := w.loadBlock(&t.padding, src, n, ch, first*winogradStep, count*winogradStep+overlap)
			for i := range count {
				p.applyTransform(w, t.transform, transform{n: p.wide,
					src: start(in[i*winogradStep*t.cols*blockWidth:]), srcNext: winogradStep * blockBytes, from: start(t.offsets),
					dst: start(m.data[at+(r+i-rows.from)*p.wide*m.row+ch-channels.from:]), dstNext: 4 * m.row, to: start(m.offsets[:])})
			}
		}
		r += count
	}
}

// pointProduct describes the 36 matrix products of a Winograd convolution, one for each position in a transformed tile.
// Each multiplies A (rows, k) by B (k, cols). cols is a multiple of 16 and at most the width of a panel.
type pointProduct struct {
	a, b, c          []float32
	aRow, aCol, bRow int
	cRow             int
	aPoint, bPoint   int
	cPoint           int
	rows, cols, k    int
	load             bool
}

// multiplyPoints computes the 36 matrix products of p. While it computes one product, it prefetches the matrix B of the
// next.
func (w *worker) multiplyPoints(p *pointProduct) {
	t, kernels := &w.t, w.k.tile[p.cols/w.k.width-1]
	*t = tile{aRow: uintptr(4 * p.aRow), aCol: uintptr(4 * p.aCol), bRow: uintptr(4 * p.bRow), cRow: uintptr(4 * p.cRow), k: p.k, load: flag(p.load)}
	all := groups(p.rows, w.k.rows)
	for i := range winogradPoints {
		t.b = start(p.b[i*p.bPoint:])
		for _, g := range all {
			if g.panels == 0 {
				continue
			}
			t.a, t.c = start(p.a[i*p.aPoint+g.first*p.aRow:]), start(p.c[i*p.cPoint+g.first*p.cRow:])
			t.panels, t.aNext, t.cNext = g.panels, uintptr(g.rows)*t.aRow, uintptr(g.rows)*t.cRow
			done := p.k * g.first / p.rows
			w.ahead(p.b, (i+1)*p.bPoint+done*p.bRow, p.k-done, p.bRow)
			kernels[g.rows-1](t)
		}
	}
	w.ahead(nil, 0, 0, 0)
}
