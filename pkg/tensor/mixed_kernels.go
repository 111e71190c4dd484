package tensor

import "unsafe"

// mixedKernel is one implementation of the inner loop of mixed products. It only sums integers.
//
// A word holds four steps of k as bytes. Those of A are signed, and the magnitudes of bytes 0 and 1,
// and of bytes 2 and 3, add up to at most 128. Those of B have int8Bias added. So two products
// fit an int16, which VPMADDUBSW needs on CPUs without VNNI.
type mixedKernel struct {
	// A call multiplies this many rows by panels of cols columns, a multiple of 8 up to 32. The number
	// of words along k is a multiple of depth.
	rows, cols, depth int
	multiply          func(*mixedTile)
	arrange           func(*mixedTile) // unless nil, it reorders the words of one panel of B for multiply
}

// arrangePanel must follow the writing of the panel of B that begins with column j.
func (w *worker) arrangePanel(t *mixedTerm, j int) {
	if arrange := w.k.int8.mixed.arrange; arrange != nil {
		w.mixed.tile = mixedTile{b: pointer(t.b, j*t.words), words: t.words}
		arrange(&w.mixed.tile)
	}
}

// mixedTile holds the arguments of mixedKernel.multiply, which overwrites C with the int32 sums.
// Distances are in bytes. Assembly finds the fields by their order; each has 8 bytes.
type mixedTile struct {
	a      unsafe.Pointer // (rows, words)
	aRow   uintptr
	b      unsafe.Pointer // (panels, words, cols)
	words  int
	panels int
	c      unsafe.Pointer // (rows, panels * cols)
	cRow   uintptr
	// Where the caller will write what it makes of C, for prefetching. It need not exist.
	ahead, aheadRow uintptr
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
