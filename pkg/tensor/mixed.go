package tensor

import (
	"math"
	"unsafe"
)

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
	groups           int // see mixedKernel
	a, b             []float32
	aScales, bScales []float32
	aSums            []int32 // of the bytes of each row, whose product with int8Bias the sums still hold

	lane   int      // GemmLanesMixed: whose gradient the term is,
	tokens interval // and over which rows
}

// mixedProduct is a job that multiplies terms. Either it writes its only term to c as Gemm says, or it
// adds each to the integers of grad. A part has some rows of a block of columns.
type mixedProduct struct {
	Gemm
	terms []mixedTerm
	c     []float32
	grad  Grad
	cols  int // of a block
	down  int // parts of a block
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
			e.quantizeRows(mixedOperands{ofB, {src: a[rows.from*g.Lda:], step: g.Lda, n: p.M, k: g.K, zeroed: zeroed}})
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
		t.aScales, t.aSums, t.a, a = a[:m], integers(a[m:2*m]), a[2*m:][:m*t.aRow], a[m*(t.aRow+2):]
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
	rows, cols := interval{0, p.M}.alignedPiece(part%p.down, p.down, k.rows), min(p.cols, p.N-j)
	for i := rows.from; i < rows.to; i += k.rows {
		for n := range p.terms {
			t, c := &p.terms[n], p.c[i*p.Ldc+j:]
			s.tile = mixedTile{a: pointer(t.a, i*t.aRow), aRow: uintptr(4 * t.aRow), b: pointer(t.b, j*t.words), words: t.words, groups: t.groups,
				panels: pieceCount(cols, k.cols), c: start(s.sums), cRow: 4 * mixedRow, ahead: uintptr(start(c)), aheadRow: uintptr(4 * p.Ldc)}
			s.tile.aNext = uintptr(s.tile.a) + uintptr(k.rows)*s.tile.aRow
			k.multiply(&s.tile)
			if own := (interval{i, min(i+k.rows, rows.to)}); p.grad.Int != nil {
				p.addToLane(w, t, own, j, cols)
			} else {
				p.write(w, t, own, j, cols)
			}
		}
	}
}

// setSums sets the arguments of a kernel that turns the sums of row i of a term into the row c.
func (v *vector) setSums(t *mixedTerm, i int, sums, c *float32) {
	v.x, v.p, v.z = unsafe.Pointer(sums), unsafe.Pointer(c), unsafe.Pointer(c)
	v.s0, v.s1 = uint64(uint32(-int8Bias*t.aSums[i])), bits(t.aScales[i])
}

// write scales the sums of some rows and writes them to c.
func (p *mixedProduct) write(w *worker, t *mixedTerm, rows interval, j, cols int) {
	for i := rows.from; i < rows.to; i++ {
		v, row := w.resetVec(cols), p.c[i*p.Ldc+j:][:cols]
		v.y, v.s8 = start(t.bScales[j:]), uint64(4*p.Ldc)
		v.setSums(t, i, &w.mixed.sums[(i-rows.from)*mixedRow], &row[0])
		switch {
		case p.Accumulate:
		case p.Bias != nil:
			v.z = start(p.Bias[j:])
		default:
			v.z = start(w.mixed.zeros)
		}
		if w.k.opScaleSums(v); p.Accumulate && p.Bias != nil {
			w.add(row, p.Bias[j:][:cols])
		}
		if p.Act != ActNone {
			w.actForward(row, row, p.Act)
		}
	}
}

// addToLane scales the sums of some rows and adds them to the integer gradient, which c holds.
func (p *mixedProduct) addToLane(w *worker, t *mixedTerm, rows interval, j, cols int) {
	v := w.resetVec(cols)
	v.y, v.s2, v.part0 = start(t.bScales[j:]), bits(p.grad.Scale), [sums]float32{}
	for i := rows.from; i < rows.to; i++ {
		v.setSums(t, i, &w.mixed.sums[(i-rows.from)*mixedRow], &p.c[i*p.Ldc+j])
		w.k.opQuantizeSums(v)
	}
	top := &w.tops[t.lane*laneWidth]
	*top = max(*top, math.Float32bits(greatestOf(v.part0[:])))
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

// mixedScale returns the value of 1 in a line of A or B, and its inverse, from its greatest magnitude and the
// greatest squares of a group. The value is NaN if the line is not finite.
func mixedScale(top, squares float32, ofB bool) (unit, inverse float32) {
	top = max(top, int8Least)
	bound, levels := boundNorm(top, squares, [2]float32{mixedNormOfA, mixedNormOfB}[flag(ofB)]), float32(127)
	if !(bound <= math.MaxFloat32) {
		return float32(math.NaN()), 0
	}
	// An outlier becomes a block of equal magnitudes, whose rounding errors would all have one sign. With
	// an even number of levels it has none.
	if bound > top {
		levels = float32(int(127*(top/bound)) &^ 1)
	}
	return top / levels, levels / top
}

// signsOf returns what turns bytes that have 128 added into those of A or B.
func signsOf(ofB bool) uint64 {
	if ofB {
		return (128 ^ int8Bias) * 0x01010101
	}
	return 0x80808080
}
