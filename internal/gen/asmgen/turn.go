package main

import (
	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// turn writes the kernel that transposes groups of 16 evenly spaced rows, in 8×8 blocks. It uses 256-bit vectors, and
// serves both AVX2 and AVX-512.
type turn struct {
	packer
	row  func(r, disp int) operand.Mem
	rows []reg.GPVirtual // rows points to every third source row.
	step reg.GPVirtual
	dst  reg.GPVirtual
}

func turns(c *build.Context, s isa, f layout) {
	t := &turn{packer: packer{Context: c, isa: s, f: f}}
	t.row = t.third
	t.begin("packTurn")
	t.dst, t.step = t.load("dst"), t.load("srcStep")
	n, dstStep := t.GP64(), t.load("dstStep")
	ahead, aheadStep := t.load("ahead"), t.load("aheadStep")
	for range 6 {
		t.rows = append(t.rows, t.GP64())
	}
	local := t.AllocLocal(8 * 3)
	src, dst, groups := local, local.Offset(8), local.Offset(16)
	t.MOVQ(t.load("src"), src)
	t.MOVQ(t.dst, dst)
	t.MOVQ(t.load("first"), groups)

	t.Label("group")
	t.begins(src)
	t.MOVQ(t.field("n"), n)
	t.SUBQ(operand.Imm(8), n)
	t.JLT(operand.LabelRef("rest"))
	t.Label("block")
	for i := range 4 {
		t.PREFETCHT1(operand.Mem{Base: ahead, Disp: 64 * i})
	}
	t.ADDQ(aheadStep, ahead)
	t.half(0, dstStep, nil)
	t.half(1, dstStep, nil)
	t.move(operand.Imm(32))
	t.SUBQ(operand.Imm(8), n)
	t.JGE(operand.LabelRef("block"))
	t.Label("rest")
	t.ADDQ(operand.Imm(8), n)
	t.JEQ(operand.LabelRef("done"))
	t.CMPQ(n, operand.Imm(4))
	t.JLT(operand.LabelRef("few"))
	t.Label("four")
	t.half(0, dstStep, nil)
	t.SUBQ(operand.Imm(4), n)
	t.JEQ(operand.LabelRef("done"))
	t.move(operand.Imm(16))
	t.Label("few")
	t.CMPQ(t.field("n"), operand.Imm(4))
	t.JLT(operand.LabelRef("masked"))
	t.back(n, dstStep)
	t.JMP(operand.LabelRef("four"))
	t.Label("masked")
	m := t.loadMask("mask")
	t.half(0, dstStep, &m)
	t.Label("done")
	t.MOVQ(t.field("srcNext"), n)
	t.ADDQ(n, src)
	t.MOVQ(t.field("dstNext"), t.dst)
	t.ADDQ(dst, t.dst)
	t.MOVQ(t.dst, dst)
	t.DECQ(groups)
	t.JNE(operand.LabelRef("group"))
	t.VZEROUPPER()
	t.RET()
}

// begins sets the row pointers to the group of 16 rows whose address is stored in src.
func (t *turn) begins(src operand.Mem) {
	t.MOVQ(src, t.rows[0])
	for i, p := range t.rows[1:] {
		t.LEAQ(operand.Mem{Base: t.rows[i], Index: t.step, Scale: 2}, p)
		t.ADDQ(t.step, p)
	}
}

// move advances all row pointers by the given number of bytes.
func (t *turn) move(by operand.Op) {
	for _, p := range t.rows {
		t.ADDQ(by, p)
	}
}

// back handles a remainder of n < 4 elements per row. It moves the pointers back so that a full step of 4 elements ends
// at the end of the rows. Some elements are then transposed twice.
func (t *turn) back(n, dstStep reg.GPVirtual) {
	by := t.GP64()
	t.SUBQ(operand.Imm(4), n)
	t.MOVQ(dstStep, by)
	t.IMULQ(n, by)
	t.ADDQ(by, t.dst)
	t.SHLQ(operand.Imm(2), n)
	t.move(n)
	t.MOVQ(operand.I32(4), n)
}

// third returns the address at byte offset disp in source row r. Only every third row has its own pointer, and the
// other rows are addressed relative to it.
func (t *turn) third(r, disp int) operand.Mem {
	m := operand.Mem{Base: t.rows[r/3], Disp: disp}
	if r%3 > 0 {
		m.Index, m.Scale = t.step, uint8(r%3)
	}
	return m
}

// half transposes 4 columns of the 16 source rows, and stores them as 4 rows of the destination.
func (t *turn) half(half int, dstStep reg.GPVirtual, m *mask) {
	var out [2][]reg.VecVirtual
	for side := range out {
		out[side] = t.quarter(8*side, half, m)
	}
	for i := range 4 {
		for side := range out {
			t.VMOVUPS(out[side][i], operand.Mem{Base: t.dst, Disp: 32 * side})
		}
		t.ADDQ(dstStep, t.dst)
	}
}

// quarter transposes 4 columns of 8 source rows, and returns one vector per column. Rows i and i+4 are loaded into the
// two halves of one register, so that the remaining shuffles stay within 128 bits.
func (t *turn) quarter(first, half int, m *mask) []reg.VecVirtual {
	v := make([]reg.VecVirtual, 4)
	for i := range v {
		v[i] = t.YMM()
		if m == nil {
			t.VBROADCASTF128(t.row(first+i, 16*half), v[i])
			t.VINSERTF128(operand.Imm(1), t.row(first+i+4, 16*half), v[i], v[i])
			continue
		}
		a, b := t.YMM(), t.YMM()
		t.loadPart(t.Context, *m, t.row(first+i, 0), a)
		t.loadPart(t.Context, *m, t.row(first+i+4, 0), b)
		t.VPERM2F128(operand.Imm([]uint64{0x20, 0x31}[half]), b, a, v[i])
	}
	u := make([]reg.VecVirtual, 4)
	for i := range u {
		u[i] = t.YMM()
	}
	for i := range 2 {
		t.VPUNPCKLDQ(v[2*i+1], v[2*i], u[2*i])
		t.VPUNPCKHDQ(v[2*i+1], v[2*i], u[2*i+1])
	}
	out := make([]reg.VecVirtual, 4)
	for i := range out {
		out[i] = t.YMM()
	}
	for i := range 2 {
		t.VPUNPCKLQDQ(u[2+i], u[i], out[2*i])
		t.VPUNPCKHQDQ(u[2+i], u[i], out[2*i+1])
	}
	return out
}
