package tensor

import "math"

// mixedRows rotates and quantizes n rows of k elements, for the only term of a
// product. A part is a run of rows of A, or of panels of B.
type mixedRows struct {
	src        []float32
	step, n, k int
	ofB        bool
	transposed bool  // src is (k, n)
	zeroed     []int // elements of each row that count as 0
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
	r.quantize(w, t.a[own.from*t.aRow:], r.src[own.from*r.step:], r.step, t.aScales[own.from:own.to], t.aSums[own.from:])
	w.finishRows(t, own.from, own.len())
}

// panel quantizes n rows from j on, which are the columns of a panel of B.
func (r *mixedRows) panel(w *worker, j, n int) {
	t, s, cols := r.term, &w.mixed, w.k.int8.mixed.cols
	s.words = grow(s.words, cols*t.aRow)
	r.quantize(w, s.words, r.src[j*r.step:], r.step, t.bScales[j:][:n], nil)
	w.turn(t.b[j*t.words:], cols, s.words, t.aRow, n, t.words)
	w.arrangePanel(t, j)
}

// Short rows are quantized in batches, stage by stage, because each stage of a row waits for the one before.
// A batch has at most this many rows and, unless it is a single row, elements.
const (
	batchRows     = 16
	batchElements = 2048
)

// quantize rotates rows that lie step apart, and writes their words to dst. For each row, it sets the value of 1
// in units and, for A, the sum of the bytes in totals.
func (r *mixedRows) quantize(w *worker, dst, src []float32, step int, units []float32, totals []int32) {
	var tops, inverses [batchRows]float32
	depth := int8Blocks(r.k) * Int8Block
	for first, batch := 0, min(max(batchElements/depth, 1), batchRows); first < len(units); first += batch {
		n := min(batch, len(units)-first)
		rows := w.rotateRows(src[first*step:], step, n, r.k, r.zeroed)
		for i := range n {
			tops[i] = w.rowTop(rows[i*depth:][:depth], r.ofB)
		}
		for i := range n {
			units[first+i], inverses[i] = mixedScale(tops[i], w.rowSquares(rows[i*depth:][:depth]), r.ofB)
		}
		for i := range n {
			v, sum := w.quarters(rows[i*depth:][:depth]), int32(0)
			v.p, v.s0, v.s4 = start(dst[(first+i)*r.term.aRow:]), bits(inverses[i]), signsOf(r.ofB)
			v.s8 = uint64(uintptr(start(src)) + uintptr(4*(first+n+i)*step) - uintptr(v.x)) // prefetches the next batch
			if w.k.opBytesOfRow(v); r.ofB {
				continue
			}
			for _, part := range v.part0 {
				sum += int32(part)
			}
			units[first+i], totals[first+i] = units[first+i]/Int8Block, sum // the two rotations have this gain
		}
	}
}

// quarters makes the quarters of a row the inputs of a kernel. Each gives one byte of every word.
func (w *worker) quarters(row []float32) *vector {
	quarter := len(row) / 4
	v := w.resetVec(quarter)
	v.x, v.y, v.z, v.u, v.part0 = start(row), start(row[quarter:]), start(row[2*quarter:]), start(row[3*quarter:]), [sums]float32{}
	return v
}

// rowTop returns the greatest magnitude in a row of B, or the greatest sum of a pair in a row of A.
func (w *worker) rowTop(row []float32, ofB bool) float32 {
	v := w.quarters(row)
	if ofB {
		v.n = len(row)
		w.k.opTopOfB(v)
	} else {
		w.k.opTopOfA(v)
	}
	return greatestOf(v.part0[:])
}

// rowSquares returns the greatest sum of the squares of a group. Each half of the row is a matrix whose
// columns are groups.
func (w *worker) rowSquares(row []float32) float32 {
	s, groups := &w.mixed, len(row)/4/groupWords
	n := pieces(groups, 1, w.k.width) // whole vectors are faster; the row has slack
	s.squares = grow(s.squares, 2*n)
	clear(s.squares[:2*n])
	for half := range 2 {
		v, x := w.resetVec(n), start(row[half*len(row)/2:])
		v.p, v.x, v.y, v.s0, v.s1 = start(s.squares[half*n:]), x, x, uint64(4*groups), 2*groupWords
		w.k.columnProducts(v)
	}
	return max(greatestOf(s.squares[:groups]), greatestOf(s.squares[n:][:groups]))
}

// greatestOf returns the greatest of some magnitudes, or a NaN among them.
func greatestOf(magnitudes []float32) float32 {
	top := uint32(0)
	for _, x := range magnitudes {
		top = max(top, math.Float32bits(x))
	}
	return math.Float32frombits(top)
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
	v, r := w.resetVec(k), w.int8Scratch()
	for i := range n {
		row := s.rotated[i*depth:][:depth]
		v.p, v.x, v.y = start(row), start(src[i*step:]), start(signs)
		w.k.opMul(v)
		clear(row[k:])
		for _, at := range zeroed {
			row[at] = 0
		}
	}
	r.rows = int8Rows{dst: start(s.rotated), dstStep: 4 * Int8Block, src: start(s.rotated), srcStep: 4 * Int8Block, factors: start(r.ones[:]), n: n * depth / Int8Block}
	w.k.int8.rotate(&r.rows)
	return s.rotated
}
