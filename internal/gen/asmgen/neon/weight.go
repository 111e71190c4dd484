package neon

import "fmt"

// weightShapes lists the families of kernels for the weight gradient of a convolution. Each entry gives the maximum
// number of rows in a tile, the number of adjacent filter taps per row (span), and the number of vectors of output
// channels.
var weightShapes = []struct{ rows, span, vecs int }{{6, 1, 1}, {6, 1, 2}, {4, 3, 1}}

// Weights writes the kernels for the weight gradient of a convolution.
func Weights(f map[string]Layout) *Asm {
	a := New("weight")
	var table []func()
	for _, s := range weightShapes {
		name := func(r int) string { return fmt.Sprintf("weight%dx%dx%d_neon", r, s.span, s.vecs) }
		for r := 1; r <= s.rows; r++ {
			a.weight(name(r), r, s.span, s.vecs, f["weigh"])
		}
		table = append(table, func() { a.list(s.rows, name) })
	}
	a.Go("\n// weights_neon lists the kernels: see kernels.weight.\nfunc weights_neon() [3][]func(*weigh) {\n\treturn [3][]func(*weigh){\n")
	for _, line := range table {
		line()
	}
	a.Go("\t}\n}\n")
	return a
}

// weight writes one kernel for the weight gradient of a convolution. The kernel keeps its sums in registers while it
// loops over the output pixels of some images:
//
//	acc[r][s][v] += dy[v] * image[at+offset[r]+s]
//
// Here r is a row of the tile, s is one of that row's adjacent filter taps, and dy[v] is a vector of the output
// gradient. One load fetches four image values. They serve four output pixels for a single tap, or two output pixels
// for three adjacent taps.
type weight struct {
	*Asm
	span, vecs int
	as         []Reg // as holds the current image address for each row of the tile.
	dy         Reg
	acc        [][]Vec // acc holds the sums of each tile row, ordered by filter tap and then by channel.
	av, dv     []Vec
}

func (a *Asm) weight(name string, rows, span, vecs int, f Layout) {
	a.Func(name, "weigh", f, 0)
	w := &weight{Asm: a, span: span, vecs: vecs}
	for range rows {
		w.acc = append(w.acc, a.Vs(2*span*vecs))
		w.as = append(w.as, a.R())
	}
	w.av, w.dv = a.Vs(rows), a.Vs(map[int]int{1: 2, 3: 4}[span])
	w.begin()
	images, lines, left := w.Load("images"), w.R(), w.R()
	ahead, aheadStep := w.Load("ahead"), w.Load("aheadStep")
	w.Label("image")
	w.I("MOVD %s, %v", w.Field("lines"), lines)
	w.Label("line")
	w.I("MOVD %s, %v", w.Field("line"), left)
	prefetch := func() {
		w.I("PRFM (%v), PLDL2KEEP", ahead)
		w.I("PRFM 64(%v), PLDL2KEEP", ahead)
		w.I("ADD %v, %v", aheadStep, ahead)
	}
	if span == 1 {
		w.line(left, prefetch)
	} else {
		w.lineOfThrees(left, prefetch)
	}
	w.skip("lineGap")
	w.I("SUBS $1, %v", lines)
	w.I("BNE line")
	w.skip("imageGap")
	w.I("SUBS $1, %v", images)
	w.I("BNE image")
	w.eachSum(func(sums Reg, at int, x, y Vec) { w.StorePair(x, y, sums, at) })
	w.I("RET")
}

// begin loads the image address for each row of the tile, and initializes the sums to zero or from memory.
func (w *weight) begin() {
	image, offsets := w.Load("image"), w.Load("offsets")
	for r, a := range w.as {
		w.I("MOVW %d(%v), %v", 4*w.span*r, offsets, a)
		w.I("ADD %v, %v", image, a)
	}
	w.FreeR(image, offsets)
	w.dy = w.Load("dy")
	for _, row := range w.acc {
		w.Zero(row...)
	}
	load := w.Load("load")
	w.I("CBZ %v, begun", load)
	w.FreeR(load)
	w.eachSum(func(sums Reg, at int, x, y Vec) { w.LoadPair(sums, at, x, y) })
	w.Label("begun")
}

// eachSum calls f for each pair of accumulator registers, together with its location in the output.
func (w *weight) eachSum(f func(sums Reg, at int, x, y Vec)) {
	sums, at := w.Load("sums"), 0
	for _, row := range w.acc {
		for i := 0; i < len(row); i += 2 {
			f(sums, at, row[i], row[i+1])
			at += 32
		}
	}
	w.FreeR(sums)
}

// skip advances the image address of every tile row by the value of the named kernel argument.
func (w *weight) skip(name string) {
	gap := w.Load(name)
	for _, a := range w.as {
		w.I("ADD %v, %v", gap, a)
	}
	w.FreeR(gap)
}

// line writes the loops over the pixels of one output row, for kernels whose tile rows have a single filter tap.
func (w *weight) line(left Reg, prefetch func()) {
	step := func(i int) {
		for v := 0; v < 2*w.vecs; v += 2 {
			w.LoadPair(w.dy, 32*w.vecs*i+16*v, w.dv[0], w.dv[1])
			for half, d := range w.dv {
				for r, x := range w.av {
					w.MulAdd(w.acc[r][v+half], d, x, i)
				}
			}
		}
	}
	w.I("SUBS $16, %v", left)
	w.I("BLT few")
	w.Label("steps")
	prefetch()
	for r, a := range w.as {
		w.I("FMOVQ.P 16(%v), %s", a, w.av[r].F())
	}
	for i := range 4 {
		step(i)
	}
	w.I("ADD $%d, %v", 4*32*w.vecs, w.dy)
	w.I("SUBS $16, %v", left)
	w.I("BGE steps")
	w.Label("few")
	w.I("ADDS $16, %v", left)
	w.I("BEQ done")
	w.Label("one")
	for r, a := range w.as {
		w.I("FMOVS.P 4(%v), %s", a, w.av[r].F())
	}
	step(0)
	w.I("ADD $%d, %v", 32*w.vecs, w.dy)
	w.I("SUBS $4, %v", left)
	w.I("BNE one")
	w.Label("done")
}

// lineOfThrees writes the loop over the pixels of one output row, for kernels whose tile rows have three adjacent
// filter taps. It processes two pixels at a time. If one pixel remains, its load starts at the previous pixel, so the
// output row must have at least two pixels.
func (w *weight) lineOfThrees(left Reg, prefetch func()) {
	multiply := func(dy []Vec, first int) {
		for half, d := range dy {
			for tap := range 3 {
				for r, x := range w.av {
					w.MulAdd(w.acc[r][2*tap+half], d, x, first+tap)
				}
			}
		}
	}
	w.I("SUBS $8, %v", left)
	w.Label("steps")
	prefetch()
	w.LoadPair(w.dy, 0, w.dv[0], w.dv[1])
	w.LoadPair(w.dy, 32, w.dv[2], w.dv[3])
	for r, a := range w.as {
		w.I("FMOVQ.P 8(%v), %s", a, w.av[r].F())
	}
	multiply(w.dv[:2], 0)
	multiply(w.dv[2:], 1)
	w.I("ADD $64, %v", w.dy)
	w.I("SUBS $8, %v", left)
	w.I("BGE steps")
	w.I("ADDS $8, %v", left)
	w.I("BEQ done")
	w.LoadPair(w.dy, 0, w.dv[0], w.dv[1])
	for r, a := range w.as {
		w.I("SUB $4, %v", a)
		w.I("FMOVQ.P 8(%v), %s", a, w.av[r].F())
	}
	multiply(w.dv[:2], 1)
	w.I("ADD $32, %v", w.dy)
	w.Label("done")
}
