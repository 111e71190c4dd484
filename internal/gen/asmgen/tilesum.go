package main

import "github.com/mmcloughlin/avo/operand"

// unrolledSteps is the unroll factor of the loop over a matrix product's inner dimension.
const unrolledSteps = 4

// sum writes the loop over the inner dimension k. The kernel uses the unrolled loop only if the rows of A are
// contiguous in memory.
func (t *tile) sum() {
	t.a, t.bRow, t.bRow3 = t.rowsOfA(t.a), t.load("bRow"), t.GP64()
	t.LEAQ(operand.Mem{Base: t.bRow, Index: t.bRow, Scale: 2}, t.bRow3)
	t.prefetch, t.left = t.GP64(), t.GP64()
	t.CMPQ(t.field("aCol"), operand.Imm(4))
	t.JNE(operand.LabelRef("rest"))
	t.Label("ask")
	t.choosePrefetch()
	t.Label("steps")
	for at := 0; at < 2*t.bytes(); at += 64 {
		t.PREFETCHT0(operand.Mem{Base: t.prefetch, Disp: at})
	}
	// Also prefetch the end of the row, because an unaligned row extends into one more cache line. Rows of parameters
	// and gradients are seldom aligned, since those tensors are packed next to each other in one buffer.
	t.PREFETCHT0(operand.Mem{Base: t.prefetch, Disp: 2*t.bytes() - 4})
	for i := range unrolledSteps {
		t.step(i, unrolledSteps)
	}
	t.ADDQ(t.frameSlot("prefetchStep"), t.prefetch)
	t.DECQ(t.left)
	t.JNE(operand.LabelRef("steps"))
	t.JMP(operand.LabelRef("ask"))
	t.Label("rest")
	t.MOVQ(t.frameSlot("k"), t.left)
	t.TESTQ(t.left, t.left)
	t.JEQ(operand.LabelRef("summed"))
	t.Label("one")
	t.step(0, 1)
	t.DECQ(t.left)
	t.JNE(operand.LabelRef("one"))
	t.Label("summed")
}

// choosePrefetch chooses what the next iterations of the unrolled loop prefetch, and how many iterations that takes.
// The kernel first prefetches the next tile of C, and then the rows given in the argument aheadAddr. After that, it
// prefetches only its own argument struct, which has no effect.
func (t *tile) choosePrefetch() {
	written, step := t.prefetch, t.GP64()
	t.MOVQ(t.frameSlot("k"), written)
	t.SHRQ(operand.Imm(2), written) // Divide by unrolledSteps to get the number of unrolled iterations.
	t.JEQ(operand.LabelRef("rest"))
	for _, name := range []string{"c", "ahead"} {
		t.MOVQ(t.frameSlot(name+"Left"), t.left)
		t.TESTQ(t.left, t.left)
		t.JEQ(operand.LabelRef("no_" + name))
		t.CMPQ(t.left, written)
		t.CMOVQGT(written, t.left)
		t.SUBQ(t.left, t.frameSlot(name+"Left"))
		t.MOVQ(t.frameSlot(name+"Addr"), t.prefetch)
		t.MOVQ(t.field(map[string]string{"c": "cRow", "ahead": "aheadStep"}[name]), step)
		t.MOVQ(step, t.frameSlot("prefetchStep"))
		t.IMULQ(t.left, step)
		t.ADDQ(step, t.frameSlot(name+"Addr"))
		t.JMP(operand.LabelRef("asked"))
		t.Label("no_" + name)
	}
	t.MOVQ(written, t.left)
	t.MOVQ(t.t, t.prefetch)
	t.MOVQ(operand.I32(0), t.frameSlot("prefetchStep"))
	t.Label("asked")
	t.MOVQ(t.left, step)
	t.SHLQ(operand.Imm(2), step)
	t.SUBQ(step, t.frameSlot("k"))
}

// step emits step i of a loop body that is unrolled n times along the inner dimension.
func (t *tile) step(i, n int) {
	for v := range t.bv {
		t.VMOVUPS(t.rowOfB(i, v), t.bv[v])
	}
	for r := range t.rows {
		av := t.av[r%2]
		t.VBROADCASTSS(t.rowOfA(r).Offset(4*i), av)
		for v := range t.bv {
			t.VFMADD231PS(t.bv[v], av, t.acc[r][v])
		}
	}
	if i == n-1 {
		t.nextK(n)
	}
}

// nextK advances the pointers into A and B by n steps along the inner dimension. n may exceed 1 only if the rows of A
// are contiguous.
func (t *tile) nextK(n int) {
	if n == 1 {
		t.ADDQ(t.field("aCol"), t.a)
	} else {
		t.ADDQ(operand.Imm(uint64(4*n)), t.a)
	}
	t.LEAQ(operand.Mem{Base: t.b, Index: t.bRow, Scale: uint8(n)}, t.b)
}

// rowOfB returns the address of vector v in row i of B, counted from the current row.
func (t *tile) rowOfB(i, v int) operand.Mem {
	m := operand.Mem{Base: t.b, Disp: v * t.bytes()}
	switch i {
	case 1, 2:
		m.Index, m.Scale = t.bRow, uint8(i)
	case 3:
		m.Index, m.Scale = t.bRow3, 1
	}
	return m
}

// planPrefetchOfC sets up the row-by-row prefetching of the next tile of the output C.
func (t *tile) planPrefetchOfC() {
	c := t.GP64()
	t.MOVQ(t.frameSlot("c"), c)
	t.ADDQ(t.field("cNext"), c)
	t.MOVQ(c, t.frameSlot("cAddr"))
	t.MOVQ(operand.I32(t.rows), t.frameSlot("cLeft"))
}
