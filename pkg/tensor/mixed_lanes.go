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
	const leastRows = 64 // Count each lane as at least this many rows, because its padded operands take that much memory.
	p, room := &e.mixed.product, mixedRun
	*p = mixedProduct{c: floats(dst.Int), grad: *dst, terms: p.terms[:0]}
	for lane = first; lane < len(rows)-1 && rows[lane+1]-rows[lane] <= room; lane++ {
		if tokens := (interval{rows[lane] - rows[first], rows[lane+1] - rows[first]}); tokens.len() > 0 {
			p.terms, room = append(p.terms, mixedTerm{lane: lane - first, tokens: tokens}), room-max(tokens.len(), leastRows)
		}
	}
	p.grad.Max = dst.Max[first:lane]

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
		for i := range p.terms {
			p.terms[i].words = pieceCount(p.terms[i].tokens.len(), 4)
		}
		e.placeTerms(m, n)
		q.a, q.b, q.m, q.n, q.terms, q.all = a, b, m, n, p.terms, interval{0, p.terms[len(p.terms)-1].tokens.to}
		q.sums, q.balances = columnSums, threadsFor(q.all.len()*(m+n), e.k.eachPart, e.threads)
		if len(p.terms)%e.threads == 0 {
			e.pool.run((*mixedWholeTerms)(q), len(p.terms))
		} else {
			e.pool.run((*mixedBalance)(q), q.balances)
			e.pool.run(q, len(p.terms)*q.blocks())
		}
		p.Gemm = Gemm{M: m, N: n, Ldc: n, Accumulate: true}
		e.multiplyTerms()
	}
	*p, q.a, q.b = mixedProduct{terms: p.terms[:0]}, nil, nil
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
		w.quantizeColumns(t, q.a[i:], q.m, q.factors[0][:], t.aScales[i:][:cols], t.aOffsets[i:][:cols], false)
		w.turn(t.a[i*t.aRow:], t.aRow, s.words, mixedRow, t.words, cols)
		w.finishRows(t, i, cols)
		if q.sums != nil {
			columns := columnJob{x: q.a, n: q.m}
			columns.sum(w, q.sums[t.lane*q.m+i:][:cols], i, t.tokens.from, t.tokens.to)
		}
		return
	}
	j := (block - blocksOfA) * mixedCols
	cols := min(mixedCols, q.n-j)
	w.quantizeColumns(t, q.b[j:], q.n, q.factors[1][:], t.bScales[j:][:cols], integers(s.sums[:cols]), true)
	for at := 0; at < cols; at += k.cols {
		w.placePanel(t, j+at, s.words[at:], mixedRow, k.cols)
	}
}

// quantizeColumns quantizes some columns of src, whose rows are step elements apart, into w.mixed.words. Each 32-bit
// word packs the values of four consecutive rows. It stores the quantization scale of each column in the "units" slice,
// and the sum of the column's bytes in "totals".
func (w *worker) quantizeColumns(t *mixedTerm, src []float32, step int, factors, units []float32, totals []int32, ofB bool) {
	s := &w.mixed
	s.words = grow(s.words, (t.words+1)*mixedRow)
	inverses := s.words[t.words*mixedRow:]
	w.scaleColumns(t, src, step, factors, units, inverses, ofB)
	v := w.resetVec(len(units))
	clear(totals)
	v.q, v.a, v.s4 = start(totals), start(inverses), storageMask(ofB)
	v.s8 = uint64(4 * 4 * step) // This is the prefetch distance: the four tokens of the next word.
	for i := range t.words {
		words := s.words[i*mixedRow:][:len(units)]
		if at := t.tokens.from + 4*i; at < t.tokens.to {
			v.p = start(words)
			v.setTokens(src, step, factors, interval{at, t.tokens.to})
			w.k.opBytesOfColumns(v)
		} else {
			clear(words)
		}
	}
}

// scaleColumns computes the quantization scale of each column of src, for quantizeColumns. It stores the scales in the
// "units" slice, and their reciprocals in "inverses".
func (w *worker) scaleColumns(t *mixedTerm, src []float32, step int, factors, units, inverses []float32, ofB bool) {
	s, v, tops, poison := &w.mixed, w.resetVec(len(units)), w.k.opTopsOfA, float32(0)
	if ofB {
		tops = w.k.opTopsOfB
	}
	s.squares = grow(s.squares, 3*mixedRow)
	greatest := s.squares[:len(units)]
	clear(units)
	clear(greatest)
	v.p, v.a, v.q, v.r = start(units), start(greatest), start(s.squares[mixedRow:]), start(s.squares[2*mixedRow:])
	v.s8 = uint64(4 * 4 * t.groups * step) // This is the prefetch distance: the next four tokens of the same group.
	for group := range t.groups {
		v.s4 = 0
		for at := t.tokens.from + 4*group; at < t.tokens.to; at += 4 * t.groups {
			poison += v.setTokens(src, step, factors, interval{at, t.tokens.to})
			tops(v)
			v.s4 = math.MaxUint32
		}
	}
	w.setUnits(units, inverses, units, greatest, 1, poison, ofB)
}

// setTokens prepares a kernel call that processes four rows (tokens) of src at once. It points the kernel's inputs at
// the first four rows of the given range, and sets its scalar arguments to the factors of these rows. If the range has
// fewer rows, the last one is repeated with a factor of 0.
//
// It returns NaN if any factor is NaN, and 0 otherwise.
func (v *vector) setTokens(src []float32, step int, factors []float32, tokens interval) float32 {
	var f [4]float32
	for i := range min(tokens.len(), len(f)) {
		f[i] = factors[tokens.from+i]
	}
	at, last := tokens.from*step, (tokens.to-1)*step
	v.x, v.y, v.z, v.u = start(src[at:]), start(src[min(at+step, last):]), start(src[min(at+2*step, last):]), start(src[min(at+3*step, last):])
	v.s0, v.s1, v.s2, v.s3 = bits(f[0]), bits(f[1]), bits(f[2]), bits(f[3])
	return float32(0 * (f[0] + f[1] + f[2] + f[3]))
}
