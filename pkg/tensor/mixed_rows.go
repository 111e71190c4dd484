package tensor

// mixedRows rotates and quantizes n rows of k elements, for the only term of a
// product. A part is a run of rows of A, or of panels of B.
type mixedRows struct {
	src        []float32
	step, n, k int
	ofB        bool
	transposed bool  // src is (k, n)
	zeroed     []int // elements of each row that count as 0
	outliers   outlierPart
	term       *mixedTerm
	parts      int
}

// mixedOperands is a job that quantizes B and A. The parts of B come first, since they are fewer and longer.
type mixedOperands [2]mixedRows

func (e *Engine) quantizeRows(operands mixedOperands) {
	j, parts := &e.mixed.rows, 0
	*j = operands
	for i, unit := range [2]int{e.k.int8.mixed.cols, 1} {
		r := &j[i]
		r.term, r.parts = &e.mixed.product.terms[0], min(partsOf(4*r.n*r.k, e.k.eachPart, 4*e.threads), pieceCount(r.n, unit))
		parts += r.parts
	}
	if 4*(j[0].n+j[1].n)*j[1].k >= 2*e.k.eachPart {
		e.pool.run(j, parts)
	} else {
		for i := range parts {
			j.part(e.pool.workers[0], i)
		}
	}
	*j = mixedOperands{}
}

func (j *mixedOperands) part(w *worker, i int) {
	if i < j[0].parts {
		j[0].part(w, i)
	} else {
		j[1].part(w, i-j[0].parts)
	}
}

func (r *mixedRows) part(w *worker, part int) {
	t, cols := r.term, w.k.int8.mixed.cols
	if r.ofB {
		own := interval{0, r.n}.alignedPiece(part, r.parts, cols)
		quantize := (*mixedRows).panel
		if r.transposed {
			quantize, cols = (*mixedRows).strip, stripCols/cols*cols
		}
		for j := own.from; j < own.to; j += cols {
			quantize(r, w, j, min(cols, own.to-j))
		}
		return
	}
	own := interval{0, r.n}.piece(part, r.parts)
	for i := own.from; i < own.to; i += outlierRows {
		end := min(i+outlierRows, own.to)
		r.quantize(w, t.a[i*t.aRow:], r.src[i*r.step:], t.aScales[i:end], t.aOffsets[i:])
		w.finishRows(t, i, end-i)
		r.outliers.read(w, interval{i, end})
	}
}

// panel quantizes n rows from j on, which are the columns of a panel of B.
func (r *mixedRows) panel(w *worker, j, n int) {
	t, s, cols := r.term, &w.mixed, w.k.int8.mixed.cols
	s.words = grow(s.words, cols*t.aRow)
	r.quantize(w, s.words, r.src[j*r.step:], t.bScales[j:][:n], nil)

	s.rotated = grow(s.rotated, cols*t.words)
	w.turn(s.rotated, cols, s.words, t.aRow, n, t.words)
	w.placePanel(t, j, s.rotated, cols, cols)
}

// quantize rotates rows of src and writes their words to dst, tile by tile. For each row, it sets the value of 1
// in units and, for A, the sum of the bytes in totals.
func (r *mixedRows) quantize(w *worker, dst, src, units []float32, totals []int32) {
	depth, gain := int8Blocks(r.k)*Int8Block, float32(1)
	if !r.ofB {
		gain /= Int8Block // which cancels that of the two rotations
	}

	for first, height := 0, tileHeight(depth); first < len(units); first += height {
		n := min(height, len(units)-first)
		rows := w.rotateRows(src[first*r.step:], r.step, n, r.k, r.zeroed)
		tops, squares := w.rowBounds(rows, n, depth, r.ofB)
		inverses, byteSums := tops, squares
		w.setUnits(units[first:][:n], inverses, tops, squares, gain, 0, r.ofB)

		t := w.resetTile(n, depth/4, depth)
		t.setFour(rows, depth/4)
		t.p, t.pStep = start(dst[first*r.term.aRow:]), uintptr(4*r.term.aRow)
		t.ofRow0, t.totals, t.s4 = start(inverses), start(byteSums), signsOf(r.ofB)
		w.k.opRowsBytes(t)
		for i := 0; i < n && !r.ofB; i++ {
			totals[first+i] = int32(byteSums[i]) // exact: at most 64 × MaxMixedDepth = 2²⁴
		}
	}
}

// setFour makes four runs of x that lie step apart the inputs of a kernel.
func (v *vector) setFour(x []float32, step int) {
	v.x, v.y, v.z, v.u = start(x), start(x[step:]), start(x[2*step:]), start(x[3*step:])
}

// rowBounds returns two numbers for each of n rotated rows: the greatest magnitude in a row of B, or the greatest sum of
// a pair in a row of A, and the greatest sum of the squares of a group. Either is NaN if its terms have one.
func (w *worker) rowBounds(rows []float32, n, depth int, ofB bool) (tops, squares []float32) {
	tops, squares = w.ofRows[0][:n], w.ofRows[1][:n]
	t := w.resetTile(n, depth, depth)
	t.setFour(rows, depth/4)
	t.totals = start(tops)
	if ofB {
		w.k.opRowsTop(t)
	} else {
		t.n = depth / 4
		w.k.opRowsTopOfPairs(t)
	}

	// Each half of a row is a matrix whose columns are groups. Whole vectors are faster; the rows have slack.
	s, groups := &w.mixed, depth/4/groupWords
	padded := pieces(groups, 1, w.k.width)
	s.squares = grow(s.squares, 2*n*(padded+1))
	columns, halves := s.squares[:2*n*padded], s.squares[2*n*padded:]
	clear(columns)
	t = w.resetTile(2*n, padded, depth/2)
	t.p, t.pStep = start(columns), uintptr(4*padded)
	for at := 0; at < depth/2; at += 4 * groups {
		t.setFour(rows[at:], groups)
		w.k.opRowsSquares(t)
	}

	t = w.resetTile(2*n, groups, padded)
	t.x, t.totals = start(columns), start(halves)
	w.k.opRowsTop(t)
	for i := range squares {
		squares[i] = max(halves[2*i], halves[2*i+1])
	}
	return tops, squares
}

// bentSigns returns the bentSign of at least k steps.
func (w *worker) bentSigns(k int) []float32 {
	s := &w.mixed
	if len(s.signs) < k {
		s.signs = grow(nil, k)
		for i := range s.signs {
			s.signs[i] = bentSign(i)
		}
	}
	return s.signs
}

// rotateRows returns n rows of k elements times the signs, padded with zeros to whole blocks, and rotated.
func (w *worker) rotateRows(src []float32, step, n, k int, zeroed []int) []float32 {
	s, depth := &w.mixed, int8Blocks(k)*Int8Block
	signs := w.bentSigns(k)
	s.rotated = grow(s.rotated, n*depth)
	t, r := w.resetTile(n, k, step), w.int8Scratch()
	t.x, t.y, t.yStep = start(src), start(signs), 0
	t.p, t.pStep, t.s8 = start(s.rotated), uintptr(4*depth), 1024
	w.k.opRowsMul(t)
	for i := range n {
		row := s.rotated[i*depth:][:depth]
		clear(row[k:])
		for _, at := range zeroed {
			row[at] = 0
		}
	}
	r.rows = int8Rows{dst: start(s.rotated), dstStep: 4 * Int8Block, src: start(s.rotated), srcStep: 4 * Int8Block, factors: start(r.ones[:]), n: n * depth / Int8Block}
	r.rows.ahead = uintptr(start(src)) + uintptr(4*n*step) - uintptr(r.rows.dst) // the next tile
	w.k.int8.rotate(&r.rows)
	return s.rotated
}
