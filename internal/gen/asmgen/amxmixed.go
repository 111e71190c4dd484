package main

import (
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// amxMixed writes the AMX kernel for mixed-precision products C = A·B. Tile registers 0 to 3 accumulate 2×2 tiles of C
// over the whole inner dimension. Registers 4 and 5 hold A, and registers 6 and 7 hold B, so each load serves two
// multiplications. B is streamed from L2, so that A can stay in L1.
type amxMixed struct {
	amxWriter
	arg  func(string) operand.Mem
	a, c [2]operand.Mem // These address the upper and the lower 16 rows of the matrices A and C.
	b    operand.Mem
}

func (g amxWriter) mixedKernel(arg func(string) operand.Mem) {
	rows := func(base, step reg.Register) operand.Mem { return operand.Mem{Base: base, Index: step, Scale: 1} }
	t := amxMixed{amxWriter: g, arg: arg, b: rows(reg.RSI, reg.RDI),
		a: [2]operand.Mem{rows(reg.R8, reg.R10), rows(reg.R9, reg.R10)}, c: [2]operand.Mem{rows(reg.R11, reg.R13), rows(reg.R12, reg.R13)}}
	t.configure([8]byte{amxRows, amxRows, amxRows, amxRows, amxRows, amxRows, amxRows, amxRows})
	t.MOVQ(arg("b"), t.b.Base)
	t.MOVQ(operand.U32(128), t.b.Index)
	t.point(t.c, "c", "cRow")
	t.Label("panel")
	t.sumWords()
	for i := range 4 {
		t.tileStore(i, t.c[i/2].Offset(i%2*64))
	}
	for _, column := range []operand.Op{t.c[0].Base, t.c[1].Base, arg("ahead")} {
		t.ADDQ(operand.U32(128), column)
	}
	t.repeat("panel", arg("panels"))
	t.end()
}

// point sets up the addresses of the upper and lower 16 rows of a matrix. The two strings name the kernel arguments
// that hold the matrix's address and its row stride.
func (t amxMixed) point(halves [2]operand.Mem, first, step string) {
	t.MOVQ(t.arg(first), halves[0].Base)
	t.MOVQ(t.arg(step), halves[0].Index)
	t.IMUL3Q(operand.Imm(amxRows), halves[0].Index, halves[1].Base)
	t.ADDQ(halves[0].Base, halves[1].Base)
}

// sumWords computes one panel of the product, advancing along the inner dimension by 16 32-bit words at a time. Loads
// and multiplications alternate, because the CPU does not rename tile registers.
func (t amxMixed) sumWords() {
	t.point(t.a, "a", "aRow")
	for i := range 4 {
		t.tileZero(i)
	}
	words, ahead, rowsAhead := t.field(t.arg("words")), t.field(t.arg("ahead")), t.count(2*amxRows)
	t.Label("words")
	t.tileStream(6, t.b)
	t.tileLoad(4, t.a[0])
	t.tileDot(0, 4, 6)
	t.tileLoad(5, t.a[1])
	t.tileDot(2, 5, 6)
	t.tileStream(7, t.b.Offset(64))
	t.tileDot(1, 4, 7)
	t.tileDot(3, 5, 7)
	t.prefetch(ahead, rowsAhead)
	t.ADDQ(operand.Imm(64), t.a[0].Base)
	t.ADDQ(operand.Imm(64), t.a[1].Base)
	t.ADDQ(operand.U32(16*128), t.b.Base)
	t.SUBQ(operand.Imm(16), words)
	t.JGT(operand.LabelRef("words"))
}

// prefetch prefetches the next four rows of the caller's output, if any remain. Prefetching all rows at once would
// occupy the CPU's fill buffers, which are needed for loading B.
func (t amxMixed) prefetch(ahead, left reg.GPVirtual) {
	t.SUBQ(operand.Imm(4), left)
	t.JLT(operand.LabelRef("fetched"))
	for range 4 {
		t.PREFETCHT1(operand.Mem{Base: ahead})
		t.PREFETCHT1(operand.Mem{Base: ahead, Disp: 64})
		t.ADDQ(t.arg("aheadRow"), ahead)
	}
	t.Label("fetched")
}
