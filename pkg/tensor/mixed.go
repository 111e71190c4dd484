package tensor

import "math"

// MaxMixedDepth is the greatest K of GemmMixed. Longer sums might not fit an int32.
const MaxMixedDepth = 1 << 18

// GemmMixed does what Gemm does, but quantizes a and b to int8 first: see the package comment. A must
// not be transposed, and K lies between 1 and MaxMixedDepth. A row of c depends only on its row of a.
//
// The engine keeps at most 16 MiB of the quantized b. For each thread it keeps 512 KiB of the quantized
// a, which padding can triple for short rows, and 360 bytes for each step of K.
func (e *Engine) GemmMixed(c, a, b []float32, g Gemm) {
	const op = "GemmMixed"
	g.complete()
	if g.TransA || g.K < 1 || g.K > MaxMixedDepth {
		fail(op, "a must not be transposed, and K = %d must lie between 1 and %d", g.K, MaxMixedDepth)
	}
	sizeC, sizeA, sizeB := g.check(op, len(c), len(a), len(b))
	apart(op, c[:sizeC], a[:sizeA], b[:sizeB], g.Bias)

	if len(g.outliers()) > 0 {
		e.mixedWithOutliers(op, c, a, b, &g)
		return
	}
	e.multiplyMixed(c, a, b, &g)
}

// mixedJobs is the state of the current mixed operation of an engine.
type mixedJobs struct {
	product mixedProduct
	rows    mixedOperands
	tokens  mixedTokens
	a, b    []float32 // the memory of the terms
}

// mixedTerm is a quantized A and B, in the layouts of mixedTile. Words are held as float32, so that
// the kernels that copy and transpose serve them too.
type mixedTerm struct {
	words, aRow      int // along k, with padding; from row to row of a
	used             int // the words without padding
	groups           int // see mixedKernel
	a, b             []float32
	aScales, bScales []float32
	aOffsets         []int32 // what cancels int8Bias in the sums of each row

	lane   int      // GemmLanesMixed: whose gradient the term is,
	tokens interval // and over which rows
}

// mixedProduct is a job that multiplies terms. Either it writes its only term to c as Gemm says, or it
// adds each to the integers of grad. A part has some rows of a block of columns.
type mixedProduct struct {
	Gemm
	terms    []mixedTerm
	c        []float32
	grad     Grad
	outliers outlierPart
	cols     int // of a block
	down     int // parts of a block
}

// mixedCols is the greatest number of columns in a block. Their sums stay in L1.
const mixedCols = 256

// mixedRow is the distance of rows of that many words in scratch memory.
const mixedRow = mixedCols + blockWidth

// multiplyMixed computes a product in slabs of B and, for each of them, of A.
func (e *Engine) multiplyMixed(c, a, b []float32, g *Gemm) {
	g.complete()
	k, p, depth := e.k.int8, &e.mixed.product, int8Blocks(g.K)*Int8Block
	across, down := pieceCount(g.N, max(k.slabBytes/depth, k.minRows)), pieceCount(g.M, max(2*k.blockBytes*len(e.pool.workers)/depth, k.minRows))
	for j := 0; j < across && down > 0; j++ {
		cols := interval{0, g.N}.piece(j, across)
		*p = mixedProduct{Gemm: *g, terms: append(p.terms[:0], mixedTerm{words: depth / 4})}
		if p.N = cols.len(); g.Bias != nil {
			p.Bias = g.Bias[cols.from:]
		}
		e.placeTerms(pieceCount(g.M, down), p.N)
		ofB := mixedRows{src: b[cols.from:], step: g.Ldb, n: p.N, k: g.K, ofB: true, transposed: !g.TransB}
		var zeroed []int
		if g.TransB {
			ofB.src = b[cols.from*g.Ldb:]
			zeroed = g.outliers()
		}
		for i := range down {
			rows := interval{0, g.M}.piece(i, down)
			p.M, p.c = rows.len(), c[rows.from*g.Ldc+cols.from:]
			p.outliers = e.outliers.from(rows.from, cols.from)
			e.quantizeRows(mixedOperands{ofB, {src: a[rows.from*g.Lda:], step: g.Lda, n: p.M, k: g.K, zeroed: zeroed, outliers: p.outliers}})
			ofB.n = 0 // it stays for the next slab of A
			e.multiplyTerms()
		}
	}
	*p = mixedProduct{terms: p.terms[:0]}
}

// placeTerms pads the words of the terms for the kernel, and gives them memory for m rows and n columns.
func (e *Engine) placeTerms(m, n int) {
	k, s, sizeA, sizeB := &e.k.int8.mixed, &e.mixed, 0, 0
	m, n = pieces(m+k.rows+8, 1, blockWidth), pieces(n, 1, 2*blockWidth) // kernels and transposes work on whole tiles
	for i := range s.product.terms {
		t := &s.product.terms[i]
		room := 0
		t.used = t.words
		if t.groups = pieceCount(t.words, groupWords); k.offsets != nil {
			t.words, room = pieces(t.words, 1, t.groups), pieces(t.groups, 1, blockWidth)
		}
		t.words = pieces(t.words, 1, k.depth)
		t.aRow = pieces(t.words+room, 1, blockWidth) | blockWidth // rows fall into different sets of the cache
		sizeA, sizeB = sizeA+m*(t.aRow+2), sizeB+n*(t.words+1)
	}
	s.a, s.b = grow(s.a, sizeA), grow(s.b, sizeB)
	a, b := s.a, s.b
	for i := range s.product.terms {
		t := &s.product.terms[i]
		t.aScales, t.aOffsets, t.a, a = a[:m], integers(a[m:2*m]), a[2*m:][:m*t.aRow], a[m*(t.aRow+2):]
		t.bScales, t.b, b = b[:n], b[n:][:n*t.words], b[n*(t.words+1):]
	}
}

// multiplyTerms cuts the product into blocks of columns whose B stays in L2, and runs it.
func (e *Engine) multiplyTerms() {
	k, p, words := e.k.int8, &e.mixed.product, 0
	for i := range p.terms {
		words += p.terms[i].words
	}
	pair := 2 * k.mixed.cols // a kernel may compute two panels at once
	across := pieceCount(p.N, min(max(k.blockBytes/(4*words)/pair, 1)*pair, mixedCols))
	p.cols = pieces(pieceCount(p.N, across), 1, pair)
	across, p.down = pieceCount(p.N, p.cols), 1
	if threads := threadsFor(p.M*p.N*words, e.k.workPart, e.threads); threads > 1 {
		p.down = min(pieceCount(8*threads, across), pieceCount(p.M, k.mixed.rows))
	}
	e.runLanes(p, across*p.down, p.grad.Max)
}

func (p *mixedProduct) part(w *worker, part int) {
	k, s, j := &w.k.int8.mixed, w.mixedScratch(), part/p.down*p.cols
	rows, cols := interval{0, p.M}.alignedPiece(part%p.down, p.down, k.rows), interval{j, min(j+p.cols, p.N)}
	begun, ahead := rows.from, 0 // the rows that have the float32 part of the product, and how far that is ahead
	if p.outliers.begins() {
		ahead = pieces(outlierRows, 1, k.rows)
	}

	for i := rows.from; i < rows.to; i += k.rows {
		own := interval{i, min(i+k.rows, rows.to)}
		if i == begun && ahead > 0 {
			begun = min(i+ahead, rows.to)
			p.outliers.begin(w, interval{i, begun}, cols)
		}

		for n := range p.terms {
			t := &p.terms[n]
			s.tile = mixedTile{a: pointer(t.a, i*t.aRow), aRow: uintptr(4 * t.aRow), b: pointer(t.b, j*t.words), words: t.words, used: t.used, groups: t.groups,
				panels: pieceCount(cols.len(), k.cols), c: start(s.sums), cRow: 4 * mixedRow, aheadRow: uintptr(4 * p.Ldc)}
			s.tile.ahead = uintptr(start(p.c)) + uintptr(4*((i+ahead)*p.Ldc+j))
			s.tile.aNext = uintptr(s.tile.a) + uintptr(k.rows)*s.tile.aRow
			k.multiply(&s.tile)
			if p.grad.Int != nil {
				p.addToLane(w, t, own, cols)
			} else {
				p.write(w, t, own, cols)
			}
		}
		p.outliers.end(own, cols)
	}
}

// sums returns the arguments of a kernel that turns the sums of a term into these rows and columns of c.
func (p *mixedProduct) sums(w *worker, t *mixedTerm, rows, cols interval) *vectorTile {
	v := w.resetTile(rows.len(), cols.len(), 0)
	v.x, v.xStep = start(w.mixed.sums), 4*mixedRow
	v.p, v.pStep = start(p.c[rows.from*p.Ldc+cols.from:]), uintptr(4*p.Ldc)
	v.y, v.ofRow0, v.ofRow1 = start(t.bScales[cols.from:]), start(t.aOffsets[rows.from:]), start(t.aScales[rows.from:])
	return v
}

// write scales the sums of a tile and writes them to c.
func (p *mixedProduct) write(w *worker, t *mixedTerm, rows, cols interval) {
	v := p.sums(w, t, rows, cols)
	switch {
	case p.Accumulate:
		v.z, v.zStep = v.p, v.pStep
	case p.Bias != nil:
		v.z = start(p.Bias[cols.from:])
	default:
		v.z = start(w.mixed.zeros)
	}
	v.s8 = uint64(v.pStep)
	w.k.opRowsScaleSums(v)

	for i := rows.from; i < rows.to; i++ {
		row := p.c[i*p.Ldc:][cols.from:cols.to]
		if p.Accumulate && p.Bias != nil {
			w.add(row, p.Bias[cols.from:cols.to])
		}
		if p.Act != ActNone {
			w.actForward(row, row, p.Act)
		}
	}
}

// addToLane scales the sums of a tile and adds them to the integer gradient, which c holds.
func (p *mixedProduct) addToLane(w *worker, t *mixedTerm, rows, cols interval) {
	v, maxima := p.sums(w, t, rows, cols), w.ofRows[0][:rows.len()]
	v.s2, v.totals = bits(p.grad.Scale), start(maxima)
	w.k.opRowsQuantizeSums(v)

	top := &w.tops[t.lane*laneWidth]
	for _, x := range maxima {
		*top = max(*top, math.Float32bits(x))
	}
}

// mixedScratch is the memory of a worker for mixed operations.
type mixedScratch struct {
	tile        mixedTile
	sums, zeros []float32 // rows of mixedRow, and one row
	signs       []float32 // bentSign of each step of k
	floats      []float32 // a panel that is being arranged
	rotated     []float32 // a batch of rows, or a strip
	squares     []float32 // of groups
	words       []float32 // before they are transposed or copied to their place
}

func (w *worker) mixedScratch() *mixedScratch {
	s := &w.mixed
	if s.zeros == nil {
		s.zeros = grow(nil, mixedCols)
	}
	s.sums = grow(s.sums, w.k.int8.mixed.rows*mixedRow)
	return s
}

// signsOf returns what turns bytes that have 128 added into those of A or B.
func signsOf(ofB bool) uint64 {
	if ofB {
		return (128 ^ int8Bias) * 0x01010101
	}
	return 0x80808080
}
