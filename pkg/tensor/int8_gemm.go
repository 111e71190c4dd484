package tensor

import "unsafe"

// GemmInt8 does what Gemm does with a b of int8, up to the error of quantizing a and b: see the
// package comment. b is (N, K) with TransB and (K, N) without, so one matrix serves a layer and the
// gradient of its input. A must not be transposed, and Ldb is 0 or the number of columns of b.
// With Accumulate, C is added to the finished product. A row of c depends only on its row of a.
//
// The engine keeps the quantized a in at most 16 MiB, or 111 bytes for each step of K if that is
// more, and less than 128 KiB for each thread.
func (e *Engine) GemmInt8(c, a []float32, b *Int8Matrix, g Gemm) {
	e.gemmInt8("GemmInt8", c, a, b, &e.k.int8.plain, g)
}

// GemmInt8Mixed is GemmInt8 for training in mixed precision. It quantizes a half a bit more coarsely, which
// makes it faster on x86 without VNNI: see the package comment.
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

	if len(g.outliers()) > 0 {
		e.int8WithOutliers(op, c, a, *b, form, &g)
		return
	}
	e.multiplyInt8(c, a, b, form, &g)
}

// int8Jobs is the state of the current int8 operation of an engine.
type int8Jobs struct {
	fill    int8Fill
	product int8Product
	records []float32 // the quantized A
	oneHot  [Int8Block]float32
}

// int8Product is a job that multiplies quantized rows of A. It cuts C into units of some rows by
// Int8Block columns, and those into panels of the kernel's height. A part is a run of panels: down a unit,
// then down the unit to its right. So parts are equal to within a panel, and few of them read the same tiles.
type int8Product struct {
	Gemm
	a, c []float32
	b    Int8Matrix
	form *int8Form
	// records has the quantized A: the first block of all rows, then the second, and so on.
	records       []byte
	blockStep     int       // in bytes
	in, out       []float32 // the factors of b along K and N
	depth, across int       // blocks along K and N
	unitRows      int
	parts         int
	outliers      outlierPart
}

// int8Input is the job that quantizes A for a product. A part is a run of rows.
type int8Input int8Product

// multiplyInt8 computes a product in slabs of as many rows as the scratch memory holds.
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
	p.blockStep = (slab | 1) * form.record() // with a spare row, blocks fall into different sets of the caches
	e.int8.records = grow(e.int8.records, p.depth*p.blockStep/4)
	for i := 0; i < g.M; i += slab {
		p.M, p.a, p.c, p.records = min(slab, g.M-i), a[i*g.Lda:], c[i*g.Ldc:], bytesOf(e.int8.records)
		p.outliers = e.outliers.from(i, 0)
		p.parts = threadsFor(p.M*p.K, e.k.eachPart, min(e.threads, p.M))
		e.pool.run((*int8Input)(p), p.parts)
		p.split(e.k, e.threads)
		e.pool.run(p, p.parts)
	}
	*p = int8Product{}
}

// split chooses the units and parts.
func (p *int8Product) split(k *kernels, threads int) {
	const streamRows = 4 // reading b takes as long as multiplying this many rows
	panel := len(p.form.multiply)
	p.unitRows = blocksOf(blocksOf(p.M, blocksOf(p.M, k.int8.unitRows)), panel) * panel
	down := max(p.M/max(k.int8.minRows/2, panel), 1)
	p.parts = partsOf((p.M+streamRows)*p.N*p.K, k.workPart, min(threads, down*p.across))
}

// panelsOf returns the panels of a part.
func (p *int8Product) panelsOf(part int) interval {
	panels := blocksOf(p.M, len(p.form.multiply)) * p.across
	return interval{0, panels}.piece(part, p.parts)
}

// firstUnit returns the first row, the block of columns and the number of rows that a run of panels has in its first unit.
func (p *int8Product) firstUnit(run interval) (i, j, rows int) {
	panel := len(p.form.multiply)
	band := p.unitRows / panel * p.across // panels of the units that are side by side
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

func (p *int8Product) part(w *worker, part int) {
	s := w.int8Scratch()
	s.sums = grow(s.sums, p.unitRows*Int8Block)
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

		unit, cols := interval{i, i + rows}, interval{j * Int8Block, min((j+1)*Int8Block, p.N)}
		p.outliers.begin(w, unit, cols)
		p.finish(w, i, cols.from, rows)
		p.outliers.end(unit, cols)
	}
}

// selectTiles points the kernel at the next tiles for block j of C, from block k of A on, and at
// the tiles after them for prefetching. Without TransB it transposes them into scratch memory.
func (p *int8Product) selectTiles(w *worker, j, k, rows int) {
	s, t := &w.int8, &w.int8.tile
	t.blocks = min(int8Depth, p.depth-k)
	if p.TransB {
		at := j*p.depth + k
		t.b, t.scales = pointer(p.b.tiles, at*int8TileSize), pointer(p.b.scales, at)
		t.ahead, t.aheadStep = uintptr(t.b)+uintptr(t.blocks*int8TileSize), int8TileSize
		if rows <= len(p.form.multiply) { // each tile is read once, so none has to stay in L1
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

// multiplyRows adds the products of the selected tiles and rows of A, from row i and block k on,
// to the sums.
func (p *int8Product) multiplyRows(w *worker, i, k, rows int) {
	s, t, kernels := &w.int8, &w.int8.tile, p.form.multiply
	size, grouped := p.form.record(), p.form.grouped != nil && rows >= 2*len(kernels) && s.narrowToAlike(p.form)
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

// narrowToAlike returns whether the first selected tile suits the grouped kernel. It ends the selection
// before a tile for which the answer differs.
func (s *int8Scratch) narrowToAlike(f *int8Form) (suits bool) {
	for i := range s.tile.blocks {
		s.rows.dst, s.rows.src = unsafe.Pointer(&s.excess), unsafe.Add(s.tile.b, i*int8TileSize)
		if f.excess(&s.rows); i > 0 && suits != (s.excess == 0) {
			s.tile.blocks = i
			break
		}
		suits = s.excess == 0
	}
	return suits
}

// finish rotates the sums back and writes them to C, from row i and column j on.
func (p *int8Product) finish(w *worker, i, j, rows int) {
	s, c, cols := &w.int8, p.c[i*p.Ldc+j:], min(Int8Block, p.N-j)
	s.rows = int8Rows{dst: start(s.sums), dstStep: 4 * Int8Block, src: start(s.sums), srcStep: 4 * Int8Block, factors: pointer(p.out, j), n: rows}
	if cols == Int8Block {
		s.rows.dst, s.rows.dstStep, s.rows.load, s.rows.bias = start(c), uintptr(4*p.Ldc), flag(p.Accumulate), pointer(p.Bias, j)
	}
	w.k.int8.rotate(&s.rows)
	for r := range rows {
		row := c[r*p.Ldc:][:cols]
		if cols < Int8Block {
			p.finishEdge(row, s.sums[r*Int8Block:], j)
		}
		if p.Act != ActNone {
			w.actForward(row, row, p.Act)
		}
	}
}

// finishEdge writes the last columns of a row of C, which are less than a block.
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
