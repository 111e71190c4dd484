package tensor

import "unsafe"

// GemmInt8 is like Gemm, but b holds int8 weights and a is quantized on the fly. The package comment describes the
// method and its error.
//
// b has the shape (N, K) with TransB and (K, N) without, so the same matrix serves for a layer's forward pass and for
// its input gradient. A must not be transposed, and Ldb must be 0 or the number of columns of b. With Accumulate, C is
// added to the finished product. Each row of c depends only on the same row of a.
//
// The engine keeps scratch memory for the quantized a: at most 16 MiB or 111*K bytes, whichever is more. Each thread
// needs less than 128 KiB in addition.
func (e *Engine) GemmInt8(c, a []float32, b *Int8Matrix, g Gemm) {
	e.gemmInt8("GemmInt8", c, a, b, &e.k.int8.plain, g)
}

// GemmInt8Mixed is the variant of GemmInt8 for mixed-precision training. It quantizes a with half a bit less precision,
// which makes it faster on x86 CPUs without VNNI. The package comment has the details.
func (e *Engine) GemmInt8Mixed(c, a []float32, b *Int8Matrix, g Gemm) {
	e.gemmInt8("GemmInt8Mixed", c, a, b, &e.k.int8.paired, g)
}

func (e *Engine) gemmInt8(op string, c, a []float32, b *Int8Matrix, form *int8Form, g Gemm) {
	g.complete()
	rows, cols := g.storedB()
	if g.TransA {
		fail(op, "a must not be transposed")
	}
	if rows != b.rows || cols != b.cols || g.Ldb != cols {
		fail(op, "b is (%d, %d), needs to be (%d, %d) with a row distance of %d", b.rows, b.cols, rows, cols, g.Ldb)
	}
	sizeC, sizeA, _ := g.check(op, len(c), len(a), rows*cols)
	apart(op, c[:sizeC], a[:sizeA], g.Bias)

	if g.LowRank != nil {
		g.checkLowRank(op, c[:sizeC], a[:sizeA])
	}

	// With few rows, A and C stay in the caches anyway, and it would not pay to transpose the update's matrices.
	// With a high rank, the update's products are not memory-bound, and are faster as a whole.
	fused := g.LowRank != nil && g.M >= e.k.int8.minRows && g.LowRank.Rank <= e.k.thinSide
	if fused {
		defer e.int8.lowRank.reset()
		e.setLowRank(c, a, &g)
	}
	if len(g.outliers()) > 0 {
		e.int8WithOutliers(op, c, a, *b, form, &g)
	} else {
		e.multiplyInt8(c, a, b, form, &g)
	}
	if g.LowRank != nil && !fused {
		e.addLowRank(c, a, &g)
	}
}

// int8Jobs is the state of the current int8 operation of an engine.
type int8Jobs struct {
	fill    int8Fill
	gather  int8Gather
	product int8Product
	lowRank lowRankJobs
	records []float32 // records holds the quantized A.
	oneHot  [Int8Block]float32
}

// int8Product is the job that multiplies the quantized A by int8 weights.
//
// C is divided into units of unitRows rows and Int8Block columns, and each unit into row panels as tall as the kernel.
// The panels are numbered down one unit and then down the unit to its right, and each thread gets a consecutive range
// of them. The ranges thus differ by at most one panel, and few threads read the same weights.
type int8Product struct {
	Gemm
	a, c []float32
	b    Int8Matrix
	form *int8Form
	// records holds the quantized A in blocks of 64 columns: the first block of every row, then the second block of
	// every row, and so on.
	records   []byte
	blockStep int // blockStep is the distance between consecutive blocks of a row, in bytes.
	// These fields hold the scale factors of the weight matrix. The "in" field has one factor per column of the left
	// matrix A, and the "out" field has one per column of the result.
	in, out       []float32
	depth, across int // depth and across are the numbers of 64-element blocks along K and along N.
	unitRows      int
	parts         int
	outliers      outlierPart
	lowRank       lowRankPart
}

// int8Input is the job that quantizes A for an int8 product. Threads divide the rows.
type int8Input int8Product

// multiplyInt8 computes an int8 product. It quantizes and multiplies A in slabs of as many rows as fit in the scratch
// memory.
func (e *Engine) multiplyInt8(c, a []float32, b *Int8Matrix, form *int8Form, g *Gemm) {
	g.complete()
	k, p := e.k.int8, &e.int8.product
	*p = int8Product{Gemm: *g, b: *b, form: form, in: b.rowFactors, out: b.colFactors, depth: int8Blocks(g.K), across: int8Blocks(g.N)}
	if g.TransB {
		p.in, p.out = p.out, p.in
	}
	rowBytes := p.depth * form.record()
	slabs := blocksOf(g.M, max(k.slabBytes/rowBytes-1, k.minRows))
	slab := blocksOf(g.M, slabs)
	// Round the number of rows up to an odd number, so that the blocks map to different cache sets.
	p.blockStep = (slab | 1) * form.record()
	e.int8.records = grow(e.int8.records, p.depth*p.blockStep/4)
	for i := 0; i < g.M; i += slab {
		p.M, p.a, p.c, p.records = min(slab, g.M-i), a[i*g.Lda:], c[i*g.Ldc:], bytesOf(e.int8.records)
		p.outliers, p.lowRank = e.outliers.from(i, 0), lowRankPart{&e.int8.lowRank, i}
		p.parts = threadsFor(p.M*p.K, e.k.eachPart, min(e.threads, p.M))
		e.pool.run((*int8Input)(p), p.parts)
		p.split(e.k, e.threads)
		e.pool.run(p, p.parts)
	}
	*p = int8Product{}
}

// split divides the result of an int8 product into blocks (units) and those among the threads. It chooses the number of
// rows per unit and the number of parallel parts.
func (p *int8Product) split(k *kernels, threads int) {
	const streamRows = 4 // Reading b from memory takes as long as multiplying this many rows.
	panel := len(p.form.multiply)
	p.unitRows = blocksOf(blocksOf(p.M, blocksOf(p.M, k.int8.unitRows)), panel) * panel
	down := max(p.M/max(k.int8.minRows/2, panel), 1)
	p.parts = partsOf((p.M+streamRows)*p.N*p.K, k.workPart, min(threads, down*p.across))
}

// panelsOf returns the range of row panels that the given parallel part computes.
func (p *int8Product) panelsOf(part int) interval {
	panels := blocksOf(p.M, len(p.form.multiply)) * p.across
	return interval{0, panels}.piece(part, p.parts)
}

// firstUnit returns the next block of the result that a thread should compute. The result is divided into units of 64
// columns, and each unit into panels of rows (see int8Product). The argument is the range of panels that the thread has
// left, and the block consists of those that lie in the same unit as the first. The results are the block's first row,
// the index of its group of 64 columns, and its number of rows.
func (p *int8Product) firstUnit(run interval) (i, j, rows int) {
	panel := len(p.form.multiply)
	// band is the number of row panels in all units that cover the same rows of the result.
	band := p.unitRows / panel * p.across
	top, at := run.from/band*p.unitRows, run.from%band
	end := min(top+p.unitRows, p.M)
	down := blocksOf(end-top, panel)
	i = top + at%down*panel
	return i, at / down, min(end-i, run.len()*panel)
}

func (p *int8Input) part(w *worker, part int) {
	own := interval{0, p.M}.piece(part, p.parts)
	for i := own.from; i < own.to; i += outlierRows {
		rows := interval{i, min(i+outlierRows, own.to)}
		p.quantize(w, rows)
		p.outliers.read(w, rows)
		p.lowRank.read(w, rows)
	}
}

func (p *int8Input) quantize(w *worker, rows interval) {
	s, k := w.int8Scratch(), p.form
	size, whole := k.record(), p.K/Int8Block
	for i := rows.from; i < rows.to; i++ {
		row := p.a[i*p.Lda:][:p.K]
		s.rows = int8Rows{dst: pointer(p.records, i*size), dstStep: uintptr(p.blockStep), src: start(row), srcStep: 4 * Int8Block,
			factors: start(p.in), factorStep: 4 * Int8Block, n: whole, least: bits(int8Least)}
		if whole > 0 {
			k.quantize(&s.rows)
		}
		if whole < p.depth {
			clear(s.block[copy(s.block, row[whole*Int8Block:]):Int8Block])
			s.rows.dst, s.rows.src = pointer(p.records, whole*p.blockStep+i*size), start(s.block)
			s.rows.factors, s.rows.n = pointer(p.in, whole*Int8Block), 1
			k.quantize(&s.rows)
		}
	}
}

// finishRows is the number of rows of a unit that an int8 product writes to C at once.
const finishRows = 48

func (p *int8Product) part(w *worker, part int) {
	s := w.int8Scratch()
	s.sums = grow(s.sums, p.unitRows*Int8Block)
	if p.M <= warmRows {
		p.warm(part)
	}
	for run := p.panelsOf(part); run.len() > 0; {
		i, j, rows := p.firstUnit(run)
		run.from += blocksOf(rows, len(p.form.multiply))
		clear(s.sums[:rows*Int8Block])
		s.tile.out, s.tile.outStep = uintptr(pointer(p.c, i*p.Ldc+j*Int8Block)), uintptr(4*p.Ldc)
		s.tile.outEnd = s.tile.out + uintptr(rows)*s.tile.outStep

		for k := 0; k < p.depth; k += s.tile.blocks {
			p.selectTiles(w, j, k, rows)
			p.multiplyRows(w, i, k, rows)
		}

		// Up to four operations write to the unit, so run them on a few rows at a time, which stay in L1.
		cols := interval{j * Int8Block, min((j+1)*Int8Block, p.N)}
		for at := 0; at < rows; at += finishRows {
			strip := interval{i + at, i + min(at+finishRows, rows)}
			p.outliers.begin(w, strip, cols)
			p.finish(w, s.sums[at*Int8Block:], strip.from, cols.from, strip.len())
			p.outliers.end(strip, cols)
			p.lowRank.add(w, strip, cols)
		}
	}
}

// selectTiles points the kernel arguments at the next weight tiles for the j-th block of columns of C, starting at
// block k of the inner dimension. It also selects the tiles after those for prefetching. Without TransB, the tiles are
// first transposed into scratch memory.
func (p *int8Product) selectTiles(w *worker, j, k, rows int) {
	s, t := &w.int8, &w.int8.tile
	t.blocks = min(int8Depth, p.depth-k)
	if p.TransB {
		at := j*p.depth + k
		t.b, t.scales = pointer(p.b.tiles, at*int8TileSize), pointer(p.b.scales, at)
		t.ahead, t.aheadStep = uintptr(t.b)+uintptr(t.blocks*int8TileSize), int8TileSize
		// With a single row panel, each tile is read only once and need not stay in L1, so select all remaining tiles.
		if rows <= len(p.form.multiply) {
			t.blocks, t.ahead = p.depth-k, uintptr(t.b)+int8TileSize
		}
		return
	}
	for i := range t.blocks {
		at := (k+i)*p.across + j
		s.scales[i] = p.b.scales[at]
		s.rows.dst, s.rows.src = pointer(s.block, i*int8TileSize/4), pointer(p.b.tiles, at*int8TileSize)
		w.k.int8.transpose(&s.rows)
	}
	next := (k+t.blocks)*p.across + j
	if k+t.blocks == p.depth {
		next = j + 1
	}
	t.b, t.scales = start(s.block), start(s.scales[:])
	t.ahead, t.aheadStep = uintptr(start(p.b.tiles))+uintptr(next*int8TileSize), uintptr(p.across*int8TileSize)
}

// multiplyRows multiplies rows of the quantized A, starting at row i and block k, by the tiles that selectTiles chose.
// It adds the products to the worker's sums.
func (p *int8Product) multiplyRows(w *worker, i, k, rows int) {
	s, t, kernels := &w.int8, &w.int8.tile, p.form.multiply
	size, grouped := p.form.record(), p.form.grouped != nil && rows >= 2*len(kernels) && s.selectForGrouped(p.form)
	t.aBlock, t.spare = uintptr(p.blockStep), start(s.other)
	for done := 0; done < rows; {
		height := min(len(kernels), rows-done)
		t.a, t.c, t.panels = pointer(p.records, k*p.blockStep+(i+done)*size), pointer(s.sums, done*Int8Block), (rows-done)/height
		if grouped && height == len(kernels) {
			p.form.grouped(t)
		} else {
			kernels[height-1](t)
		}
		done += t.panels * height
	}
}

// selectForGrouped reports whether the weight tiles that are selected for the next kernel call can use the faster
// kernel that sums in int16. That requires small enough values. The first tile decides, and the selection is cut off
// before the first tile for which the answer would differ.
func (s *int8Scratch) selectForGrouped(f *int8Form) (suits bool) {
	for i := range s.tile.blocks {
		s.rows.dst, s.rows.src = unsafe.Pointer(&s.excess), unsafe.Add(s.tile.b, i*int8TileSize)
		f.excess(&s.rows)
		if i > 0 && suits != (s.excess == 0) {
			s.tile.blocks = i
			break
		}
		suits = s.excess == 0
	}
	return suits
}

// finish undoes the Hadamard rotation of some rows of sums and writes them to C, starting at row i and column j. It
// also applies Accumulate, the bias and the activation.
func (p *int8Product) finish(w *worker, sums []float32, i, j, rows int) {
	s, c, cols := &w.int8, p.c[i*p.Ldc+j:], min(Int8Block, p.N-j)
	s.rows = int8Rows{dst: start(sums), dstStep: 4 * Int8Block, src: start(sums), srcStep: 4 * Int8Block, factors: pointer(p.out, j), n: rows}
	if cols == Int8Block {
		s.rows.dst, s.rows.dstStep, s.rows.load, s.rows.bias = start(c), uintptr(4*p.Ldc), flag(p.Accumulate), pointer(p.Bias, j)
	}
	w.k.int8.rotate(&s.rows)
	for r := range rows {
		row := c[r*p.Ldc:][:cols]
		if cols < Int8Block {
			p.finishEdge(row, sums[r*Int8Block:], j)
		}
		if p.Act != ActNone {
			w.actForward(row, row, p.Act)
		}
	}
}

// finishEdge writes the last columns of a row of C, when they do not fill a block of 64.
func (p *int8Product) finishEdge(row, sums []float32, j int) {
	for n, v := range sums[:len(row)] {
		if p.Accumulate {
			v += row[n]
		}
		if p.Bias != nil {
			v += p.Bias[j+n]
		}
		row[n] = v
	}
}
