package tensor

import "unsafe"

// mixedKernel is one implementation of the inner loop of mixed products. It only sums integers.
//
// A word holds four steps of k as bytes. Those of A are signed, and the magnitudes of bytes 0 and 1,
// and of bytes 2 and 3, add up to at most 128. Those of B have int8Bias added. So two products
// fit an int16, which VPMADDUBSW needs on CPUs without VNNI.
//
// The same two bytes of every groups-th word are a group, which has at most 16 steps. Without the bias, its products
// fit an int16 too: see mixedNormOfA.
type mixedKernel struct {
	// A call multiplies this many rows, at most tileRows, by panels of cols columns, a multiple of 8 up to 32.
	// The number of words along k is a multiple of depth.
	rows, cols, depth int
	multiply          func(*mixedTile)
	arrange           func(*mixedTile) // unless nil, it reorders the words of one panel of B for multiply; c has room for a copy
	// Unless it is nil, multiply sums groups as int16, and the number of words is a multiple of that of groups. A panel
	// of B then has group after group, each from its last word to its first.
	// offsets writes one word for each group behind the words of as many rows of A as there are panels. It
	// cancels int8Bias, so the sums have none.
	offsets func(*mixedTile)
}

// The quantization scales a line until no group has a greater Euclidean norm than these. Rounding adds at most
// 2 to a norm, so by Cauchy-Schwarz the sum of a group is at most 152 * 215 < 2^15. On normal data, both bounds are
// about as tight as those of single elements and pairs.
const (
	mixedNormOfA = 150
	mixedNormOfB = 213
	groupWords   = 8
)

// boundNorm returns the magnitude that 127 stands for: top, or more if a group whose squares add up
// to squares would then exceed the norm. It holds even if squares overflowed or underflowed.
func boundNorm(top, squares, norm float32) float32 {
	return max(top, min(sqrt32(squares+0x1p-126)*(127/norm), 3*top))
}

// setUnits sets the value of 1 in some lines of A or B, times gain, and its inverse. It takes their greatest magnitudes, to
// which it adds poison, and the greatest squares of their groups. The value is NaN if a line is not finite.
func (w *worker) setUnits(units, inverses, tops, squares []float32, gain, poison float32, ofB bool) {
	v := w.resetVec(len(units))
	v.p, v.q, v.x, v.y = start(units), start(inverses), start(tops), start(squares)
	v.s0, v.s1, v.s2 = bits(127/[2]float32{mixedNormOfA, mixedNormOfB}[flag(ofB)]), bits(gain), bits(poison)
	w.k.opUnits(v)
}

// finishRows must follow the writing of n rows of A, from row i on, and of the sums of their bytes to aOffsets.
func (w *worker) finishRows(t *mixedTerm, i, n int) {
	factor := int32(-int8Bias)
	if offsets := w.k.int8.mixed.offsets; offsets != nil {
		w.mixed.tile = mixedTile{a: pointer(t.a, i*t.aRow), aRow: uintptr(4 * t.aRow), words: t.words, groups: t.groups, panels: n}
		offsets(&w.mixed.tile)
		factor = 0
	}
	for r := i; r < i+n; r++ {
		t.aOffsets[r] *= factor
	}
}

// placePanel copies words (t.words, n), whose rows lie step apart, to the panel of B that begins with column j.
func (w *worker) placePanel(t *mixedTerm, j int, words []float32, step, n int) {
	k, s, panel := &w.k.int8.mixed, &w.mixed, t.b[j*t.words:]
	if k.offsets != nil {
		each := t.words / t.groups
		for group := range t.groups {
			w.copyRows(panel[group*each*k.cols:], k.cols, words[(t.words-t.groups+group)*step:], -t.groups*step, n, each)
		}
		return
	}

	w.copyRows(panel, k.cols, words, step, n, t.words)
	if k.arrange != nil {
		s.floats = grow(s.floats, t.words*k.cols)
		s.tile = mixedTile{b: start(panel), words: t.words, groups: t.groups, c: start(s.floats)}
		k.arrange(&s.tile)
	}
}

// mixedTile holds the arguments of mixedKernel.multiply, which overwrites C with the int32 sums, and may change the tile.
// Distances are in bytes. Assembly finds the fields by their order; each has 8 bytes.
type mixedTile struct {
	a      unsafe.Pointer // (rows, words)
	aRow   uintptr
	b      unsafe.Pointer // (panels, words, cols)
	words  int
	groups int
	panels int
	c      unsafe.Pointer // (rows, panels * cols)
	cRow   uintptr
	// Where the caller will write what it makes of C, for prefetching. It need not exist.
	ahead, aheadRow uintptr
	// A kernel that sums groups also prefetches the rows of A from aNext on.
	aNext uintptr
	used  int // such a kernel skips the words from here on, which are padding
}

const portableMixedCols = 16

func portableMixed() mixedKernel {
	return mixedKernel{rows: 1, cols: portableMixedCols, depth: 1, multiply: (*mixedTile).multiply}
}

func (t *mixedTile) multiply() {
	a := unsafe.Slice((*[4]int8)(t.a), t.words)
	b := unsafe.Slice((*[portableMixedCols][4]byte)(t.b), t.panels*t.words)
	for p := range t.panels {
		var sums [portableMixedCols]int32
		for k, x := range a {
			a0, a1, a2, a3 := int32(x[0]), int32(x[1]), int32(x[2]), int32(x[3])
			for j := range sums {
				w := &b[p*t.words+k][j]
				sums[j] += a0*biased(w[0]) + a1*biased(w[1]) + a2*biased(w[2]) + a3*biased(w[3])
			}
		}
		unsafe.Slice((*[portableMixedCols]int32)(t.c), t.panels)[p] = sums
	}
}
