package tensor

// tapProduct is the job that multiplies quantized pixels by the quantized weights of each tap, and sums the products.
// Each parallel part covers some pixels of the result, and one block of its channels.
//
// The job computes a grid of result pixels that all use the same taps. For y, that grid is the whole image. For the dx
// of a strided convolution, there is one grid for each position modulo the stride.
type tapProduct struct {
	tapCall
	pixels [1]mixedTerm // pixels holds the quantized input as a left operand, with one row per pixel.
	dst    []float32

	down, across tapAxis
	taps         []tapShift
	count        int // count is the number of pixels in the grids of all images.
	cols, cuts   int // cols is the number of channels per block, and cuts the number of parallel parts per block.
}

// tapAxis describes one axis of a grid of result pixels. Position i of the grid is position first + i*step of the
// result. A tap reads position i*stride of the input, plus its own shift.
type tapAxis struct{ size, first, step, stride int }

// tapShift is one tap of a grid: its weights, and its shift along each axis of the input.
type tapShift struct {
	weights      *mixedTerm
	down, across int
}

// tapScratch is the scratch memory of one thread for a convolution by taps.
type tapScratch struct {
	places [tileRows]tapPlace
	sums   []float32 // sums holds the float32 sums of one tile, in rows that are mixedRow elements apart.
	// gathered holds copies of the pixels that a tap reads for one tile, if those are not adjacent in the input.
	gathered [1]mixedTerm
	memory   []float32
	// index and factors are the fields of tokenRows for a weight gradient.
	index   []int
	factors []float32
}

// tapPlace locates one result pixel of a tile, and the input pixel that a tap with a shift of 0 would read for it. down
// and across are the row and the column of that input pixel. input and result are the indexes of the two pixels, counted
// across all images of the input and of the result.
type tapPlace struct{ down, across, input, result int }

// run computes n channels-last images of the result.
func (p *tapProduct) run(e *Engine, dst []float32, n int) {
	c := &p.c
	p.dst = dst
	if p.kind == convForward {
		p.down, p.across = tapAxis{c.OutH(), 0, 1, c.StrideH}, tapAxis{c.OutW(), 0, 1, c.StrideW}
		p.runGrid(e, n)
		return
	}

	for h := range min(c.StrideH, c.H) {
		for w := range min(c.StrideW, c.W) {
			p.down = tapAxis{phaseSize(c.H, h, c.StrideH), h, c.StrideH, 1}
			p.across = tapAxis{phaseSize(c.W, w, c.StrideW), w, c.StrideW, 1}
			p.runGrid(e, n)
		}
	}
}

// runGrid lists the taps that contribute to the current grid, and computes that grid for n images.
func (p *tapProduct) runGrid(e *Engine, n int) {
	c := &p.c
	p.taps = p.taps[:0]
	for i := range p.weights {
		down, across := i/c.KW*c.DilH-c.PadH, i%c.KW*c.DilW-c.PadW
		if p.kind == convInput {
			down, across = p.down.first-down, p.across.first-across
			if down%c.StrideH != 0 || across%c.StrideW != 0 {
				continue
			}
			down, across = down/c.StrideH, across/c.StrideW
		}
		p.taps = append(p.taps, tapShift{&p.weights[i], down, across})
	}

	p.count = n * p.down.size * p.across.size
	p.cols, p.cuts = e.mixedBlocks(p.count, p.to.channels, max(len(p.taps), 1)*p.pixels[0].words)
	e.pool.run(p, pieceCount(p.to.channels, p.cols)*p.cuts)
}

func (p *tapProduct) part(w *worker, part int) {
	k, s := &w.k.int8.mixed, &w.mixedScratch().taps
	s.gathered[0] = p.pixels[0]
	s.memory, s.sums = placeRows(s.memory, s.gathered[:], k.rows), grow(s.sums, k.rows*mixedRow)

	first := part / p.cuts * p.cols
	rows, cols := interval{0, p.count}.alignedPiece(part%p.cuts, p.cuts, k.rows), interval{first, min(first+p.cols, p.to.channels)}
	for i := rows.from; i < rows.to; i += k.rows {
		places := s.places[:min(k.rows, rows.to-i)]
		p.locate(places, i)
		p.tile(w, places, cols)
	}
}

// locate fills places for the pixels of the grids that start at the given one.
func (p *tapProduct) locate(places []tapPlace, first int) {
	line := first / p.across.size
	n, i, j := line/p.down.size, line%p.down.size, first%p.across.size
	for r := range places {
		down, across := i*p.down.stride, j*p.across.stride
		places[r] = tapPlace{
			down: down, across: across,
			input:  (n*p.from.height+down)*p.from.width + across,
			result: (n*p.to.height+p.down.first+i*p.down.step)*p.to.width + p.across.first + j*p.across.step,
		}

		j++
		if j == p.across.size {
			i, j = i+1, 0
		}
		if i == p.down.size {
			n, i = n+1, 0
		}
	}
}

// tile computes some channels of the result at the given places.
func (p *tapProduct) tile(w *worker, places []tapPlace, cols interval) {
	s, channels := &w.mixed, p.to.channels
	result := Strided{p.dst[places[0].result*channels+cols.from:], channels}
	adjacent := places[len(places)-1].result-places[0].result == len(places)-1
	direct := adjacent && len(p.taps) > 0 && !p.add // whether the last tap writes the result

	sums := Strided{s.zeros, 0}
	if p.bias != nil {
		sums.X = p.bias[cols.from:]
	}
	for i := range p.taps {
		// Keep the partial sums in scratch memory, because the rows of the result may evict each other from L1.
		next := Strided{s.taps.sums, mixedRow}
		if direct && i == len(p.taps)-1 {
			next = result
		}

		s.tile.ahead, s.tile.aheadRow = uintptr(start(result.X)), uintptr(4*channels)
		s.tile.aheadRows, s.tile.aheadLines = len(places)*flag(adjacent && i == 0), pieceCount(cols.len(), cacheLine/4)
		p.addTap(w, next, sums, &p.taps[i], places, cols)
		sums = next
	}

	for r := 0; r < len(places) && (!direct || p.act != ActNone); r++ {
		row := p.dst[places[r].result*channels+cols.from:][:cols.len()]
		switch sum := sums.X[r*sums.Step:][:len(row)]; {
		case p.add:
			w.add(row, sum)
		case !direct:
			copy(row, sum)
		}
		if p.act != ActNone {
			w.actForward(row, row, p.act)
		}
	}
}

// addTap sets the tile dst to the sum of the tile z and the product of one tap.
func (p *tapProduct) addTap(w *worker, dst, z Strided, tap *tapShift, places []tapPlace, cols interval) {
	k, t, b := &w.k.int8.mixed, &w.mixed.tile, tap.weights
	a, row := p.read(&w.mixed.taps.gathered[0], tap, places)
	t.a, t.aRow, t.b = pointer(a.a, row*a.aRow), uintptr(4*a.aRow), pointer(b.b, cols.from*b.words)
	t.words, t.used, t.groups, t.panels = b.words, b.used, b.groups, pieceCount(cols.len(), k.cols)
	t.c, t.cRow, t.aNext = start(w.mixed.sums), 4*mixedRow, uintptr(t.a)+uintptr(k.rows)*t.aRow

	v := w.moveArgs(dst, Strided{w.mixed.sums, mixedRow}, len(places), cols.len())
	v.y, v.yStep = start(b.bScales[cols.from:]), 0
	v.z, v.zStep, v.s8 = start(z.X), uintptr(4*z.Step), 0
	v.ofRow0, v.ofRow1 = start(a.aOffsets[row:]), start(a.aScales[row:])
	w.multiplyTile(k.scaled, w.k.opRowsScaleSums, v)
}

// read returns a left operand and its first row, from which on it holds the pixels that a tap reads for the given places.
// Mostly these are adjacent in the input, and are read in place. Otherwise they are copied into gathered.
func (p *tapProduct) read(gathered *mixedTerm, tap *tapShift, places []tapPlace) (a *mixedTerm, row int) {
	a = &p.pixels[0]
	shift := tap.down*p.from.width + tap.across
	inside := func(at *tapPlace) bool {
		return uint(at.down+tap.down) < uint(p.from.height) && uint(at.across+tap.across) < uint(p.from.width)
	}

	inPlace := true
	for r := 0; r < len(places) && inPlace; r++ {
		inPlace = places[r].input == places[0].input+r && inside(&places[r])
	}
	if inPlace {
		return a, places[0].input + shift
	}

	size := min(a.words+a.groups, a.aRow) // A row may be followed by one correction for each group.
	for r := range places {
		words := gathered.a[r*a.aRow:][:size]
		if at := places[r].input + shift; inside(&places[r]) {
			copy(words, a.a[at*a.aRow:])
			gathered.aScales[r], gathered.aOffsets[r] = a.aScales[at], a.aOffsets[at]
		} else {
			clear(words)
			gathered.aScales[r], gathered.aOffsets[r] = 0, 0
		}
	}
	return gathered, 0
}
