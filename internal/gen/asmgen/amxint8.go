package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// amxRecord is the size in bytes of one quantized block of the input matrix A: 64 int8 values, their scale, their bias
// correction, and padding.
const amxRecord = 80

// amxInt8 writes an AMX kernel for int8 matrix products. Each step multiplies one 64-column block of some rows of the
// input A by a 64×64 tile of weights, in four quarters of 16 columns. Tile registers 0 to 3 hold the sums, register 4
// holds A, and registers 6 and 7 hold weights.
//
// Each step has its own quantization scales, so its integer sums must pass through memory to the vector unit for
// scaling. This limits the speed. A tile store is slow and is not forwarded to later loads, so each step scales the
// sums of the previous step instead of its own.
type amxInt8 struct {
	amxWriter
	arg  func(string) operand.Mem
	rows int
	// These are the addresses of the matrices that tile registers load and store. The index register of each address
	// holds the row stride.
	a, b, spare           operand.Mem
	scales, blocks, ahead reg.GPVirtual
	c                     reg.GPVirtual // c points to the output rows of the previous step.

	// These stack slots hold the start of the current panel of rows in A and in C, and the number of remaining panels.
	panelA, panelC, panels operand.Mem
	// These stack slots control the prefetching of the next call's weights. span is the number of bytes to prefetch per
	// quarter of a step. line is the byte offset within each weight tile at which the current panel starts to prefetch.
	span, line operand.Mem
	lastOffset operand.Mem
}

func (g amxWriter) int8Kernel(arg func(string) operand.Mem, rows int) {
	t := &amxInt8{amxWriter: g, arg: arg, rows: rows, scales: g.GP64(), blocks: g.GP64(), ahead: g.GP64(), c: g.GP64()}
	t.start()
	t.startPanel()
	t.step(true, false)
	t.Label("next")
	t.loadScales()
	t.MOVQ(t.panelC, t.c)
	t.advance("step", "last")
	t.Label("step")
	t.step(true, true)
	t.JMP(operand.LabelRef("next"))
	t.Label("last")
	t.step(false, true)
	t.end()
}

func (t *amxInt8) start() {
	n := byte(t.rows)
	t.configure([8]byte{n, n, n, n, n, n, amxRows, amxRows})
	t.a = operand.Mem{Base: reg.R8, Index: reg.R9, Scale: 1}
	t.b = operand.Mem{Base: reg.R10, Index: reg.R11, Scale: 4}
	t.spare = operand.Mem{Base: reg.R12, Index: reg.R11, Scale: 1}
	t.MOVQ(operand.U32(amxRecord), t.a.Index)
	t.MOVQ(operand.U32(64), t.spare.Index)
	t.MOVQ(t.arg("spare"), t.spare.Base)
	t.panelA, t.panelC, t.panels = t.local(t.field(t.arg("a"))), t.local(t.field(t.arg("c"))), t.local(t.field(t.arg("panels")))
	// With at least four panels, each one prefetches only a quarter of a weight tile.
	span, shared := t.count(1024), t.count(256)
	t.CMPQ(t.panels, operand.Imm(4))
	t.CMOVQGE(shared, span)
	t.span, t.line = t.local(span), t.local(t.count(0))
}

func (t *amxInt8) local(value reg.GPVirtual) operand.Mem {
	m := t.AllocLocal(8)
	t.MOVQ(value, m)
	return m
}

func (t *amxInt8) startPanel() {
	t.MOVQ(t.panelA, t.a.Base)
	t.MOVQ(t.arg("b"), t.b.Base)
	t.MOVQ(t.arg("scales"), t.scales)
	t.MOVQ(t.arg("blocks"), t.blocks)
	t.MOVQ(t.arg("ahead"), t.ahead)
	t.ADDQ(t.line, t.ahead)
}

// advance moves the pointers to the next block of columns, or else to the next panel of rows. When no panel remains, it
// jumps to the second of the given labels. The caller must emit the first label directly afterwards.
func (t *amxInt8) advance(step, last string) {
	t.ADDQ(t.arg("aBlock"), t.a.Base)
	t.ADDQ(operand.U32(4096), t.b.Base)
	t.ADDQ(operand.Imm(4), t.scales)
	t.ADDQ(t.arg("aheadStep"), t.ahead)
	t.repeat(step, t.blocks)
	t.DECQ(t.panels)
	t.JEQ(operand.LabelRef(last))
	t.ADDQ(operand.U32(amxRecord*t.rows), t.panelA)
	t.ADDQ(operand.U32(256*t.rows), t.panelC)
	fetched := t.GP64()
	t.IMUL3Q(operand.Imm(4), t.span, fetched)
	t.ADDQ(fetched, t.line)
	t.ANDQ(operand.U32(4095), t.line)
	t.startPanel()
}

// step multiplies the current block, scales the sums of the previous block, or interleaves both. The sums of each
// 16-column quarter are stored two multiplications later, and overwrite the previous block's sums, which have just been
// scaled.
func (t *amxInt8) step(multiply, scale bool) {
	ahead := t.GP64()
	if multiply {
		t.tileLoad(4, t.a)
		t.MOVQ(t.ahead, ahead)
	}
	for q := range 4 + 2 {
		if multiply && q < 4 {
			t.tileLoad(6+q%2, t.b.Offset(64*q))
			t.tileZero(q)
			t.tileDot(q, 4, 6+q%2)
			t.prefetch(ahead, fmt.Sprintf("fetch%d_%t", q, scale))
		}
		if scale && q >= 1 && q <= 4 {
			t.rescale(q - 1)
		}
		if multiply && q >= 2 {
			t.tileStore(q-2, t.spare.Offset(1024*(q-2)))
		}
	}
}

func (t *amxInt8) prefetch(ahead reg.GPVirtual, label string) {
	left := t.field(t.span)
	t.Label(label)
	for line := range 4 {
		t.PREFETCHT1(operand.Mem{Base: ahead, Disp: 64 * line})
	}
	t.ADDQ(operand.U32(256), ahead)
	t.SUBQ(operand.U32(256), left)
	t.JNE(operand.LabelRef(label))
}

// scale returns the vector register that holds the quantization scale of row r. Another 16 registers hold the rows'
// bias corrections. One register is also needed for the sums, so the correction of the sixteenth row is spilled to
// lastOffset.
func (t *amxInt8) scale(r int) reg.Physical  { return reg.Vector.Lookup(reg.Index(r), reg.S512) }
func (t *amxInt8) offset(r int) reg.Physical { return t.scale(amxRows + r) }
func (t *amxInt8) sum() reg.Physical         { return t.offset(amxRows - 1) }

func (t *amxInt8) loadScales() {
	ofTile := t.sum()
	t.VBROADCASTSS(operand.Mem{Base: t.scales}, ofTile)
	for r := range t.rows {
		record := operand.Mem{Base: t.a.Base, Disp: amxRecord * r}
		t.VBROADCASTSS(record.Offset(64), t.scale(r))
		t.VMULPS(ofTile, t.scale(r), t.scale(r))
		t.VBROADCASTSS(record.Offset(68), t.offset(r))
	}
	if t.rows == amxRows {
		t.lastOffset = t.AllocLocal(8)
		t.VMOVSS(reg.X31, t.lastOffset)
	}
}

// rescale converts the integer sums of the 16-column quarter q to float32, scales them, and adds them to the output.
func (t *amxInt8) rescale(q int) {
	for r := range t.rows {
		sum, at := t.sum(), operand.Mem{Base: t.c, Disp: 256*r + 64*q}
		if r == amxRows-1 {
			t.VBROADCASTSS(t.lastOffset, sum)
		}
		t.VPADDD(operand.Mem{Base: t.spare.Base, Disp: 1024*q + 64*r}, t.offset(r), sum)
		t.VCVTDQ2PS(sum, sum)
		t.VFMADD213PS(at, t.scale(r), sum)
		t.VMOVUPS(sum, at)
	}
}
