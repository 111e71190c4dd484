package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// formatOfB is how the kernels for few rows read a transposed B. They transpose words of 32
// bits, which hold one float32 or two bfloat16, so bfloat16 needs half of the shuffles.
type formatOfB struct {
	bf16 bool
	high operand.Mem // a word with its upper half set; no register is free for it
}

// kernel returns the name of the kernel for a number of rows.
func (f formatOfB) kernel(rows int, s isa) string {
	if f.bf16 {
		return fmt.Sprintf("transposedBF16x%d_%s", rows, s.name)
	}
	return fmt.Sprintf("transposed%d_%s", rows, s.name)
}

// steps returns the steps of k in a word.
func (f formatOfB) steps() int {
	if f.bf16 {
		return 2
	}
	return 1
}

// prepare sets the constant that widen needs.
func (f *formatOfB) prepare(t *tile) {
	if f.bf16 {
		f.high = t.AllocLocal(8)
		t.MOVL(operand.I32(-1<<16), f.high)
	}
}

// widen returns one step of k of a vector of words, as float32.
func (f formatOfB) widen(t *tile, words reg.VecVirtual, step int) reg.VecVirtual {
	if !f.bf16 {
		return words
	}
	v := t.vec(t.Context)
	switch {
	case step == 0:
		t.VPSLLD(operand.Imm(16), words, v)
	case t.wide():
		t.VPANDD_BCST(f.high, words, v)
	default:
		t.VBROADCASTSS(f.high, v)
		t.VANDPS(v, words, v)
	}
	return v
}

// prefetchLines loads cache lines into L2 from the address in next, unless it is nil, and
// advances it. The hardware prefetcher follows 32 short rows at less than half of the
// bandwidth that one linear stream gets. It overwrites p. id makes its label unique.
func (t *tile) prefetchLines(id int, next operand.Mem, lines int, p reg.GPVirtual) {
	skip := fmt.Sprintf("prefetched%d", id)
	t.MOVQ(next, p)
	t.TESTQ(p, p)
	t.JEQ(operand.LabelRef(skip))
	for i := range lines {
		t.PREFETCHT1(operand.Mem{Base: p, Disp: 64 * i})
	}
	t.ADDQ(operand.I32(64*lines), p)
	t.MOVQ(p, next)
	t.Label(skip)
}
