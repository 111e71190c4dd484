package tensor

import "math"

// ConvBackwardWeightLanesTaps adds the weight gradient of ConvForwardTaps to dst. It takes the same arguments as
// ConvBackwardWeightLanes, and multiplies in int8.
//
// The pixels of a lane are split into runs, as the rows are in GemmLanesMixed. Within a run, each channel of dy has one
// quantization scale, and so has each channel of x. The pixels are not balanced, because a pixel of x meets a different
// pixel of dy for every tap. A NaN, an Inf, or a value whose square overflows turns at least the gradients that depend
// on it into NaN. The gradient is computed separately for each lane and then added, even if it is accumulated in
// float32.
func (e *Engine) ConvBackwardWeightLanesTaps(dst *Grad, x, dy []float32, c Conv, rows []int) {
	const op = "ConvBackwardWeightLanesTaps"
	c = c.full()
	c.N = laneRows(op, rows)
	sizeX, sizeY, sizeW := c.checkTaps(op, len(x), len(dy), math.MaxInt)
	dst.check(op, sizeW, len(rows)-1, x[:sizeX], dy[:sizeY])
	if dst.none() {
		return
	}

	q, s, in, out := &e.taps.tokens, &e.planar, c.xImages(), c.yImages()
	*q = tapTokens{c: c, grid: newTapGrid(&c), x: x, dy: dy}
	s.rows = s.rows[:0]
	for _, r := range rows {
		s.rows = append(s.rows, r*q.grid.size())
	}

	switch last := c.XLast && c.YLast; {
	case last && allShort(dst, s.rows):
		q.addShortLanes(e, dst, s.rows)
	case last && dst.Int != nil && e.taps.runs.list(e, &c, s.rows):
		e.taps.runs.add(e, q, dst, len(rows)-1)
	default:
		for lane := range len(rows) - 1 {
			if first, n := rows[lane], rows[lane+1]-rows[lane]; n > 0 {
				q.x, q.dy = e.toLast(&s.x, x[first*in.size():], &in, n), e.toLast(&s.y, dy[first*out.size():], &out, n)
				e.AddLane(dst, lane, q.laneGradient(e, n))
			}
		}
	}
	*q = tapTokens{}
}

// tapGrid numbers the tokens of a weight gradient, which are the terms of its sums. Each image has a grid of high x wide
// tokens, and the output pixels lie in its top left corner.
//
// If shared is set, the grid also has the size of the padded input, where neighboring lines and images share their
// padding. Every tap then reads the same sequence of input pixels, shifted by a constant number of tokens, so that x is
// quantized only once. The tokens beyond the output are zeros in dy. Without shared, each tap quantizes its own pixels.
type tapGrid struct {
	high, wide int
	shared     bool
}

func newTapGrid(c *Conv) tapGrid {
	own := tapGrid{high: c.OutH(), wide: c.OutW()}
	shared := tapGrid{high: max(own.high, c.H+c.PadH), wide: max(own.wide, c.W+c.PadW), shared: true}

	// Sharing wastes a product for each token beyond the output, and each output channel. Otherwise all taps but one
	// quantize the pixels again, which takes about as long as the products of quantizeCost output channels.
	const quantizeCost = 32
	wasted, repeated := (shared.size()-own.size())*c.OutC, own.size()*quantizeCost
	if c.StrideH*c.StrideW == 1 && c.KH*c.KW > 1 && wasted < repeated && shared.shift(c, c.KH*c.KW-1) <= mixedRun {
		return shared
	}
	return own
}

func (g tapGrid) size() int { return g.high * g.wide }

// shift returns the distance in tokens between the pixels that the given tap and the first tap read, in a shared grid.
func (g tapGrid) shift(c *Conv, tap int) int { return tap/c.KW*c.DilH*g.wide + tap%c.KW*c.DilW }

// tapTokens is the job that quantizes the operands of a weight gradient for the engine's mixed product. The left operand
// is dy. The right operand has the channels of x once for each tap, so the product has channels-last filters.
//
// A word packs four tokens that are a quarter of a run apart, so that a shift by some tokens is a shift by whole words.
// Each parallel part covers one block of channels of dy or x, for one term.
type tapTokens struct {
	c     Conv
	grid  tapGrid
	x, dy []float32
	first int // first is the token from which the terms count theirs.
	terms []mixedTerm
	cols  int // cols is the number of channels per block.
}

// addShortLanes adds the gradients of lanes that have at most mixedRun tokens to the integer gradient dst.
func (q *tapTokens) addShortLanes(e *Engine, dst *Grad, rows []int) {
	c, byTap := &q.c, *dst
	byTap.Int = integers(e.channelsLast(floats(dst.Int), c))
	for lane := 0; lane < len(rows)-1; {
		q.first = rows[lane]
		lane = e.takeShortLanes(&byTap, rows, lane)
		q.multiply(e)
	}
	if c.KH*c.KW > 1 {
		e.transposeImages(floats(dst.Int), floats(byTap.Int), c.OutC, c.KH*c.KW, c.InC)
	}
}

// laneGradient returns the float32 gradient of the first n images, in scratch memory.
func (q *tapTokens) laneGradient(e *Engine, n int) []float32 {
	c, p, all := &q.c, &e.mixed.product, interval{0, n * q.grid.size()}
	size := c.OutC * c.depth()
	e.filters = grow(e.filters, size)[:size]
	e.Fill(e.filters, 0)
	for i, runs := 0, pieceCount(all.len(), mixedRun); i < runs; i++ {
		*p = mixedProduct{c: e.filters, terms: append(p.terms[:0], mixedTerm{tokens: all.piece(i, runs)})}
		q.multiply(e)
	}
	if c.KH*c.KW == 1 {
		return e.filters
	}

	e.lane = grow(e.lane, size)[:size]
	e.transposeImages(e.lane, e.filters, c.OutC, c.KH*c.KW, c.InC)
	return e.lane
}

// multiply quantizes and multiplies the operands of each term of the engine's mixed product, and then resets it.
func (q *tapTokens) multiply(e *Engine) {
	p := &e.mixed.product
	if len(p.terms) > 0 {
		q.quantize(e)
		e.multiplyTerms()
	}
	*p = mixedProduct{terms: p.terms[:0]}
}

// quantize allocates and quantizes the operands of each term of the engine's mixed product.
func (q *tapTokens) quantize(e *Engine) {
	c := &q.c
	e.placeTokens(c.OutC, c.depth())
	q.terms = e.mixed.product.terms
	q.cols = min(pieces(pieceCount((c.OutC+q.sets()*c.InC)*len(q.terms), e.threads), 1, tapAlignment), mixedCols)
	e.pool.run(q, len(q.terms)*q.blocks())
}

// sets returns how many times x is quantized.
func (q *tapTokens) sets() int {
	if q.grid.shared {
		return 1
	}
	return q.c.KH * q.c.KW
}

// blocks returns the number of parallel parts per term.
func (q *tapTokens) blocks() int {
	return q.sets()*pieceCount(q.c.InC, q.cols) + pieceCount(q.c.OutC, q.cols)
}

func (q *tapTokens) part(w *worker, part int) {
	c, t, block := &q.c, &q.terms[part/q.blocks()], part%q.blocks()
	s, perSet := w.mixedScratch(), pieceCount(c.InC, q.cols)
	if block >= q.sets()*perSet {
		i := (block - q.sets()*perSet) * q.cols
		dy := q.tokenRows(w, t, q.dy, tapView{c.yImages(), 0, 0, 1, 1}, 0)
		dy.src = dy.src[i:]
		w.quantizeLeft(t, &dy, i, min(q.cols, c.OutC-i))
		return
	}

	// The taps that share this copy of x read up to halo words beyond the run.
	taps, halo := interval{block / perSet, block/perSet + 1}, 0
	if q.grid.shared {
		taps.to = c.KH * c.KW
		halo = q.grid.shift(c, taps.to-1)
	}

	j := block % perSet * q.cols
	view := tapView{c.xImages(), taps.from/c.KW*c.DilH - c.PadH, taps.from%c.KW*c.DilW - c.PadW, c.StrideH, c.StrideW}
	x, units := q.tokenRows(w, t, q.x, view, halo), t.bScales[taps.from*c.InC+j:][:min(q.cols, c.InC-j)]
	x.src = x.src[j:]
	w.quantizeColumns(&x, t.words+halo, t.groups, units, integers(s.sums[:len(units)]), true)

	for tap := taps.from; tap < taps.to; tap++ {
		words := s.words
		if q.grid.shared {
			words = words[q.grid.shift(c, tap)*mixedRow:]
		}
		copy(t.bScales[tap*c.InC+j:], units)
		for at, panel := 0, w.k.int8.mixed.cols; at < len(units); at += panel {
			w.placePanel(t, tap*c.InC+j+at, words[at:], mixedRow, panel)
		}
	}
}

// tapView maps the grid of tokens to images. Token (i, j) reads pixel (top + i*strideH, left + j*strideW).
type tapView struct {
	images
	top, left, strideH, strideW int
}

// tokenRows returns the pixels of src for the tokens of term t, in the order in which words pack them. A token that lies
// outside of the images has the factor 0. If halo is 0, so do the tokens that follow the run. Otherwise the result has
// that many more words, and may read up to the end of the run's last image.
func (q *tapTokens) tokenRows(w *worker, t *mixedTerm, src []float32, v tapView, halo int) tokenRows {
	s, g, words := &w.mixed.taps, q.grid, t.used+halo
	first, end := q.first+t.tokens.from, q.first+t.tokens.to
	if halo > 0 {
		end = pieces(end, 1, g.size())
	}

	if cap(s.index) < 4*words {
		s.index = make([]int, 4*words)
	}
	s.index, s.factors = s.index[:4*words], grow(s.factors, 4*words)[:4*words]
	clear(s.factors)

	lowest := math.MaxInt
	for quarter := range 4 {
		token := first + quarter*t.used
		n, i, j := token/g.size(), token/g.wide%g.high, token%g.wide
		for at := quarter; at < 4*words && token < end; at += 4 {
			if h, col := v.top+i*v.strideH, v.left+j*v.strideW; uint(h) < uint(v.height) && uint(col) < uint(v.width) {
				pixel := (n*v.height+h)*v.width + col
				s.index[at], s.factors[at] = pixel, 1
				lowest = min(lowest, pixel)
			}

			token, j = token+1, j+1
			if j == g.wide {
				i, j = i+1, 0
			}
			if i == g.high {
				n, i = n+1, 0
			}
		}
	}

	// The other tokens need some row to multiply by 0. If the tap reads only padding, take the first of the run's image.
	if lowest == math.MaxInt {
		lowest = first / g.size() * v.height * v.width
	}
	for at, factor := range s.factors {
		if factor == 0 {
			s.index[at] = lowest
		}
	}
	return tokenRows{src: src, step: v.channels, factors: s.factors, tokens: interval{0, 4 * words}, index: s.index, unchecked: true}
}
