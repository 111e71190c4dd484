package main

import (
	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// rowGroups is the number of 8-column vectors that the single-row kernel accumulates at once. That many independent
// sums hide the latency of a multiply-add.
const rowGroups = 4

// row writes the AVX2 kernel that multiplies a single row of A by a B that is stored transposed. It transposes 8×8
// blocks of B in registers and uses them right away. AVX2 has too few registers for the multi-row versions, which
// transposedKernels writes for AVX-512.
func row(c *build.Context, s isa, f layout, format formatOfB) {
	t := &tile{Context: c, isa: s, f: f}
	t.t = function(c, format.kernel(1, s), "tile")
	format.prepare(t)
	ahead := t.AllocLocal(8)
	t.MOVQ(t.load("aheadAddr"), ahead)
	base := []reg.GPVirtual{t.load("b")}
	odd := t.oddMultiples(t.load("bRow"), 8)
	for g := 1; g < rowGroups; g++ {
		p := t.GP64()
		t.LEAQ(operand.Mem{Base: base[g-1], Index: odd[1], Scale: 8}, p)
		base = append(base, p)
	}
	turn := &turn{packer: packer{Context: c, isa: s}, row: func(r, disp int) operand.Mem {
		m := multiple(base[r/8], odd, r%8)
		m.Disp = disp
		return m
	}}
	out, acc := t.load("c"), make([]reg.VecVirtual, rowGroups)
	for g := range acc {
		acc[g] = t.vec(c)
		t.zero(c, acc[g])
	}
	t.CMPQ(t.field("load"), operand.Imm(0))
	t.JEQ(operand.LabelRef("begun"))
	for g := range acc {
		t.VMOVUPS(operand.Mem{Base: out, Disp: g * t.bytes()}, acc[g])
	}
	t.Label("begun")
	t.a, t.k = t.load("a"), t.load("k")
	steps := format.steps()
	blocks := func(n int) { // blocks accumulates n 8×8 blocks for each group of 8 columns.
		for g := range acc {
			t.prefetchLines(rowGroups*n+g, ahead, 4*n, t.GP64())
			for half := range 2 * n {
				for i, words := range turn.quarter(8*g, half, nil) {
					for step := range steps {
						v := t.vec(c)
						t.VBROADCASTSS(operand.Mem{Base: t.a, Disp: 4 * (steps*(4*half+i) + step)}, v)
						t.VFMADD231PS(format.widen(t, words, step), v, acc[g])
					}
				}
			}
		}
		t.ADDQ(operand.U32(uint32(32*n*steps)), t.a)
		for _, p := range base {
			t.ADDQ(operand.Imm(uint64(32*n)), p)
		}
		t.SUBQ(operand.Imm(uint64(8*n*steps)), t.k)
	}
	t.byLines(steps, blocks)
	for g := range acc {
		t.VMOVUPS(acc[g], operand.Mem{Base: out, Disp: g * t.bytes()})
	}
	t.VZEROUPPER()
	t.RET()
}

// byLines writes the loop over the inner dimension. It processes two blocks of eight 32-bit words per iteration, and a
// single block at the end if one remains. The first argument is the number of values in each word of B.
//
// Two blocks consume a whole cache line of each row at once. This matters because 32 rows that lie half a page apart do
// not all fit in L1.
func (t *tile) byLines(steps int, blocks func(n int)) {
	t.Label("lines")
	t.CMPQ(t.k, operand.Imm(uint64(16*steps)))
	t.JLT(operand.LabelRef("rest"))
	blocks(2)
	t.JMP(operand.LabelRef("lines"))
	t.Label("rest")
	t.TESTQ(t.k, t.k)
	t.JEQ(operand.LabelRef("done"))
	blocks(1)
	t.Label("done")
}
