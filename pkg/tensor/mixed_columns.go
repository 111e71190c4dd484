package tensor

import "math"

// This file quantizes the operands of a weight gradient, which have one scale per column.

// tokenRows describes the float32 rows (tokens) of one operand of a mixed-precision weight gradient. Four consecutive
// tokens share a 32-bit word once they are quantized.
type tokenRows struct {
	src     []float32
	step    int       // step is the distance between the rows of src, in elements.
	factors []float32 // factors holds the number by which each token is multiplied.
	tokens  interval
	// index holds the row of src for each token. If it is nil, each token is the row with its own number.
	index []int
	// unchecked means that the factors are not NaN where the tokens have a NaN or Inf, so scaleColumns must find those.
	unchecked bool
}

// wordBytes returns the usual distance in bytes between the rows of consecutive words, for prefetching.
func (r *tokenRows) wordBytes() uint64 {
	if r.index != nil {
		return uint64(4 * r.step)
	}
	return uint64(4 * 4 * r.step)
}

// quantizeLeft quantizes some columns of the tokens, and stores them as the rows of t.a that start at row i.
func (w *worker) quantizeLeft(t *mixedTerm, r *tokenRows, i, cols int) {
	w.quantizeColumns(r, t.words, t.groups, t.aScales[i:][:cols], t.aOffsets[i:][:cols], false)
	w.turn(t.a[i*t.aRow:], t.aRow, w.mixed.words, mixedRow, t.words, cols)
	w.finishRows(t, i, cols)
}

// quantizeColumns quantizes len(units) columns of the tokens into the given number of rows of w.mixed.words. Words that
// are a multiple of groups apart belong to the same group. It stores the quantization scale of each column in the
// "units" slice, and the sum of the column's bytes in "totals".
func (w *worker) quantizeColumns(r *tokenRows, words, groups int, units []float32, totals []int32, ofB bool) {
	s := &w.mixed
	s.words = grow(s.words, (words+1)*mixedRow)
	inverses := s.words[words*mixedRow:]
	w.scaleColumns(r, groups, units, inverses, ofB)
	v := w.resetVec(len(units))
	clear(totals)
	v.q, v.a, v.s4 = start(totals), start(inverses), storageMask(ofB)
	v.s8 = r.wordBytes() // This is the prefetch distance: the four tokens of the next word.
	for i := range words {
		row := s.words[i*mixedRow:][:len(units)]
		if at := r.tokens.from + 4*i; at < r.tokens.to {
			v.p = start(row)
			v.setTokens(r, at)
			w.k.opBytesOfColumns(v)
		} else {
			clear(row)
		}
	}
}

// scaleColumns computes the quantization scale of each column of the tokens, for quantizeColumns. It stores the scales
// in the "units" slice, and their reciprocals in "inverses".
func (w *worker) scaleColumns(r *tokenRows, groups int, units, inverses []float32, ofB bool) {
	s, tops, poison := &w.mixed, w.k.opTopsOfA, float32(0)
	if ofB {
		tops = w.k.opTopsOfB
	}

	s.squares = grow(s.squares, 4*mixedRow)
	row := func(i int) []float32 { return s.squares[i*mixedRow:][:len(units)] }
	greatest, first, second, broken := row(0), row(1), row(2), row(3)
	clear(units)
	clear(greatest)
	clear(broken)

	for group := range groups {
		v := w.resetVec(len(units))
		v.p, v.a, v.q, v.r = start(units), start(greatest), start(first), start(second)
		v.s8 = uint64(groups) * r.wordBytes() // This is the prefetch distance: the next four tokens of the same group.
		v.s4 = 0
		for at := r.tokens.from + 4*group; at < r.tokens.to; at += 4 * groups {
			poison += v.setTokens(r, at)
			tops(v)
			v.s4 = math.MaxUint32
		}

		// A maximum may overlook a NaN, but a sum of squares keeps it. Looking there saves a pass over the tokens.
		if r.unchecked {
			w.markNotFinite(broken, first)
			w.markNotFinite(broken, second)
		}
	}

	if r.unchecked {
		w.add(units, broken)
	}
	w.setUnits(units, inverses, units, greatest, 1, poison, ofB)
}

// markNotFinite sets dst to NaN wherever x is NaN or Inf, by adding 0*x.
func (w *worker) markNotFinite(dst, x []float32) {
	v := w.resetVec(len(dst))
	v.p, v.x, v.y, v.s0 = start(dst), start(x), start(dst), bits(0)
	w.k.opAxpy(v)
}

// setTokens prepares a kernel call that processes four tokens at once, starting at the given one. It points the kernel's
// inputs at their rows, and sets its scalar arguments to their factors. If fewer tokens are left, the last one is
// repeated with a factor of 0.
//
// It returns NaN if any factor is NaN, and 0 otherwise.
func (v *vector) setTokens(r *tokenRows, at int) float32 {
	var f [4]float32
	for i := range min(r.tokens.to-at, len(f)) {
		f[i] = r.factors[at+i]
	}

	last := r.tokens.to - 1
	rows := [4]int{at, min(at+1, last), min(at+2, last), min(at+3, last)}
	if r.index != nil {
		rows = [4]int(r.index[at:]) // An index always covers whole words.
	}
	v.x, v.y = start(r.src[rows[0]*r.step:]), start(r.src[rows[1]*r.step:])
	v.z, v.u = start(r.src[rows[2]*r.step:]), start(r.src[rows[3]*r.step:])
	v.s0, v.s1, v.s2, v.s3 = bits(f[0]), bits(f[1]), bits(f[2]), bits(f[3])
	return float32(0 * (f[0] + f[1] + f[2] + f[3]))
}
