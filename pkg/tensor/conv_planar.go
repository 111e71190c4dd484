package tensor

// The general convolution kernels read and write channels-first images. This file transposes channels-last images for
// them, a few at a time, so that the copies stay in the caches. The transposition is cheap compared with the arithmetic
// of a filter larger than 1 x 1.

// planarScratch holds the buffers for converting images between the channels-last and channels-first layouts.
type planarScratch struct {
	x, y  []float32
	rows  []int
	grad  Grad
	round Rounding // round is the Rounding that grad.Round points to.
}

// chunkImages returns the number of images to transpose and convolve at a time. The filters are packed again for every
// chunk, so a chunk should be larger than the filters.
func (e *Engine) chunkImages(c *Conv) int {
	x, y := c.xImages(), c.yImages()
	return pieces(max(e.k.planarChunk, min(8*c.OutC*c.depth(), 16*e.k.planarChunk))/(x.size()+y.size())+1, 1, e.threads)
}

// convolvePlanar computes y or dx for channels-last images by running the channels-first kernels on transposed copies.
func (e *Engine) convolvePlanar(call *convCall) {
	c, s := call.plan.c, &e.planar
	from, to := c.xImages(), c.yImages()
	if call.kind == convInput {
		from, to = to, from
	}
	c.XLast, c.YLast = false, false
	chunk, step := *call, e.chunkImages(&c)
	chunk.plan = e.convPlan(c)
	for n := 0; n < call.n; n += step {
		chunk.n, chunk.src, chunk.dst = min(step, call.n-n), call.src[n*from.size():], call.dst[n*to.size():]
		if from.last {
			chunk.src = e.toPlanes(&s.x, chunk.src, &from, chunk.n)
		}
		if to.last {
			s.y = grow(s.y, chunk.n*to.size())
			chunk.dst = s.y
		}
		e.convolve(&chunk)
		if to.last {
			e.transposeImages(call.dst[n*to.size():], s.y, chunk.n, to.channels, to.height*to.width)
		}
	}
}

// forWeights returns c with XLast and YLast set to the layouts that the weight gradient kernels can read. If the result
// differs from c, the images must be transposed first.
func (c Conv) forWeights() Conv {
	if !c.winograd() && !c.depthwise() && !c.pixelwise() {
		c.XLast, c.YLast = false, c.YLast && !c.narrow() && c.OutC/c.Groups%blockWidth == 0
	}
	return c
}

// convWeightPlanar computes a convolution's weight gradient for channels-last images. It transposes them to the layouts
// that the second Conv argument specifies, a few lanes (slices of the batch) at a time. It never splits a lane.
func (e *Engine) convWeightPlanar(dst *Grad, x, dy []float32, c, planar Conv, rows []int) {
	s, in, out, most := &e.planar, c.xImages(), c.yImages(), e.chunkImages(&c)
	for lane := 0; lane < len(rows)-1; lane += len(s.rows) - 1 {
		first := rows[lane]
		s.rows = s.rows[:0]
		for _, r := range rows[lane:] {
			if len(s.rows) > e.threads && r-first > most {
				break
			}
			s.rows = append(s.rows, r-first)
		}
		n, xs, dys := s.rows[len(s.rows)-1], x[first*in.size():], dy[first*out.size():]
		if n == 0 {
			continue
		}
		if c.XLast {
			xs = e.toPlanes(&s.x, xs, &in, n)
		}
		if c.YLast != planar.YLast {
			dys = e.toPlanes(&s.y, dys, &out, n)
		}
		s.grad = dst.from(lane, &s.round)
		e.convWeight(&s.grad, xs, dys, planar, s.rows)
	}
	s.grad, s.round = Grad{}, Rounding{}
}

// toPlanes transposes n channels-last images to the channels-first layout. It stores them in *buf and returns that
// buffer.
func (e *Engine) toPlanes(buf *[]float32, x []float32, m *images, n int) []float32 {
	*buf = grow(*buf, n*m.size())
	e.transposeImages(*buf, x, n, m.height*m.width, m.channels)
	return *buf
}

// relayoutJob transposes n matrices of rows x cols elements. The matrices are split into tiles, which the threads
// divide.
type relayoutJob struct {
	dst, src      []float32
	n, rows, cols int
	parts         int
}

// relayoutTile is the side length of the square tiles that relayoutJob transposes. A tile of this size fits in L1.
const relayoutTile = 64

func (e *Engine) transposeImages(dst, src []float32, n, rows, cols int) {
	j := &e.relayout
	*j = relayoutJob{dst, src, n, rows, cols, threadsFor(n*rows*cols, e.k.eachPart, e.threads)}
	e.pool.run(j, j.parts)
	*j = relayoutJob{}
}

func (j *relayoutJob) part(w *worker, i int) {
	high, wide := pieceCount(j.rows, relayoutTile), pieceCount(j.cols, relayoutTile)
	tiles := interval{0, j.n * high * wide}.piece(i, j.parts)
	for t := tiles.from; t < tiles.to; t++ {
		at := t / wide / high * j.rows * j.cols
		rows, cols := interval{0, j.rows}.alignedPiece(t/wide%high, high, 16), interval{0, j.cols}.alignedPiece(t%wide, wide, 16)
		w.transposeBlock(j.dst[at+cols.from*j.rows+rows.from:], j.rows, j.src[at+rows.from*j.cols+cols.from:], j.cols, rows.len(), cols.len())
	}
}

// transposeBlock writes the transpose of a rows x cols block of src to dst, and never writes outside that block. The
// kernels work on 8 x 8 tiles, so the tiles at the edges overlap their neighbors.
func (w *worker) transposeBlock(dst []float32, dstStep int, src []float32, srcStep, rows, cols int) {
	if rows < 8 || cols < 8 {
		for r := range rows {
			for c, v := range src[r*srcStep:][:cols] {
				dst[c*dstStep+r] = v
			}
		}
		return
	}
	for _, r := range coverByEights(rows) {
		for _, c := range coverByEights(cols) {
			if r.len() > 0 && c.len() > 0 {
				w.turn(dst[c.from*dstStep+r.from:], dstStep, src[r.from*srcStep+c.from:], srcStep, r.len(), c.len())
			}
		}
	}
}

// coverByEights covers n >= 8 elements with two intervals whose lengths are multiples of 8. The second may be empty.
func coverByEights(n int) [2]interval { return [2]interval{{0, n / 8 * 8}, {n - 8*flag(n%8 > 0), n}} }
