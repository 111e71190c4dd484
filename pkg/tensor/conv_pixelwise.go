package tensor

// pixelwise reports whether the convolution runs as a single matrix product over the whole batch, with one row per
// pixel. That requires an unpadded, ungrouped 1 x 1 convolution with stride 1, whose input and output are both
// channels-last. Convolutions whose weight gradient uses the kernel for filters with few weights (see Conv.narrow) are
// excluded.
func (c *Conv) pixelwise() bool {
	return c.XLast && c.YLast && c.pointwise() && c.StrideH == 1 && c.StrideW == 1 && !c.narrow()
}

func (e *Engine) runPixelwise(call *convCall) {
	c := &call.plan.c
	g := Gemm{M: call.n * c.H * c.W, N: c.InC, K: c.OutC}
	if call.kind == convForward {
		g.N, g.K, g.TransB, g.Bias, g.Act = c.OutC, c.InC, true, call.bias, call.act
	}
	g.complete()
	e.product.set(call.dst, call.src, call.w, &g)
	e.product.narrow = false
	if g.N > thinChannels || g.K <= g.N || g.K > e.k.manyDepth {
		e.multiply(&e.product)
		return
	}
	e.thin = thinJob{e.product, threadsFor(g.M*g.N*g.K, e.k.workPart, e.threads)}
	e.pool.run(&e.thin, e.thin.parts)
	e.product, e.thin = product{}, thinJob{}
}

// A 1 x 1 convolution with at most thinChannels input or output channels is memory-bound, because it does little
// arithmetic per element that it reads or writes. Such a convolution processes thinTiles tiles of pixels at a time, and
// prefetches the next tiles meanwhile.
const (
	thinChannels = 48
	thinTiles    = 12
)

// thinJob computes a memory-bound matrix product with few columns. Threads divide the rows.
type thinJob struct {
	p     product
	parts int
}

func (j *thinJob) part(w *worker, i int) {
	p, step := &j.p, thinTiles*w.k.rows
	all := interval{0, p.m}.alignedPiece(i, j.parts, w.k.rows)
	w.depth(p, 0, 1)
	w.packB(p, 0, p.k, 0, p.n)
	for r := all.from; r < all.to; r += step {
		rows := min(step, all.to-r)
		w.thinBlock(p, source{a: p.a, at: r * p.aRow, row: p.aRow, col: 1}, r, rows, p.a, (r+rows)*p.aRow, rows*p.aRow)
		p.activate(w, r, r+rows, 0, p.n)
	}
}

// thinBlock multiplies a block of rows of the left matrix A by the packed right matrix B, in a memory-bound product.
// Meanwhile it prefetches next[from:from+n], the data for the following block.
func (w *worker) thinBlock(p *product, a source, first, rows int, next []float32, from, n int) {
	panel := w.k.panel()
	each := pieceCount(n, pieces(p.n, 1, panel))
	w.t.cRow = uintptr(4 * p.cRow)
	for col := 0; col < p.n; col += panel {
		vecs := w.width(min(panel, p.n-col))
		w.setB(p, col, vecs, 0, col)
		w.ahead(next, from+col*each, each, panel)
		w.tiles(p, a, w.k.tile[vecs-1], first, rows, col, true)
	}
	w.ahead(nil, 0, 0, 0)
}

// sumPixels computes the product dyᵀ·x that p describes, which is the weight gradient of a channels-last 1 x 1
// convolution.
func (w *worker) sumPixels(p *product) {
	if min(p.m, p.n) > thinChannels {
		w.computeAll(p, p.betterSwapped(w.k))
		return
	}
	panel := w.k.panel()
	// The kernels compute a fixed number of columns at once. Compute the transposed product instead if fewer of those
	// columns would be padding.
	if !p.load && pieces(p.m, 1, panel)*p.n < pieces(p.n, 1, panel)*p.m {
		w.spare = grow(w.spare, p.m*p.n)
		*p = p.swap(w.spare)
		defer w.turnC(p, 0, p.m, 0, p.n)
	}
	blocks := pieceCount(p.k, thinTiles*w.k.rows)
	for b := range blocks {
		k0, _ := w.depth(p, b, blocks)
		next, step := p.a, p.aCol
		if p.bRow > step {
			next, step = p.b, p.bRow
		}
		w.packB(p, k0, k0+w.t.k, 0, p.n)
		w.thinBlock(p, source{a: p.a, at: k0 * p.aCol, row: 1, col: p.aCol}, 0, p.m, next, (k0+w.t.k)*step, w.t.k*step)
	}
}

// pixelwisePart computes the i-th block of input and output channels of the weight gradient, for a channels-last 1 x 1
// convolution.
func (j *weightJob) pixelwisePart(w *worker, i int) {
	c := &j.plan.c
	cuts := pieceCount(c.OutC, j.outs)
	in, out := i/cuts*j.ins, i%cuts*j.outs
	ins, outs, p := min(j.ins, c.InC-in), min(j.outs, c.OutC-out), &w.product
	images := func(n0, n1 int) product {
		first := n0 * c.H * c.W
		return product{m: outs, n: ins, k: (n1 - n0) * c.H * c.W, a: j.dy[first*c.OutC+out:], aRow: 1, aCol: c.OutC,
			b: j.x[first*c.InC+in:], bRow: c.InC, bCol: 1}
	}
	// A float32 gradient is accumulated over all images in one product.
	if n0, n1 := j.rows[0], j.rows[len(j.rows)-1]; j.dst.Float != nil && n0 < n1 {
		*p = images(n0, n1)
		p.c, p.cRow, p.load = j.dst.Float[out*c.InC+in:], c.InC, true
		w.sumPixels(p)
	}
	// An integer gradient is computed and quantized separately for each lane (slice of the batch).
	w.sum = grow(w.sum, ins*outs)
	for lane := 0; lane < len(j.rows)-1 && j.dst.Float == nil; lane++ {
		if j.rows[lane] == j.rows[lane+1] {
			continue
		}
		*p = images(j.rows[lane], j.rows[lane+1])
		p.c, p.cRow = w.sum, ins
		w.sumPixels(p)
		top := &w.tops[lane*laneWidth]
		for o := range outs {
			*top = w.quantize(j.dst.Int[(out+o)*c.InC+in:][:ins], w.sum[o*ins:][:ins], j.dst.Scale, *top)
		}
	}
}
