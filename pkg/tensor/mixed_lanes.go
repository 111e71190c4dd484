package tensor

import "math"

// mixedRun is the maximum number of input rows that GemmLanesMixed quantizes with one scale per column.
const mixedRun = 1024

// GemmLanesMixed is like GemmLanes, but quantizes a and b to int8 first, separately for each lane (slice of the batch).
// The package comment describes the method.
//
// The engine keeps about 3 KiB of scratch memory for each column of a and b. It also keeps the float32 gradient of one
// lane if a lane has more than 1,024 rows or stochastic rounding is used.
func (e *Engine) GemmLanesMixed(dst *Grad, a, b []float32, m, n int, rows []int) {
	e.gemmLanesMixed("GemmLanesMixed", dst, &e.mixed.none, a, b, m, n, rows)
}

// GemmLanesMixedBias is like GemmLanesMixed, but also adds the column sums of a to the gradient of a bias. These sums
// have the same bits as those of ColSumLanes, but need no pass of their own over a.
func (e *Engine) GemmLanesMixedBias(dst, bias *Grad, a, b []float32, m, n int, rows []int) {
	e.gemmLanesMixed("GemmLanesMixedBias", dst, bias, a, b, m, n, rows)
}

func (e *Engine) gemmLanesMixed(op string, dst, bias *Grad, a, b []float32, m, n int, rows []int) {
	last := laneRows(op, rows)
	if dst.none() {
		if !bias.none() {
			e.columns(op, columnJob{dst: bias, x: a, n: m, rows: rows})
		}
		return
	}
	need(op, "a", len(a), volume(op, last, m))
	need(op, "b", len(b), volume(op, last, n))
	dst.check(op, volume(op, m, n), len(rows)-1, a[:last*m], b[:last*n])
	bias.check(op, m, len(rows)-1, a[:last*m], b[:last*n], dst.Float[:min(len(dst.Float), m*n)])

	// Only addShortLanes sums the columns on the way, and only for an integer gradient.
	if bias.Int == nil || n == 0 || !allShort(dst, rows) {
		e.columns(op, columnJob{dst: bias, x: a, n: m, rows: rows})
		bias = &e.mixed.none
	}
	if m*n > 0 {
		e.lanesMixed(dst, bias, a, b, m, n, rows)
	}
}

// allShort reports whether addShortLanes can add the gradients of all lanes with the given row boundaries to dst.
func allShort(dst *Grad, rows []int) bool {
	for i, end := range rows[1:] {
		if end-rows[i] > mixedRun {
			return false
		}
	}
	return dst.Float == nil && dst.Round == nil
}

func (e *Engine) lanesMixed(dst, bias *Grad, a, b []float32, m, n int, rows []int) {
	for lane := 0; lane < len(rows)-1; {
		all := interval{rows[lane], rows[lane+1]}
		if allShort(dst, rows[lane:lane+2]) {
			lane = e.addShortLanes(dst, bias, a, b, m, n, rows, lane)
			continue
		}
		g, _, _ := e.laneBuffer(dst, m*n, rows, lane)
		for i, runs := 0, pieceCount(all.len(), mixedRun); i < runs; i++ {
			run := all.piece(i, runs)
			e.addRun(g, a[run.from*m:], b[run.from*n:], m, n, run.len())
		}
		e.endLane(dst, lane, g)
		lane++
	}
}

// addRun adds the mixed-precision product aᵀ·b to the float32 gradient g (m, n). a and b have the given number of rows.
func (e *Engine) addRun(g, a, b []float32, m, n, rows int) {
	p := &e.mixed.product
	*p = mixedProduct{c: g, terms: append(p.terms[:0], mixedTerm{tokens: interval{0, rows}})}
	e.multiplyTokens(a, b, nil, m, n)
}

// addShortLanes adds the gradients of several short lanes (slices of the batch) to the integer gradient dst. The last
// argument is the lane with which to start. It takes as many lanes as fit in mixedRun rows, so that dst is read only
// once for all of them. It returns the index of the first lane that it did not process.
//
// If bias is an integer gradient, the column sums of a are added to it.
func (e *Engine) addShortLanes(dst, bias *Grad, a, b []float32, m, n int, rows []int, first int) (lane int) {
	lane = e.takeShortLanes(dst, rows, first)

	var columnSums []float32
	if bias.Int != nil {
		columnSums = e.zeros.take((lane - first) * m)
	}
	e.multiplyTokens(a[rows[first]*m:], b[rows[first]*n:], columnSums, m, n)
	if bias.Int != nil {
		e.sumLanes(bias, first, lane-first, columnSums)
	}
	return lane
}

// takeShortLanes sets up the engine's mixed product with one term for each lane, from the first one on, for as many
// lanes as fit in mixedRun rows. The tokens of the terms are counted from the start of the first lane. It returns the
// index of the first lane that it did not take.
func (e *Engine) takeShortLanes(dst *Grad, rows []int, first int) (lane int) {
	const leastRows = 64 // Count each lane as at least this many rows, because its padded operands take that much memory.
	p, room := &e.mixed.product, mixedRun
	*p = mixedProduct{c: floats(dst.Int), grad: *dst, terms: p.terms[:0]}
	for lane = first; lane < len(rows)-1 && rows[lane+1]-rows[lane] <= room; lane++ {
		if tokens := (interval{rows[lane] - rows[first], rows[lane+1] - rows[first]}); tokens.len() > 0 {
			p.terms, room = append(p.terms, mixedTerm{lane: lane - first, tokens: tokens}), room-max(tokens.len(), leastRows)
		}
	}
	p.grad.Max = dst.Max[first:lane]
	return lane
}

// mixedTokens is the job that quantizes the operands a (tokens, m) and b (tokens, n) of a mixed-precision weight
// gradient. A token is one row of both operands. Each term (a pair of quantized operands; see mixedTerm) covers a range
// of the tokens, and has its own scale for each column. Each parallel part covers one block of columns of one term.
type mixedTokens struct {
	a, b     []float32
	m, n     int
	sums     []float32 // sums (lanes, m) receives the column sums of a, unless it is nil.
	terms    []mixedTerm
	factors  [2][mixedRun]float32 // factors holds each token's balancing factor for a and for b; see mixedBalance.
	all      interval             // all is the range of tokens that the terms cover together.
	balances int                  // balances is the number of parallel parts of mixedBalance.
}

// mixedBalance is the job that computes the factors that give each token's rows of a and b the same norm before
// quantization. Threads divide the tokens.
type mixedBalance mixedTokens

// mixedWholeTerms is the job that does the work of both mixedBalance and mixedTokens, with one parallel part per term.
// The tokens of a term are then still in the cache when they are read for the second time.
type mixedWholeTerms mixedTokens

// multiplyTokens quantizes a and b for every term of the engine's mixed product, multiplies them, and then resets that
// product. Unless columnSums is nil, it also adds the column sums of each lane's rows of a to one row of columnSums.
func (e *Engine) multiplyTokens(a, b, columnSums []float32, m, n int) {
	p, q := &e.mixed.product, &e.mixed.tokens
	if len(p.terms) > 0 {
		e.placeTokens(m, n)
		q.a, q.b, q.m, q.n, q.terms, q.all = a, b, m, n, p.terms, interval{0, p.terms[len(p.terms)-1].tokens.to}
		q.sums, q.balances = columnSums, threadsFor(q.all.len()*(m+n), e.k.eachPart, e.threads)
		if len(p.terms)%e.threads == 0 {
			e.pool.run((*mixedWholeTerms)(q), len(p.terms))
		} else {
			e.pool.run((*mixedBalance)(q), q.balances)
			e.pool.run(q, len(p.terms)*q.blocks())
		}
		e.multiplyTerms()
	}
	*p, q.a, q.b = mixedProduct{terms: p.terms[:0]}, nil, nil
}

// placeTokens allocates the operands of the engine's mixed product, for a gradient of m rows and n columns.
func (e *Engine) placeTokens(m, n int) {
	p := &e.mixed.product
	for i := range p.terms {
		p.terms[i].words = pieceCount(p.terms[i].tokens.len(), 4)
	}
	p.Gemm = Gemm{M: m, N: n, Ldc: n, Accumulate: true}
	e.placeTerms(m, n)
}

// blocks returns the number of blocks of columns in a and b together.
func (q *mixedTokens) blocks() int { return pieceCount(q.m, mixedCols) + pieceCount(q.n, mixedCols) }

func (j *mixedWholeTerms) part(w *worker, term int) {
	q := (*mixedTokens)(j)
	q.balance(w, q.terms[term].tokens)
	for block := range q.blocks() {
		q.part(w, term*q.blocks()+block)
	}
}

func (j *mixedBalance) part(w *worker, part int) {
	(*mixedTokens)(j).balance(w, j.all.piece(part, j.balances))
}

// balance computes the factors f and 1/f for a range of tokens. They give the token's rows of a and b the same norm,
// without changing the product of these rows.
func (q *mixedTokens) balance(w *worker, own interval) {
	for t := own.from; t < own.to; t++ {
		a, b := w.sumSquares(q.a[t*q.m:][:q.m]), w.sumSquares(q.b[t*q.n:][:q.n])
		switch f := math.Sqrt(math.Sqrt(b / a)); {
		case !(a+b < math.Inf(1)):
			q.factors[0][t], q.factors[1][t] = float32(math.NaN()), 0
		case a == 0 || b == 0:
			q.factors[0][t], q.factors[1][t] = 0, 0
		default:
			f = min(max(f, 0x1p-60), 0x1p60)
			q.factors[0][t], q.factors[1][t] = float32(f), float32(1/f)
		}
	}
}

func (q *mixedTokens) part(w *worker, part int) {
	blocksOfA, blocks := pieceCount(q.m, mixedCols), q.blocks()
	t, block, s, k := &q.terms[part/blocks], part%blocks, w.mixedScratch(), &w.k.int8.mixed
	if block < blocksOfA {
		i := block * mixedCols
		cols := min(mixedCols, q.m-i)
		w.quantizeLeft(t, &tokenRows{src: q.a[i:], step: q.m, factors: q.factors[0][:], tokens: t.tokens}, i, cols)
		if q.sums != nil {
			columns := columnJob{x: q.a, n: q.m}
			columns.sum(w, q.sums[t.lane*q.m+i:][:cols], i, t.tokens.from, t.tokens.to)
		}
		return
	}
	j := (block - blocksOfA) * mixedCols
	cols := min(mixedCols, q.n-j)
	b := tokenRows{src: q.b[j:], step: q.n, factors: q.factors[1][:], tokens: t.tokens}
	w.quantizeColumns(&b, t.words, t.groups, t.bScales[j:][:cols], integers(s.sums[:cols]), true)
	for at := 0; at < cols; at += k.cols {
		w.placePanel(t, j+at, s.words[at:], mixedRow, k.cols)
	}
}
