package tensor

// MaxMixedDepth is the largest K that GemmMixed supports. Longer sums could overflow an int32.
const MaxMixedDepth = 1 << 18

// GemmMixed is like Gemm, but quantizes both a and b to int8 first. The package comment describes the method and its
// error. A must not be transposed, and K must be between 1 and MaxMixedDepth. Each row of c depends only on the same
// row of a.
//
// The engine keeps up to 16 MiB of scratch memory for the quantized b. Per thread, it also keeps 360*K bytes, and 512
// KiB for the quantized a. Padding can triple the latter if the rows are short.
func (e *Engine) GemmMixed(c, a, b []float32, g Gemm) { e.gemmMixed("GemmMixed", c, a, b, g) }

// AddGemmMixed adds the result of GemmMixed to c, with the same bits as a separate call of Add. It needs neither a
// temporary matrix nor another pass over c. Gemm.Accumulate gives other bits, because it does not round the product
// before the addition.
func (e *Engine) AddGemmMixed(c, a, b []float32, g Gemm) {
	e.mixed.add = true
	defer func() { e.mixed.add = false }()
	e.gemmMixed("AddGemmMixed", c, a, b, g)
}

func (e *Engine) gemmMixed(op string, c, a, b []float32, g Gemm) {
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

// mixedJobs holds the state of the mixed-precision operation that an engine is running.
type mixedJobs struct {
	product mixedProduct
	rows    mixedOperands
	tokens  mixedTokens
	add     bool      // add is true during AddGemmMixed.
	none    Grad      // none is an empty gradient.
	a, b    []float32 // a and b are the memory in which the quantized left and right operands are allocated.
}

// mixedTerm is one quantized pair of operands A and B, in the layouts that mixedTile describes. Four int8 values form a
// 32-bit word. The words are typed as float32, so that the float32 copy and transpose kernels can move them.
type mixedTerm struct {
	// The first field is the length of the inner dimension in 32-bit words, including padding. aRow is the distance
	// between rows of the left operand, in words.
	words, aRow int
	used        int // used is the length of the inner dimension in 32-bit words, without padding.
	// groups is the number of groups into which the inner dimension is divided. A group has at most groupWords words,
	// and its products can be summed in an int16; see mixedKernel.
	groups           int
	a, b             []float32
	aScales, bScales []float32
	aOffsets         []int32 // aOffsets has one correction per row, which cancels int8Bias in that row's sums.

	lane   int      // In GemmLanesMixed, lane is the slice of the batch whose gradient this term computes.
	tokens interval // In GemmLanesMixed, tokens is the range of input rows that the term sums over.
}

// mixedProduct is the job that multiplies quantized operands. For an ordinary product, it has one term and writes the
// result to c, with the options in Gemm. For an integer gradient, it has one term per lane (slice of the batch) and
// adds each result to grad. Each parallel part covers some rows of one block of columns.
type mixedProduct struct {
	Gemm
	terms    []mixedTerm
	c        []float32
	add      bool // add means that the finished result is added to c.
	grad     Grad
	outliers outlierPart
	cols     int // cols is the number of columns per block.
	down     int // down is the number of parallel parts per block.
}

// mixedCols is the maximum number of columns in a block of a mixed-precision product. The sums for this many columns
// stay in L1.
const mixedCols = 256

// mixedRow is the row stride, in words, of the scratch buffers whose rows hold up to mixedCols words.
const mixedRow = mixedCols + blockWidth

// multiplyMixed computes a mixed-precision product. To limit scratch memory, it quantizes B in slabs of columns, and
// multiplies each of them by one slab of rows of A after another.
func (e *Engine) multiplyMixed(c, a, b []float32, g *Gemm) {
	g.complete()
	k, p, depth := e.k.int8, &e.mixed.product, int8Blocks(g.K)*Int8Block
	across, down := pieceCount(g.N, max(k.slabBytes/depth, k.minRows)), pieceCount(g.M, max(2*k.blockBytes*len(e.pool.workers)/depth, k.minRows))
	for j := 0; j < across && down > 0; j++ {
		cols := interval{0, g.N}.piece(j, across)
		*p = mixedProduct{Gemm: *g, add: e.mixed.add, terms: append(p.terms[:0], mixedTerm{words: depth / 4})}
		p.N = cols.len()
		if g.Bias != nil {
			p.Bias = g.Bias[cols.from:]
		}
		e.placeTerms(pieceCount(g.M, down), p.N)
		ofB := mixedRows{src: b[cols.from:], step: g.Ldb, n: p.N, k: g.K, ofB: true, transposed: !g.TransB, term: &p.terms[0]}
		var zeroed []int
		if g.TransB {
			ofB.src = b[cols.from*g.Ldb:]
			zeroed = g.outliers()
		}
		for i := range down {
			rows := interval{0, g.M}.piece(i, down)
			p.M, p.c = rows.len(), c[rows.from*g.Ldc+cols.from:]
			p.outliers = e.outliers.from(rows.from, cols.from)
			ofB.outliers = p.outliers
			ofA := mixedRows{src: a[rows.from*g.Lda:], step: g.Lda, n: p.M, k: g.K, zeroed: zeroed, outliers: p.outliers, term: ofB.term}
			switch {
			case i > 0: // B was quantized for the first slab of A.
				e.quantizeRows(ofA)
			// Without TransB, the outlier channels of the result are computed as A is read. That needs their weights, which
			// are gathered as B is read.
			case ofB.transposed && ofB.outliers.channels != nil:
				e.quantizeRows(ofB)
				e.quantizeRows(ofA)
			default:
				e.quantizeRows(ofB, ofA)
			}
			e.multiplyTerms()
		}
	}
	*p = mixedProduct{terms: p.terms[:0]}
}

// placeTerms allocates the quantized operands of the engine's mixed-precision product, one pair per term (see
// mixedTerm), for a result with m rows and n columns. It pads the inner dimension as the kernel requires.
func (e *Engine) placeTerms(m, n int) {
	k, s := &e.k.int8.mixed, &e.mixed
	for i := range s.product.terms {
		s.product.terms[i].pad(k)
	}
	s.a, s.b = placeRows(s.a, s.product.terms, m+k.rows), placeColumns(s.b, s.product.terms, n)
}

// pad rounds the inner dimension t.words up as the kernel requires, and sets the sizes that follow from it.
func (t *mixedTerm) pad(k *mixedKernel) {
	room := 0
	t.used = t.words
	t.groups = pieceCount(t.words, groupWords)
	if k.offsets != nil {
		t.words, room = pieces(t.words, 1, t.groups), pieces(t.groups, 1, blockWidth)
	}
	t.words = pieces(t.words, 1, k.depth)
	// Use an odd number of cache lines per row, so that the rows map to different cache sets.
	t.aRow = pieces(t.words+room, 1, blockWidth) | blockWidth
}

// placeRows allocates m rows of the left operand of each term. It grows memory as needed, and returns it.
func placeRows(memory []float32, terms []mixedTerm, m int) []float32 {
	m = pieces(m+8, 1, blockWidth) // Round up, because the transposes always process whole tiles.
	size := 0
	for i := range terms {
		size += m * (terms[i].aRow + 2)
	}

	memory = grow(memory, size)
	for i, a := 0, memory; i < len(terms); i++ {
		t := &terms[i]
		t.aScales, t.aOffsets, t.a = a[:m], integers(a[m:2*m]), a[2*m:][:m*t.aRow]
		a = a[m*(t.aRow+2):]
	}
	return memory
}

// placeColumns allocates n columns of the right operand of each term. It grows memory as needed, and returns it.
func placeColumns(memory []float32, terms []mixedTerm, n int) []float32 {
	n = pieces(n, 1, 2*blockWidth) // Round up, because the kernels always process whole panels.
	size := 0
	for i := range terms {
		size += n * (terms[i].words + 1)
	}

	memory = grow(memory, size)
	for i, b := 0, memory; i < len(terms); i++ {
		t := &terms[i]
		t.bScales, t.b = b[:n], b[n:][:n*t.words]
		b = b[n*(t.words+1):]
	}
	return memory
}

// mixedBlocks divides a result of m rows and n columns among the threads. The inner dimension has the given number of words.
// It returns the width of a block of columns, whose piece of the right operand stays in L2, and the number of parallel
// parts per block.
func (e *Engine) mixedBlocks(m, n, words int) (cols, down int) {
	k := e.k.int8
	pair := 2 * k.mixed.cols // A kernel may compute two panels at once, so blocks consist of pairs of panels.
	across := pieceCount(n, min(max(k.blockBytes/(4*words)/pair, 1)*pair, mixedCols))
	cols = pieces(pieceCount(n, across), 1, pair)

	threads := threadsFor(m*n*words, e.k.workPart, e.threads)
	if threads == 1 {
		return cols, 1
	}
	return cols, min(pieceCount(8*threads, pieceCount(n, cols)), pieceCount(m, k.mixed.rows))
}

// multiplyTerms multiplies each pair of quantized operands of the engine's mixed-precision product.
func (e *Engine) multiplyTerms() {
	p, words := &e.mixed.product, 0
	for i := range p.terms {
		words += p.terms[i].words
	}
	p.cols, p.down = e.mixedBlocks(p.M, p.N, words)
	e.runLanes(p, pieceCount(p.N, p.cols)*p.down, p.grad.Max)
}

func (p *mixedProduct) part(w *worker, part int) {
	k, s, j := &w.k.int8.mixed, w.mixedScratch(), part/p.down*p.cols
	rows, cols := interval{0, p.M}.alignedPiece(part%p.down, p.down, k.rows), interval{j, min(j+p.cols, p.N)}
	// If there are outlier channels, their float32 product is computed in advance, for several tiles at a time. exact
	// starts at the current tile's part of that product, and begun is the first row for which it is still missing.
	var exact []float32
	begun := rows.from

	for i := rows.from; i < rows.to; i += k.rows {
		own := interval{i, min(i+k.rows, rows.to)}
		if i < begun {
			exact = exact[k.rows*mixedRow:]
		} else if p.outliers.begins() {
			begun = min(i+pieces(outlierRows, 1, k.rows), rows.to)
			exact = p.multiplyOutliers(w, interval{i, begun}, cols)
		}

		for n := range p.terms {
			t := &p.terms[n]
			s.tile = mixedTile{a: pointer(t.a, i*t.aRow), aRow: uintptr(4 * t.aRow), b: pointer(t.b, j*t.words), words: t.words, used: t.used, groups: t.groups,
				panels: pieceCount(cols.len(), k.cols), c: start(s.sums), cRow: 4 * mixedRow}
			p.setPrefetch(w, n, own, cols)
			s.tile.aNext = uintptr(s.tile.a) + uintptr(k.rows)*s.tile.aRow
			if p.grad.Int != nil {
				p.addToLane(w, t, own, cols)
			} else {
				p.write(w, t, own, cols, exact)
			}
		}
	}
}

// setPrefetch chooses the rows of c that the kernel prefetches while it multiplies the given term for a tile. It picks
// the tile itself only if there is a single term, and the tile is written after the kernel has returned. Otherwise each
// term prefetches some rows of the next tile.
func (p *mixedProduct) setPrefetch(w *worker, term int, rows, cols interval) {
	tile := &w.mixed.tile
	if len(p.terms) > 1 || w.k.int8.mixed.scaled != nil {
		rows = interval{rows.to, rows.to + rows.len()}.piece(term, len(p.terms))
	}
	tile.ahead, tile.aheadRow = uintptr(start(p.c))+uintptr(4*(rows.from*p.Ldc+cols.from)), uintptr(4*p.Ldc)
	tile.aheadRows, tile.aheadLines = rows.len(), pieceCount(cols.len(), cacheLine/4)
}

// mixedScratch is the scratch memory of one thread for mixed-precision operations.
type mixedScratch struct {
	tile mixedTile
	// sums holds the integer sums of one tile, in rows that are mixedRow elements apart. zeros is one row of zeros.
	sums, zeros []float32
	signs       []float32 // signs[i] caches bentSign(i).
	factors     []float32 // factors is a copy of signs with 0 for the outlier channels.
	floats      []float32 // floats holds a copy of the panel that mixedKernel.arrange is reordering.
	exact       []float32 // exact holds the float32 product of the outlier channels for a few tiles.
	rotated     []float32 // rotated holds rows or columns after the Hadamard rotation.
	squares     []float32 // squares holds the sums of squares of the quantization groups.
	words       []float32 // words holds quantized values before they are transposed or copied to their final place.
	taps        tapScratch
}

func (w *worker) mixedScratch() *mixedScratch {
	s := &w.mixed
	if s.zeros == nil {
		s.zeros = grow(nil, mixedCols)
	}
	s.sums = grow(s.sums, w.k.int8.mixed.rows*mixedRow)
	return s
}

// storageMask returns the XOR mask that converts four bytes, each holding a value plus 128, to the storage format of A
// or B. A is stored as signed bytes, and B with int8Bias added.
func storageMask(ofB bool) uint64 {
	if ofB {
		return (128 ^ int8Bias) * 0x01010101
	}
	return 0x80808080
}
