package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// formatOfB describes the element type of a transposed right matrix B, for the product kernels with few rows. These
// kernels transpose 32-bit words, which hold one float32 or two bfloat16 values. bfloat16 therefore needs only half as
// many shuffles.
type formatOfB struct {
	bf16 bool
	// high is a stack slot with the mask 0xffff0000, which selects the upper bfloat16 of a word. No register is free
	// for that mask.
	high operand.Mem
}

// kernel returns the name of the kernel for a number of rows.
func (f formatOfB) kernel(rows int, s isa) string {
	if f.bf16 {
		return fmt.Sprintf("transposedBF16x%d_%s", rows, s.name)
	}
	return fmt.Sprintf("transposed%d_%s", rows, s.name)
}

// steps returns the number of values of B in a 32-bit word.
func (f formatOfB) steps() int {
	if f.bf16 {
		return 2
	}
	return 1
}

// prepare stores a bit mask on the stack, which [formatOfB.widen] needs to convert bfloat16 to float32.
func (f *formatOfB) prepare(t *tile) {
	if f.bf16 {
		f.high = t.AllocLocal(8)
		t.MOVL(operand.I32(-1<<16), f.high)
	}
}

// widen converts a vector of 32-bit words of B to float32. For bfloat16, the last argument selects the low (0) or the
// high (1) half of each word.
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

// prefetchLines prefetches cache lines into L2. It starts at the address that the given memory operand holds, and
// advances that address. It does nothing if the address is nil. p is a scratch register, and id makes the label unique.
//
// The kernels read 32 short rows at once. For that pattern, the hardware prefetcher reaches less than half the
// bandwidth of one linear stream.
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
