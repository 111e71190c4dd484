package tensor

// This file quantizes a B that is stored as (k, n), in strips of columns. The result is the same as for the transposed
// layout. Each SIMD vector holds adjacent columns, so nothing needs to be transposed, and several cache lines of a row
// are read together.

// stripCols is the maximum number of columns of B that are quantized together. At this width, a block of Int8Block rows
// stays in L1.
const stripCols = 64

// strip rotates and quantizes n columns of B, starting at column j, which must be at a panel boundary.
func (r *mixedRows) strip(w *worker, j, n int) {
	t, s, cols := r.term, w.mixedScratch(), w.k.int8.mixed.cols
	depth := int8Blocks(r.k) * Int8Block
	s.rotated = grow(s.rotated, depth*n)
	strip := s.rotated[:depth*n]
	for first := 0; first < depth; first += Int8Block {
		r.rotateBlock(w, strip[first*n:][:Int8Block*n], first, j)
		r.outliers.weights.gather(interval{first, min(first+Int8Block, r.k)}, interval{r.outliers.col + j, r.outliers.col + j + n})
	}

	tops, squares := w.stripBounds(strip, n)
	inverses := squares[:n]
	w.setUnits(t.bScales[j:][:n], inverses, tops, squares, 1, 0, true)
	w.stripWords(strip, inverses)

	for at := 0; at < n; at += cols {
		w.placePanel(t, j+at, strip[at:], n, min(cols, n-at))
	}
}

// rotateBlock multiplies Int8Block rows of the right matrix B by fixed signs, and applies the Hadamard rotation down
// each column. The last two arguments are the row and the column of B at which to start. The result is written to the
// given slice, which has Int8Block rows.
func (r *mixedRows) rotateBlock(w *worker, block []float32, first, j int) {
	const rowsAhead = 16 // rowsAhead is the prefetch distance, in rows.
	n, signs := len(block)/Int8Block, w.bentSigns(Int8Block)
	row := func(i int) []float32 {
		if first+i >= r.k {
			return w.mixed.zeros
		}
		return r.src[(first+i)*r.step+j:]
	}

	v := w.resetVec(n)
	v.s8 = uint64(4 * rowsAhead * r.step)
	for i := 0; i < Int8Block; i += 4 {
		v.x, v.y, v.z, v.u = start(row(i)), start(row(i+1)), start(row(i+2)), start(row(i+3))
		v.s0, v.s1, v.s2, v.s3 = bits(signs[i]), bits(signs[i+1]), bits(signs[i+2]), bits(signs[i+3])
		v.p, v.q, v.r, v.a = start(block[i*n:]), start(block[(i+1)*n:]), start(block[(i+2)*n:]), start(block[(i+3)*n:])
		w.k.opSignedButterflies(v)
	}

	for size := 16 * n; size <= len(block); size *= 4 {
		for at := 0; at < len(block); at += size {
			w.k.opButterflies(w.quarters(block[at:][:size]))
		}
	}
}

// quarters splits row into four equal parts, and returns kernel arguments that have these parts as their four inputs.
func (w *worker) quarters(row []float32) *vector {
	v := w.resetVec(len(row) / 4)
	v.setFour(row, v.n)
	return v
}

// stripBounds returns the statistics that determine the quantization scales of the n columns of a rotated strip: each
// column's largest magnitude, and its largest sum of squares in any group. It is the column-wise counterpart of
// rowBounds.
func (w *worker) stripBounds(strip []float32, n int) (tops, squares []float32) {
	s, half := &w.mixed, len(strip)/2
	// Process the strip in blocks of rows, where size is the number of elements in one block. Each half of the strip
	// consists of 2*groupWords blocks, and a block has one row from each quantization group of that half.
	size := half / (2 * groupWords)
	s.squares = grow(s.squares, 4*size)
	clear(s.squares)
	tops, squares = s.squares[:2*size], s.squares[2*size:]

	for at := 0; at < len(strip); at += 4 * size {
		v := w.quarters(strip[at:][:4*size])
		v.p, v.q = start(tops[at/half*size:]), start(squares[at/half*size:])
		w.k.opGroupBounds(v)
	}

	v := w.resetVec(n)
	v.p, v.q = start(tops), start(squares)
	for at := 0; at < 2*size; at += n {
		v.x, v.y = start(tops[at:]), start(squares[at:])
		w.k.opJoinBounds(v)
	}
	return tops, squares
}

// stripWords quantizes a rotated strip in place, multiplying each column by its entry in inverses. Four int8 values are
// packed into each word, so the result occupies the first quarter of the strip.
func (w *worker) stripWords(strip, inverses []float32) {
	s, quarter, run := &w.mixed, len(strip)/4, Int8Block/4*len(inverses)
	s.words = grow(s.words, run)
	for at := 0; at < run; at += len(inverses) {
		copy(s.words[at:], inverses)
	}

	v := w.resetVec(run)
	v.a, v.s4 = start(s.words), storageMask(true)
	for at := 0; at < quarter; at += run {
		v.x, v.y, v.z, v.u = start(strip[at:]), start(strip[quarter+at:]), start(strip[2*quarter+at:]), start(strip[3*quarter+at:])
		v.p = v.x
		w.k.opBytesOfStrip(v)
	}
}
