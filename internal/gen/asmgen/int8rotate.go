package main

import (
	"fmt"
	"math"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

func (g *int8Writer) swap(v reg.VecVirtual, d int) reg.VecVirtual { return g.isa.swap(g.Context, v, d) }

// hadamard applies the Hadamard transform to a block of 64 floats in the registers v. For butterflies within a vector,
// one multiply-add with a vector of ±1 computes both the sums and the differences.
func (g *int8Writer) hadamard(v []reg.VecVirtual) {
	for d := 1; d < g.isa.lanes; d *= 2 {
		signs := g.table(fmt.Sprint("signs", d), func(i int) uint32 { return math.Float32bits(float32(1 - 2*(i/d%2))) })
		for _, x := range v {
			g.VFMADD132PS(signs, g.swap(x, d), x)
		}
	}
	for d := 1; d < len(v); d *= 2 {
		for i := range v {
			if i&d == 0 {
				sum := g.isa.vec(g.Context)
				g.VADDPS(v[i+d], v[i], sum)
				g.VSUBPS(v[i+d], v[i], v[i+d])
				v[i] = sum
			}
		}
	}
}

// block loads 64 float32 values into new registers.
func (g *int8Writer) block(from reg.GPVirtual) (v []reg.VecVirtual) {
	for at := 0; at < 256; at += g.isa.bytes() {
		v = append(v, g.load(operand.Mem{Base: from, Disp: at}))
	}
	return v
}

// combine applies the instruction op elementwise to the block in the registers v and a block in memory. The result
// replaces v.
func (g *int8Writer) combine(op func(...operand.Op), v []reg.VecVirtual, with reg.GPVirtual) {
	for i, x := range v {
		op(operand.Mem{Base: with, Disp: i * g.isa.bytes()}, x, x)
	}
}

// reduce folds all elements of v with the instruction op. The result is in the first element of the returned register.
func (g *int8Writer) reduce(op func(...operand.Op), v reg.VecVirtual) reg.Register {
	for d := g.isa.lanes / 2; d > 0; d /= 2 {
		op(g.swap(v, d), v, v)
	}
	return v.AsX()
}

func (g *int8Writer) rotate(f layout) {
	arg := g.begin("int8Rotate_"+g.isa.name, "int8Rows", f)
	dst, src, factors, n := g.field(arg("dst")), g.field(arg("src")), g.field(arg("factors")), g.field(arg("n"))
	load, bias, step := g.field(arg("load")), g.field(arg("bias")), g.field(arg("dstStep"))
	ahead, before := g.field(arg("ahead")), g.field(arg("before"))
	g.Label("block")
	for at := 0; at < 256; at += 64 { // The output rows are too far apart for the hardware prefetcher.
		g.PREFETCHT0(operand.Mem{Base: dst, Index: step, Scale: 4, Disp: at})
	}
	v := g.block(src)
	for at := 0; at < 256; at += 64 {
		g.PREFETCHT1(operand.Mem{Base: dst, Index: ahead, Scale: 1, Disp: at})
	}
	g.TESTQ(before, before)
	g.JEQ(operand.LabelRef("rotate"))
	g.combine(g.VMULPS, v, before)
	g.ADDQ(operand.U32(256), before)
	g.Label("rotate")
	g.hadamard(v)
	g.combine(g.VMULPS, v, factors)
	for i, term := range [][2]reg.GPVirtual{{load, dst}, {bias, bias}} {
		skip := fmt.Sprint("skip", i)
		g.TESTQ(term[0], term[0])
		g.JEQ(operand.LabelRef(skip))
		g.combine(g.VADDPS, v, term[1])
		g.Label(skip)
	}
	for i, x := range v {
		g.VMOVUPS(x, operand.Mem{Base: dst, Disp: i * g.isa.bytes()})
	}
	g.ADDQ(arg("srcStep"), src)
	g.ADDQ(step, dst)
	g.repeat("block", n)
	g.end()
}

// quantize writes the kernel that rotates blocks of 64 inputs and quantizes them to int8. Computing a block's scale
// takes a long chain of dependent instructions. To hide that latency, the loop is software-pipelined: it rounds each
// block only after it has rotated the next one.
func (g *int8Writer) quantize(f layout, form int8Form) {
	arg := g.begin("int8Quantize"+g.suffix(form), "int8Rows", f)
	dst, src, factors, n := g.field(arg("dst")), g.field(arg("src")), g.field(arg("factors")), g.field(arg("n"))

	const slotSize = 256 + 64 // Each pipeline slot holds a rotated block and its inverse scale.
	slot, other, pending := g.GP64(), g.GP64(), g.count(0)
	g.LEAQ(g.AllocLocal(2*slotSize+64).Offset(63), slot)
	g.ANDQ(operand.I8(-64), slot)
	g.LEAQ(operand.Mem{Base: slot, Disp: slotSize}, other)

	g.Label("block")
	for at := 0; at < 256; at += 64 {
		g.PREFETCHT0(operand.Mem{Base: src, Disp: prefetchDistance + at})
	}
	for at := 0; at < form.values()+16; at += 64 { // Prefetch the destination for the next row's quantized block.
		g.PREFETCHT0(operand.Mem{Base: dst, Disp: 2*(form.values()+16) - at})
	}
	v := g.block(src)
	g.combine(g.VMULPS, v, factors)
	g.hadamard(v)
	for i, x := range v {
		g.VMOVUPS(x, operand.Mem{Base: slot, Disp: i * g.isa.bytes()})
	}
	inverse := g.scale(v, arg("least"), operand.Mem{Base: dst, Disp: form.values()}, form)
	g.VMOVUPS(inverse, operand.Mem{Base: slot, Disp: 256})
	g.TESTQ(pending, pending)
	g.JEQ(operand.LabelRef("next"))

	g.Label("round")
	g.roundBlock(other, pending, form)

	g.Label("next")
	g.XCHGQ(slot, other)
	g.MOVQ(dst, pending)
	g.ADDQ(arg("srcStep"), src)
	g.ADDQ(arg("dstStep"), dst)
	g.ADDQ(arg("factorStep"), factors)
	g.DECQ(n)
	g.JGT(operand.LabelRef("block"))
	g.JEQ(operand.LabelRef("round"))
	g.end()
}

// roundBlock rounds a block of 64 Hadamard-rotated inputs to integers. The block waits in the given buffer (slot) of
// the software pipeline. roundBlock stores the integers and their bias corrections at dst.
func (g *int8Writer) roundBlock(slot, dst reg.GPVirtual, form int8Form) {
	v, inverse := g.block(slot), g.load(operand.Mem{Base: slot, Disp: 256})
	for _, x := range v {
		g.VMULPS(inverse, x, x)
		g.VCVTPS2DQ(x, x)
	}
	g.offset(v, operand.Mem{Base: dst, Disp: form.values() + 4})
	for i := 0; i < len(v); i += 4 {
		g.storeValues(v[i:i+4], operand.Mem{Base: dst, Disp: i * g.isa.lanes}, form)
	}
	if form == formPaired {
		g.groupOffsets(v, operand.Mem{Base: dst, Disp: form.values() + 8})
	}
}

// scale stores the quantization scale of the block v, and returns a vector of 127/scale. It compares magnitudes as
// integers, so that a NaN counts as the largest.
func (g *int8Writer) scale(v []reg.VecVirtual, least, to operand.Mem, form int8Form) reg.VecVirtual {
	tops, inverse, t := g.isa.vec(g.Context), g.isa.vec(g.Context), g.XMM()
	g.VBROADCASTSS(least, tops)
	for _, x := range v {
		magnitude := g.isa.vec(g.Context)
		g.VANDPS(g.splat(1<<31-1), x, magnitude)
		if form == formPaired {
			g.VADDPS(g.swap(magnitude, 1), magnitude, magnitude)
		}
		g.VPMAXUD(magnitude, tops, tops)
	}
	top := g.reduce(g.VPMAXUD, tops)
	if form == formPaired {
		g.boundNorm(v, top)
	}
	g.VSUBSS(top, top, t) // Compute top - top + top, which turns an infinite scale into NaN.
	g.VADDSS(top, t, t)
	g.VMOVSS(t, to)
	g.VMOVSS(g.splat(math.Float32bits(127)), t)
	g.VDIVSS(top, t, t)
	g.VBROADCASTSS(t, inverse)
	return inverse
}

// offset stores -128 times the sum of the integers in v. This correction cancels the bias of 128 in the stored weights.
func (g *int8Writer) offset(v []reg.VecVirtual, to operand.Mem) {
	sums, sum := g.isa.vec(g.Context), g.GP32()
	g.VPADDD(v[0], v[1], sums)
	for _, x := range v[2:] {
		g.VPADDD(x, sums, sums)
	}
	g.VMOVD(g.reduce(g.VPADDD, sums), sum)
	g.SHLL(operand.Imm(7), sum)
	g.NEGL(sum)
	g.MOVL(sum, to)
}

// storeValues packs four vectors of int32 into int8, or into int16 for formWide, and stores them. The values lie
// between -127 and 127, so packing never saturates.
func (g *int8Writer) storeValues(v []reg.VecVirtual, to operand.Mem, form int8Form) {
	quarters := g.isa.lanes / 4 // The pack instructions work within each 128 bits, so a permutation must restore the order.
	order := g.load(g.table("packed", func(i int) uint32 { return uint32(4*(i%quarters) + i/quarters) }))
	g.VPACKSSDW(v[1], v[0], v[0])
	g.VPACKSSDW(v[3], v[2], v[2])
	g.VPACKSSWB(v[2], v[0], v[0])
	g.VPERMD(v[0], order, v[0])
	if form == formWide {
		g.VPSRAW(operand.Imm(8), v[0], v[1])
		g.VMOVUPS(v[1], to.Offset(64))
		g.VPSLLW(operand.Imm(8), v[0], v[0])
		g.VPSRAW(operand.Imm(8), v[0], v[0])
	}
	g.VMOVUPS(v[0], to)
}
