package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// wides writes the matrix product kernels that read the right matrix B in place, without packing it. The rows of B are
// then far apart, and the hardware prefetcher does not predict them. These kernels therefore use wide tiles with few
// rows, and prefetch B explicitly.
func wides(c *build.Context, s isa, f layout) {
	for rows := 1; rows <= len(s.wideVecs()); rows++ {
		for _, vecs := range s.wideVecs()[rows-1] {
			w := &wide{tile{Context: c, isa: s, f: f, rows: rows, vecs: vecs, whole: true}}
			w.write()
		}
	}
}

// wideVecs returns the available tile widths, in vectors, for tiles of 1, 2, 3, … rows. The widest tile has about as
// many accumulators as there are registers. It has at least eight, which hides the latency of a multiply-add.
func (s isa) wideVecs() [][]int {
	if s.wide() {
		return [][]int{{8, 4}, {8, 4}, {8, 4}, {4}, {4}, {4}, {3}, {3}}
	}
	return [][]int{{8, 4}, {4}, {4}, {3}, {2}, {2}}
}

// wideTable returns the Go source of the table of kernels that wides writes.
func wideTable(s isa) string {
	text := fmt.Sprintf("\n// wides_%s lists the kernels by rows.\nfunc wides_%[1]s() [][]wideTile {\n\treturn [][]wideTile{\n", s.name)
	for r, all := range s.wideVecs() {
		text += "\t\t{"
		for _, vecs := range all {
			text += fmt.Sprintf("{%[2]d, wide%[1]dx%[2]d_%[3]s}, ", r+1, vecs, s.name)
		}
		text += "},\n"
	}
	return text + "\t}\n}\n"
}

// wide writes one matrix product kernel that reads B in place, without packing it.
type wide struct{ tile }

// prefetchRows is the distance at which the kernels prefetch B, in rows. Kernels for a single row of A do not prefetch,
// because they are limited by loads and each prefetch displaces a load.
const prefetchRows = 8

func (w *wide) write() {
	w.t = function(w.Context, fmt.Sprintf("wide%dx%d_%s", w.rows, w.vecs, w.name), "tile")
	for range w.rows {
		w.acc = append(w.acc, w.vectors(w.vecs))
	}
	w.av, w.bv = w.vectors(2), w.vectors(w.vecs)
	if w.low() {
		w.av, w.bv = w.vectors(w.rows), w.vectors(1)
	}
	w.local = w.AllocLocal(8 * len(frameArgs))
	for _, name := range []string{"a", "b", "c", "rowBias", "colBias", "panels"} {
		w.MOVQ(w.load(name), w.frameSlot(name))
	}
	w.Label("panel")
	w.a, w.b = w.GP64(), w.GP64()
	w.MOVQ(w.frameSlot("a"), w.a)
	w.MOVQ(w.frameSlot("b"), w.b)
	w.begin()
	w.sum()
	w.finish()
	w.next()
	w.VZEROUPPER()
	w.RET()
}

func (w *wide) vectors(n int) (all []reg.VecVirtual) {
	for range n {
		all = append(all, w.vec(w.Context))
	}
	return all
}

// low reports whether the tile has so few rows that the kernel keeps their elements of A in registers, and loads the
// vectors of B one at a time. Taller tiles keep the vectors of B in registers instead.
func (w *wide) low() bool { return w.rows <= 3 }

// sum writes the loop over the inner dimension k. The kernel uses the unrolled loop only if the rows of A are
// contiguous in memory.
func (w *wide) sum() {
	w.a, w.bRow, w.bRow3 = w.rowsOfA(w.a), w.load("bRow"), w.GP64()
	w.LEAQ(operand.Mem{Base: w.bRow, Index: w.bRow, Scale: 2}, w.bRow3)
	w.prefetch = w.GP64()
	w.LEAQ(operand.Mem{Base: w.b, Index: w.bRow, Scale: prefetchRows}, w.prefetch)
	w.k = w.load("k")
	w.SUBQ(operand.Imm(unrolledSteps), w.k)
	w.JLT(operand.LabelRef("rest"))
	w.CMPQ(w.field("aCol"), operand.Imm(4))
	w.JNE(operand.LabelRef("rest"))
	w.Label("steps")
	for i := range unrolledSteps {
		w.step(i, unrolledSteps)
	}
	w.SUBQ(operand.Imm(unrolledSteps), w.k)
	w.JGE(operand.LabelRef("steps"))
	w.Label("rest")
	w.ADDQ(operand.Imm(unrolledSteps), w.k)
	w.JEQ(operand.LabelRef("summed"))
	w.Label("one")
	w.step(0, 1)
	w.DECQ(w.k)
	w.JNE(operand.LabelRef("one"))
	w.Label("summed")
}

// step emits step i of a loop body that is unrolled n times along the inner dimension.
func (w *wide) step(i, n int) {
	b := func(base reg.GPVirtual, v int) operand.Mem {
		m := w.rowOfB(i, v)
		m.Base = base
		return m
	}
	for at := 0; at < w.vecs*w.bytes() && w.rows > 1; at += 64 {
		w.PREFETCHT0(b(w.prefetch, 0).Offset(at))
	}
	if w.low() {
		for r, av := range w.av {
			w.VBROADCASTSS(w.rowOfA(r).Offset(4*i), av)
		}
		for v := range w.vecs {
			w.VMOVUPS(b(w.b, v), w.bv[0])
			for r, av := range w.av {
				w.VFMADD231PS(w.bv[0], av, w.acc[r][v])
			}
		}
	} else {
		for v, bv := range w.bv {
			w.VMOVUPS(b(w.b, v), bv)
		}
		for r := range w.rows {
			av := w.av[r%2]
			w.VBROADCASTSS(w.rowOfA(r).Offset(4*i), av)
			for v, bv := range w.bv {
				w.VFMADD231PS(bv, av, w.acc[r][v])
			}
		}
	}
	if i == n-1 {
		w.nextK(n)
		w.LEAQ(operand.Mem{Base: w.prefetch, Index: w.bRow, Scale: uint8(n)}, w.prefetch)
	}
}
