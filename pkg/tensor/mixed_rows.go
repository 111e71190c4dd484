package tensor

import "math"

// mixedRows is a job that rotates and quantizes n rows of k elements, for the only term of a
// product. A part is a run of rows of A, or of panels of B.
type mixedRows struct {
	src        []float32
	step, n, k int
	ofB        bool
	transposed bool // src is (k, n)
	term       *mixedTerm
	parts      int
}

func (e *Engine) quantizeRows(r mixedRows) {
	r.term, r.parts = &e.mixed.product.terms[0], partsOf(4*r.n*r.k, e.k.eachPart, 4*e.threads)
	e.mixed.rows = r
	e.pool.run(&e.mixed.rows, r.parts)
	e.mixed.rows = mixedRows{}
}

func (r *mixedRows) part(w *worker, part int) {
	t, cols := r.term, w.k.int8.mixed.cols
	if r.ofB {
		own := interval{0, r.n}.alignedPiece(part, r.parts, cols)
		for j := own.from; j < own.to; j += cols {
			r.panel(w, j, min(cols, own.to-j))
		}
		return
	}
	own := interval{0, r.n}.piece(part, r.parts)
	for i := own.from; i < own.to; i++ {
		unit, sum := w.quantizeRow(t.a[i*t.aRow:], r.src[i*r.step:][:r.k], false)
		t.aScales[i], t.aSums[i] = unit/Int8Block, sum // the two rotations have this gain
	}
}

// panel quantizes n rows from j on, which are the columns of a panel of B.
func (r *mixedRows) panel(w *worker, j, n int) {
	t, s, cols := r.term, &w.mixed, w.k.int8.mixed.cols
	src, step := r.src, r.step
	if r.transposed {
		step = pieces(r.k, 1, blockWidth) | blockWidth
		s.floats = grow(s.floats, cols*step)
		w.turn(s.floats, step, src[j:], r.step, r.k, n)
		src = s.floats
	} else {
		src = src[j*step:]
	}
	s.words = grow(s.words, cols*t.aRow)
	for i := range n {
		t.bScales[j+i], _ = w.quantizeRow(s.words[i*t.aRow:], src[i*step:][:r.k], true)
	}
	w.turn(t.b[j*t.words:], cols, s.words, t.aRow, n, t.words)
	w.arrangePanel(t, j)
}

// quantizeRow rotates a row and writes its words to dst. Each quarter of the row gives one byte of
// every word. It returns the value of 1, and the sum of the bytes.
func (w *worker) quantizeRow(dst, src []float32, ofB bool) (unit float32, sum int32) {
	row, quarter := w.rotateRow(src), int8Blocks(len(src))*Int8Block/4
	v := w.resetVec(quarter)
	v.x, v.y, v.z, v.u, v.part0 = start(row), start(row[quarter:]), start(row[2*quarter:]), start(row[3*quarter:]), [sums]float32{}
	if ofB {
		v.n = len(row)
		w.k.opTopOfB(v)
	} else {
		w.k.opTopOfA(v)
	}
	top := uint32(0)
	for _, part := range v.part0 {
		top = max(top, math.Float32bits(part))
	}
	unit, inverse := mixedScale(math.Float32frombits(top))
	v.n, v.p, v.s0, v.s4, v.part0 = quarter, start(dst), bits(inverse), signsOf(ofB), [sums]float32{}
	w.k.opBytesOfRow(v)
	for _, part := range v.part0 {
		sum += int32(part)
	}
	return unit, sum
}

// rotateRow returns src times the signs, padded with zeros to whole blocks, and rotated.
func (w *worker) rotateRow(src []float32) []float32 {
	s, blocks := &w.mixed, int8Blocks(len(src))
	if len(s.signs) < len(src) {
		s.signs, s.row = grow(nil, len(src)), grow(nil, blocks*Int8Block)
		for i := range s.signs {
			s.signs[i] = bentSign(i)
		}
	}
	row, v, r := s.row[:blocks*Int8Block], w.resetVec(len(src)), w.int8Scratch()
	v.p, v.x, v.y = start(row), start(src), start(s.signs)
	w.k.opMul(v)
	clear(row[len(src):])
	r.rows = int8Rows{dst: start(row), dstStep: 4 * Int8Block, src: start(row), srcStep: 4 * Int8Block, factors: start(r.ones[:]), n: blocks}
	w.k.int8.rotate(&r.rows)
	return row
}
