package tensor

// mixedRows applies the Hadamard rotation to one operand of GemmMixed and quantizes it. The operand consists of n
// vectors with k elements each, which are the rows of A or the columns of B. Threads divide the rows of A, or the
// panels of B.
type mixedRows struct {
	src        []float32
	step, n, k int
	ofB        bool
	transposed bool  // transposed means that src is stored as (k, n) instead of (n, k).
	zeroed     []int // zeroed lists the indexes along k that are read as 0.
	outliers   outlierPart
	term       *mixedTerm
	// The operand has the parts first to first+parts-1 of its job.
	first, parts int
	unit         int // unit is the granularity, in rows of A or columns of B, at which the operand is divided into parts.
}

// mixedOperands is the job that quantizes several operands. Their parts are scheduled in order, so B should precede A,
// because its parts are fewer and take longer.
type mixedOperands []mixedRows

// quantizeRows quantizes the given operands in one job.
func (e *Engine) quantizeRows(operands ...mixedRows) {
	e.mixed.rows = append(e.mixed.rows[:0], operands...)
	e.quantizeListed()
}

// quantizeListed quantizes the operands in e.mixed.rows, and empties that list.
func (e *Engine) quantizeListed() {
	j, parts, size := &e.mixed.rows, 0, 0
	for i := range *j {
		r := &(*j)[i]
		switch panel := e.k.int8.mixed.cols; {
		case !r.ofB:
			r.unit = 1
		case r.transposed && r.n*len(*j) >= stripCols*e.threads: // Whole strips read memory faster than single panels.
			r.unit = stripCols / panel * panel
		default:
			r.unit = panel
		}

		r.first = parts
		r.parts = min(partsOf(4*r.n*r.k, e.k.eachPart, 4*e.threads), pieceCount(r.n, r.unit))
		parts, size = parts+r.parts, size+r.n*r.k
	}

	if 4*size >= 2*e.k.eachPart {
		e.pool.run(j, parts)
	} else {
		for i := range parts {
			j.part(e.pool.workers[0], i)
		}
	}
	clear(*j)
	*j = (*j)[:0]
}

func (j *mixedOperands) part(w *worker, i int) {
	for k := range *j {
		if r := &(*j)[k]; i < r.first+r.parts {
			r.part(w, i-r.first)
			return
		}
	}
}

func (r *mixedRows) part(w *worker, part int) {
	t, cols := r.term, w.k.int8.mixed.cols
	if r.ofB {
		own := interval{0, r.n}.alignedPiece(part, r.parts, r.unit)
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

// panel quantizes one panel of a B that is stored transposed. The panel consists of the n stored rows that start at row
// j.
func (r *mixedRows) panel(w *worker, j, n int) {
	t, s, cols := r.term, &w.mixed, w.k.int8.mixed.cols
	s.words = grow(s.words, cols*t.aRow)
	r.quantize(w, s.words, r.src[j*r.step:], t.bScales[j:][:n], nil)
	r.outliers.weights.gather(interval{r.outliers.col + j, r.outliers.col + j + n}, interval{0, r.k})

	s.rotated = grow(s.rotated, cols*t.words)
	w.turn(s.rotated, cols, s.words, t.aRow, n, t.words)
	w.placePanel(t, j, s.rotated, cols, cols)
}

// quantize applies the Hadamard rotation to len(units) rows of src, quantizes them, and writes the packed bytes to dst.
// It stores the quantization scale of each row in the "units" slice. For the left matrix A, it also stores the sum of
// each row's bytes in "totals".
func (r *mixedRows) quantize(w *worker, dst, src, units []float32, totals []int32) {
	depth, gain := int8Blocks(r.k)*Int8Block, float32(1)
	if !r.ofB {
		gain /= Int8Block // Rotating both operands multiplies their product by Int8Block, so cancel that in the scales of A.
	}

	factors := w.rowFactors(r.k, r.zeroed)
	for first, height := 0, tileHeight(depth); first < len(units); first += height {
		n := min(height, len(units)-first)
		rows := w.rotateRows(src[first*r.step:], r.step, n, r.k, factors)
		tops, squares := w.rowBounds(rows, n, depth, r.ofB)
		inverses, byteSums := tops, squares
		w.setUnits(units[first:][:n], inverses, tops, squares, gain, 0, r.ofB)

		t := w.resetTile(n, depth/4, depth)
		t.setFour(rows, depth/4)
		t.p, t.pStep = start(dst[first*r.term.aRow:]), uintptr(4*r.term.aRow)
		t.ofRow0, t.totals, t.s4 = start(inverses), start(byteSums), storageMask(r.ofB)
		w.k.opRowsBytes(t)
		for i := 0; i < n && !r.ofB; i++ {
			totals[first+i] = int32(byteSums[i]) // The float32 sum is exact, because it is at most 64 × MaxMixedDepth = 2²⁴.
		}
	}
}

// setFour sets the four kernel inputs v.x, v.y, v.z and v.u to positions in x that are step elements apart.
func (v *vector) setFour(x []float32, step int) {
	v.x, v.y, v.z, v.u = start(x), start(x[step:]), start(x[2*step:]), start(x[3*step:])
}

// rowBounds computes the two statistics that determine the int8 quantization scale of each of n rows, after the
// Hadamard rotation.
//
// For the right operand B, tops holds each row's largest magnitude. For the left operand A, it holds the largest sum of
// the magnitudes of a pair of elements. squares holds each row's largest sum of squares in any group (see mixedKernel).
// A NaN in the input propagates to the result.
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

	// View each half of a row as a matrix with one column per group, and sum the squares down its columns. Round the
	// width up to whole vectors, which is faster. That is safe, because the buffer has slack at its end.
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

// bentSigns returns a cached table of bentSign(i) with at least k entries.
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

// rowFactors returns the factors by which a row of k elements is multiplied before the Hadamard rotation. They are fixed
// signs (see bentSign), except that they are 0 at the given indexes. The result is padded to a multiple of Int8Block.
func (w *worker) rowFactors(k int, zeroed []int) []float32 {
	s, depth := &w.mixed, int8Blocks(k)*Int8Block
	signs := w.bentSigns(depth)[:depth]
	if len(zeroed) == 0 {
		return signs
	}

	s.factors = grow(s.factors, depth)
	copy(s.factors, signs)
	for _, at := range zeroed {
		s.factors[at] = 0
	}
	return s.factors[:depth]
}

// rotateRows returns n rows of src, each with k elements, after the Hadamard rotation. Before rotating, it pads each row
// with zeros to the length of factors, and multiplies it by them.
func (w *worker) rotateRows(src []float32, step, n, k int, factors []float32) []float32 {
	const near = 1024 // near is the distance in bytes at which the rotation prefetches its input.
	s, r, depth := &w.mixed, w.int8Scratch(), len(factors)
	s.rotated = grow(s.rotated, n*depth)
	r.rows = int8Rows{dstStep: 4 * Int8Block, srcStep: 4 * Int8Block, factors: start(r.ones[:]), before: start(factors), n: depth / Int8Block}
	for i := range n {
		from, to := src[i*step:][:k], s.rotated[i*depth:][:depth]
		if k < depth {
			w.copy(to[:k], from)
			clear(to[k:])
			from = to
		}
		r.rows.dst, r.rows.src = start(to), start(from)
		r.rows.ahead = uintptr(r.rows.src) + near - uintptr(r.rows.dst)
		w.k.int8.rotate(&r.rows)
	}

	w.vt.upcoming = uintptr(start(src)) + uintptr(4*n*step) // The kernels that follow prefetch the next n rows.
	return s.rotated
}
