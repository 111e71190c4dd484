package main

import (
	"fmt"
	"path/filepath"

	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"

	"github.com/lockstep-ml/lockstep/internal/gen/asmgen/neon"
)

// channelBlocks writes the convolution kernels for images stored in blocks of 16 interleaved channels. With AVX2, the
// kernels process a block as two halves of 8 channels.
func channelBlocks(dir string, s isa, fields map[string]layout) error {
	c := build.NewContext()
	c.ConstraintExpr("!purego")
	for _, m := range neon.Transforms() {
		(&tile{Context: c, isa: s, f: fields["transform"]}).winograd(m)
	}
	(&tile{Context: c, isa: s, f: fields["stencil"]}).depthwise()
	return write(c, filepath.Join(dir, "conv_block_"+s.name+"_amd64"), neon.TransformTable(s.name))
}

// indexed returns the address base + table[i] + disp, where table points to int32 byte offsets.
func (t *tile) indexed(base, table reg.GPVirtual, i, disp int) operand.Mem {
	at := t.GP64()
	t.MOVLQSX(operand.Mem{Base: table, Disp: 4 * i}, at)
	return operand.Mem{Base: base, Index: at, Scale: 1, Disp: disp}
}

// winograd writes the kernel for one Winograd transform. The kernel transforms the columns of each tile into scratch
// memory, and then transforms the rows of that intermediate result.
func (t *tile) winograd(m neon.Transform) {
	t.t = function(t.Context, "winograd"+m.Name+"_"+t.name, "transform")
	src, dst, from, to := t.load("src"), t.load("dst"), t.load("from"), t.load("to")
	matrix, temp, n := t.load("matrix"), t.load("temp"), t.load("n")
	outs, ins := len(m.Rows), len(m.Rows[0])
	between := func(row, col int) operand.Mem { return operand.Mem{Base: temp, Disp: (row*ins + col) * t.bytes()} }
	t.Label("tile")
	for disp := 0; disp < neon.BlockBytes; disp += t.bytes() {
		for col := range ins {
			t.chains(m, matrix,
				func(i int) operand.Mem { return t.indexed(src, from, i*ins+col, disp) },
				func(i int) operand.Mem { return between(i, col) })
		}
		for row := range outs {
			t.chains(m, matrix,
				func(i int) operand.Mem { return between(row, i) },
				func(i int) operand.Mem { return t.indexed(dst, to, row*outs+i, disp) })
		}
	}
	t.ADDQ(t.field("srcNext"), src)
	t.ADDQ(t.field("dstNext"), dst)
	t.DECQ(n)
	t.JNE(operand.LabelRef("tile"))
	t.VZEROUPPER()
	t.RET()
}

// chains multiplies the Winograd transform matrix by a column of vectors, skipping zero coefficients. The two callbacks
// return the addresses of the input and output elements.
func (t *tile) chains(m neon.Transform, matrix reg.GPVirtual, in, out func(i int) operand.Mem) {
	x := make([]reg.VecVirtual, len(m.Rows[0]))
	for i := range x {
		x[i] = t.vec(t.Context)
		t.VMOVUPS(in(i), x[i])
	}
	for i := range m.Rows {
		var sum reg.VecVirtual
		for _, term := range m.Terms(i) {
			v, next := x[term.Column], t.vec(t.Context)
			if !term.One {
				t.VBROADCASTSS(operand.Mem{Base: matrix, Disp: term.Offset}, next)
			}
			switch {
			case term.First && term.One:
				next = v
			case term.First:
				t.VMULPS(v, next, next)
			case term.One:
				t.VADDPS(v, sum, next)
			default:
				t.VFMADD213PS(sum, v, next)
			}
			sum = next
		}
		t.VMOVUPS(sum, out(i))
	}
}

// depthwise writes the kernel for depthwise convolutions. The input addresses occupy most general-purpose registers, so
// the loop counters are kept on the stack.
func (t *tile) depthwise() {
	t.t = function(t.Context, "depthwise_"+t.name, "stencil")
	ins, outs, groups, end := t.AllocLocal(8), t.AllocLocal(8), t.AllocLocal(8), t.AllocLocal(8)
	t.MOVQ(t.load("ins"), ins)
	t.MOVQ(t.load("outs"), outs)
	t.MOVQ(t.load("groups"), groups)
	last := t.load("k")
	t.SHLQ(operand.Imm(2), last)
	t.ADDQ(t.field("taps"), last)
	t.MOVQ(last, end)
	t.Label("group")
	t.prefetchRun("aheadX", "linesX")
	t.prefetchRun("aheadY", "linesY")
	for disp := 0; disp < neon.BlockBytes; disp += t.bytes() {
		acc, begun := make([]reg.VecVirtual, neon.StencilGroup), fmt.Sprint("begun", disp)
		for i := range acc {
			acc[i] = t.vec(t.Context)
			t.zero(t.Context, acc[i])
		}
		eachY := func(f func(v reg.VecVirtual, at operand.Mem)) {
			y, table := t.load("y"), t.GP64()
			t.MOVQ(outs, table)
			for i, v := range acc {
				f(v, t.indexed(y, table, i, disp))
			}
		}
		t.CMPQ(t.field("load"), operand.Imm(0))
		t.JEQ(operand.LabelRef(begun))
		eachY(func(v reg.VecVirtual, at operand.Mem) { t.VMOVUPS(at, v) })
		t.Label(begun)
		t.stencilSums(acc, ins, end, disp)
		eachY(func(v reg.VecVirtual, at operand.Mem) { t.VMOVUPS(v, at) })
	}
	t.ADDQ(operand.Imm(4*neon.StencilGroup), ins)
	t.ADDQ(operand.Imm(4*neon.StencilGroup), outs)
	t.DECQ(groups)
	t.JNE(operand.LabelRef("group"))
	t.VZEROUPPER()
	t.RET()
}

// prefetchRun prefetches consecutive cache lines into L2 and advances the address past them. The two strings name the
// kernel arguments that hold the address and the number of lines.
func (t *tile) prefetchRun(address, lines string) {
	at, n := t.load(address), t.load(lines)
	t.TESTQ(n, n)
	t.JEQ(operand.LabelRef(address + "Done"))
	t.Label(address)
	t.PREFETCHT1(operand.Mem{Base: at})
	t.ADDQ(operand.Imm(64), at)
	t.DECQ(n)
	t.JNE(operand.LabelRef(address))
	t.MOVQ(at, t.field(address))
	t.Label(address + "Done")
}

// stencilSums accumulates all filter taps for a group of output pixels, with one accumulator per pixel. The argument
// named end holds the address at which the table of tap offsets ends.
func (t *tile) stencilSums(acc []reg.VecVirtual, ins, end operand.Mem, disp int) {
	step, done := fmt.Sprint("step", disp), fmt.Sprint("done", disp)
	rows, table, x := make([]reg.GPVirtual, len(acc)), t.GP64(), t.load("x")
	t.MOVQ(ins, table)
	for i := range rows {
		rows[i] = t.GP64()
		t.MOVLQSX(operand.Mem{Base: table, Disp: 4 * i}, rows[i])
		t.ADDQ(x, rows[i])
	}
	w, taps, tap, factor := t.load("w"), t.load("taps"), t.GP64(), t.vec(t.Context)
	t.CMPQ(taps, end)
	t.JEQ(operand.LabelRef(done))
	t.Label(step)
	t.MOVLQSX(operand.Mem{Base: taps}, tap)
	t.VMOVUPS(operand.Mem{Base: w, Disp: disp}, factor)
	for i, row := range rows {
		t.VFMADD231PS(operand.Mem{Base: row, Index: tap, Scale: 1, Disp: disp}, factor, acc[i])
	}
	t.ADDQ(operand.Imm(neon.BlockBytes), w)
	t.ADDQ(operand.Imm(4), taps)
	t.CMPQ(taps, end)
	t.JNE(operand.LabelRef(step))
	t.Label(done)
}
