package main

import "github.com/mmcloughlin/avo/operand"

// laneLoop computes a separate matrix product for each lane (slice of the batch), quantizes it, and adds it to the
// integer matrix C. The lanes follow each other along the inner dimension, and the kernel argument laneSize lists their
// lengths.
func (t *tile) laneLoop() {
	sizes, end := t.load("laneSize"), t.load("lanes")
	t.LEAQ(operand.Mem{Base: sizes, Index: end, Scale: 8}, end)
	t.MOVQ(end, t.frameSlot("lanes"))
	top := t.load("laneMax")
	t.MOVQ(top, t.frameSlot("laneMax"))
	t.Label("lane")
	k := t.GP64()
	t.MOVQ(operand.Mem{Base: sizes}, k)
	t.MOVQ(k, t.frameSlot("k"))
	t.clear()
	t.sum()
	t.parts("lane", t.quantize)
	t.ADDQ(operand.Imm(8), sizes)
	t.ADDQ(operand.Imm(64), t.frameSlot("laneMax"))
	t.CMPQ(sizes, t.frameSlot("lanes"))
	t.JNE(operand.LabelRef("lane"))
}

// quantize adds round(acc*scale) to the integer matrix C, for each accumulator acc. It also updates the largest
// magnitudes seen in the current lane (slice of the batch). Magnitudes are compared as integers, so that NaN counts as
// larger than Inf.
func (t *tile) quantize(last *mask) {
	top, sign, tops := t.bv[0], t.av[0], t.GP64()
	t.MOVQ(t.frameSlot("laneMax"), tops)
	t.VBROADCASTSS(t.field("abs"), sign)
	t.VMOVUPS(operand.Mem{Base: tops}, top)
	for _, row := range t.acc {
		for v, acc := range row {
			if last != nil && v == t.vecs-1 {
				t.part(t.Context, *last, acc)
			}
			t.and(t.Context, sign, acc, t.av[1])
			t.VPMAXSD(t.av[1], top, top)
		}
	}
	t.VMOVUPS(top, operand.Mem{Base: tops})
	scale := t.av[0]
	t.VBROADCASTSS(t.field("scale"), scale)
	t.eachC(func(r, v int, at operand.Mem) {
		acc := t.acc[r][v]
		t.VMULPS(scale, acc, acc)
		t.VCVTPS2DQ(acc, acc)
		t.get(last, v, at, t.av[1])
		t.VPADDD(t.av[1], acc, acc)
		t.put(last, v, acc, at)
	})
}
