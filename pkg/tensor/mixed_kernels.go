package tensor

import "unsafe"

// mixedKernel is one implementation of the inner loop of mixed-precision products. It only multiplies and sums
// integers.
//
// A 32-bit word holds four int8 values along k. The bytes of A are signed, and those of B have int8Bias added. In A,
// the magnitudes of bytes 0 and 1 add up to at most 128, and so do those of bytes 2 and 3. The sum of such a pair of
// products therefore fits in an int16, which the VPMADDUBSW instruction needs on CPUs without VNNI.
//
// A group consists of the same pair of bytes in every n-th word, where n is mixedTerm.groups. It has at most 16 values.
// Without the bias, the sum of a group's products also fits in an int16; see mixedNormOfA.
type mixedKernel struct {
	// rows is the number of rows of A per kernel call, at most tileRows. cols is the width of a panel of B, a multiple
	// of 8 up to 32. The number of words along k must be a multiple of depth.
	rows, cols, depth int
	multiply          func(*mixedTile)
	// scaled and quantized are optional variants of multiply that finish the sums while these are in registers. They
	// give the same bits as multiply followed by opRowsScaleSums or opRowsQuantizeSums, but can write only whole tiles.
	scaled, quantized func(*mixedTile)
	// arrange is optional. It reorders the words of one panel of B into the layout that multiply reads, and may use
	// mixedTile.c for a temporary copy.
	arrange func(*mixedTile)
	// offsets is set if the multiply kernel sums whole groups of products in int16 (see mixedKernel). The number of
	// words along k must then be a multiple of the number of groups. A panel of B is stored group by group, each from
	// its last word to its first.
	//
	// offsets appends one correction word per group to each row of A, and takes the number of rows from
	// mixedTile.panels. These words cancel int8Bias, the constant that is added to B, so the sums need no further
	// correction.
	offsets func(*mixedTile)
}

// These bounds let kernels sum a group of up to 16 int8 products in an int16. Quantization scales each row of A and
// each column of B so that no group's Euclidean norm exceeds its bound. Rounding adds at most 2 to a norm, so by the
// Cauchy-Schwarz inequality the sum of a group is at most 152 * 215 < 2^15. On normally distributed data, both bounds
// are about as tight as those on single elements and pairs.
const (
	mixedNormOfA = 150
	mixedNormOfB = 213
	groupWords   = 8
)

// boundNorm returns the real magnitude that quantization maps to the integer 127. That is normally the first argument,
// the largest magnitude in the data. It is raised if necessary, so that the Euclidean norm of a group of quantized
// values does not exceed the last argument.
//
// The second argument is the group's sum of squares before quantization. The bound holds even if that sum has
// overflowed or underflowed.
func boundNorm(top, squares, norm float32) float32 {
	return max(top, min(sqrt32(squares+0x1p-126)*(127/norm), 3*top))
}

// setUnits computes the int8 quantization scales for several rows of the left matrix A or columns of the right matrix
// B. It fills two slices with one element per row or column: "units" gets the quantization step multiplied by the gain,
// and "inverses" gets the inverse of the step.
//
// The input "tops" holds the largest magnitude of each row or column, and "squares" holds its largest sum of squares in
// any group. The scale is NaN if the input is not finite. The value "poison" is added to the magnitudes. It is either 0
// or NaN, so that the caller can force all scales to NaN.
func (w *worker) setUnits(units, inverses, tops, squares []float32, gain, poison float32, ofB bool) {
	v := w.resetVec(len(units))
	v.p, v.q, v.x, v.y = start(units), start(inverses), start(tops), start(squares)
	v.s0, v.s1, v.s2 = bits(127/[2]float32{mixedNormOfA, mixedNormOfB}[flag(ofB)]), bits(gain), bits(poison)
	w.k.opUnits(v)
}

// finishRows computes the corrections that cancel int8Bias for n rows of A, starting at row i. Call it after the rows
// are quantized and their byte sums are stored in t.aOffsets.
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

// placePanel copies quantized words of shape (t.words, n), whose rows are step apart, into the panel of B that starts
// at column j. It reorders them as the kernel requires.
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

// mixedTile holds the arguments of mixedKernel.multiply. The kernel overwrites C with int32 sums, and may modify this
// struct. All distances are in bytes. The assembly accesses the fields by position, so each must be 8 bytes long.
type mixedTile struct {
	// a points to the quantized left matrix, with the shape (rows, words). Each word holds four int8 values.
	a    unsafe.Pointer
	aRow uintptr
	// b points to the quantized right matrix, stored as panels of columns with the shape (panels, words, columns per
	// panel).
	b      unsafe.Pointer
	words  int
	groups int
	panels int
	// c points to the int32 sums. It has one row per row of a, and one column per column of all panels of b.
	c    unsafe.Pointer
	cRow uintptr
	// ahead and aheadRow locate the rows to which the caller will write its final results, so that the kernel can
	// prefetch them. The addresses need not be valid. There are aheadRows rows of aheadLines cache lines each, but a
	// kernel may prefetch a whole tile instead.
	ahead, aheadRow       uintptr
	aheadRows, aheadLines int
	// aNext points to the next rows of A, which the kernels for AVX2 and AVX-512 prefetch.
	aNext uintptr
	used  int // used is the number of words without padding. Kernels that sum groups in int16 skip the rest.

	// Only mixedKernel.scaled and mixedKernel.quantized read the remaining fields. For them, c points to the result.
	aOffsets, aScales, bScales unsafe.Pointer
	z                          unsafe.Pointer // z points to the matrix that the kernel "scaled" adds to the product.
	zRow                       uintptr
	scale                      uint64         // scale is Grad.Scale, as float32 bits.
	tops                       unsafe.Pointer // tops points to the laneWidth partial maxima of the gradient's magnitudes.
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
