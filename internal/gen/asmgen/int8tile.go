package main

import (
	"fmt"

	"github.com/mmcloughlin/avo/ir"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// multiplyKernels writes an int8 multiplication kernel for each number of rows, and returns the Go source of their
// table.
func (g *int8Writer) multiplyKernels(f layout, form int8Form) string {
	most := 6
	// Use taller tiles, so that more rows share the cost of widening the weights to int16.
	if g.isa.wide() && form == formWide {
		most = 12
	}
	text := fmt.Sprintf("\n// int8Multiply%s lists the kernels by rows.\nfunc int8Multiply%[1]s() []func(*int8Tile) {\nreturn []func(*int8Tile){\n", g.suffix(form))
	for rows := 1; rows <= most; rows++ {
		name := fmt.Sprint("int8Multiply", rows, g.suffix(form))
		g.newInt8Tile(form, rows, rows == most).write(g.begin(name, "int8Tile", f))
		text += name + ",\n"
	}
	return text + "}\n}\n"
}

// int8Tile writes a kernel that multiplies quantized inputs by 64×64 tiles of int8 weights. It keeps rows×vecs vectors
// of integer sums in registers while it processes one tile.
//
// The float32 sums stay in L1, because updating them is cheap. Each vector needs one conversion and one multiply-add
// per tile, compared with 16 VPDPBUSD, or with 32 multiplications and their additions.
//
// int8Tile allocates vector registers itself, because it must encode AVX-VNNI instructions, which Go's assembler lacks.
type int8Tile struct {
	*int8Writer
	form       int8Form
	rows, vecs int
	tallest    bool // tallest marks the kernel with the most rows. Only that kernel is called with more than one panel of rows.
	grouped    bool // grouped means that the accumulators are int16 instead of int32; see int8group.go.
}

func (g *int8Writer) newInt8Tile(form int8Form, rows int, tallest bool) *int8Tile {
	t := &int8Tile{int8Writer: g, form: form, rows: rows, vecs: 2, tallest: tallest}
	if rows <= g.isa.rows/2 && (g.isa.wide() || rows < 3) {
		t.vecs = 4
	}
	return t
}

// int8Unroll is the unroll factor of the inner loop, in 32-bit words. Each word holds four int8 values along k.
const int8Unroll = 4

// vec returns the physical vector register with the number i.
func (t *int8Tile) vec(i int) reg.Physical {
	return reg.Vector.Lookup(reg.Index(i), map[bool]reg.Spec{false: reg.S256, true: reg.S512}[t.isa.wide()])
}

// sum returns the register that accumulates vector v of row r. The registers are allocated in this order: sums,
// weights, a broadcast word of the input, and products. The last product reuses the register of the broadcast word.
func (t *int8Tile) sum(r, v int) reg.Physical  { return t.vec(r*t.vecs + v) }
func (t *int8Tile) weights(v int) reg.Physical { return t.vec(t.rows*t.vecs + v) }
func (t *int8Tile) word() reg.Physical         { return t.weights(t.vecs) }
func (t *int8Tile) product(v int) reg.Physical { return t.weights(2*t.vecs - 1 - v) }

// record returns an address within the quantized input block of row r, at the byte offset at.
func (t *int8Tile) record(a reg.GPVirtual, r, at int) operand.Mem {
	return operand.Mem{Base: a, Disp: r*(t.form.values()+16) + at}
}

func (t *int8Tile) write(arg func(string) operand.Mem) {
	first, c, panels, line := t.field(arg("a")), t.field(arg("c")), t.field(arg("panels")), t.count(0)
	t.loadOnes()
	t.Label("panel")
	a, b, scales, blocks, ahead := t.GP64(), t.field(arg("b")), t.field(arg("scales")), t.field(arg("blocks")), t.field(arg("ahead"))
	t.MOVQ(first, a)
	t.ADDQ(line, ahead)
	t.Label("block")
	if t.tallest {
		t.prefetchOut(arg)
	}
	lines := t.tile(a, b, c, scales, ahead, arg("spare"))
	t.ADDQ(arg("aBlock"), a)
	t.ADDQ(operand.Imm(4), scales)
	t.ADDQ(arg("aheadStep"), ahead)
	t.SUBQ(operand.U32(64*lines), ahead)
	t.repeat("block", blocks)
	t.LEAQ(t.record(first, t.rows, 0), first)
	t.ADDQ(operand.U32(256*t.rows), c)
	t.ADDQ(operand.U32(64*lines), line)
	t.ANDQ(operand.U32(4095), line)
	t.repeat("panel", panels)
	t.end()
}

// prefetchOut prefetches the next output row, if any remain. Memory would otherwise be idle while the kernel
// multiplies.
func (t *int8Tile) prefetchOut(arg func(string) operand.Mem) {
	out := t.field(arg("out"))
	t.CMPQ(out, arg("outEnd"))
	t.JEQ(operand.LabelRef("prefetched"))
	for at := 0; at < 256; at += 64 {
		t.PREFETCHT1(operand.Mem{Base: out, Disp: at})
	}
	t.ADDQ(arg("outStep"), out)
	t.MOVQ(out, arg("out"))
	t.Label("prefetched")
}

// tile multiplies the inputs by the weight tile at b, and advances b to the next tile. Meanwhile it prefetches later
// weights through the pointer named ahead, which it also advances. It returns the number of prefetched cache lines.
// Kernels that process only one panel of rows prefetch a whole tile.
func (t *int8Tile) tile(a, b, c, scales, ahead reg.GPVirtual, spare operand.Mem) (lines int) {
	width := t.vecs * t.isa.bytes()
	rounds := 256 / width * 16 / int8Unroll
	each, prefetch := 64/rounds, t.PREFETCHT0
	if t.tallest {
		each, prefetch = max(8/rounds, 1), t.PREFETCHT1
	}
	fetch := func(i int) { // fetch emits the prefetches that precede word i of the unrolled loop.
		for l := each * i / int8Unroll; l < each*(i+1)/int8Unroll; l++ {
			prefetch(operand.Mem{Base: ahead, Disp: 64 * l})
		}
		if i == int8Unroll-1 {
			t.ADDQ(operand.U32(64*each), ahead)
		}
	}
	if t.tallest { // Prefetch the quantized inputs of the next panel of rows.
		for at := 0; at < t.record(a, t.rows, 0).Disp; at += 64 {
			t.PREFETCHT0(t.record(a, t.rows, at))
		}
	}
	columns := t.count(256 / width)
	t.Label("columns")
	if t.grouped {
		t.sumGroups(a, b, t.field(spare), fetch)
	} else {
		t.sumWords(a, b, fetch)
	}
	t.rescale(a, c, scales)
	t.ADDQ(operand.U32(width), b)
	t.ADDQ(operand.U32(width), c)
	t.repeat("columns", columns)
	t.ADDQ(operand.U32(4096-256), b)
	t.SUBQ(operand.U32(256), c)
	return each * rounds
}

// sumWords accumulates the whole depth of a weight tile, which is 16 words of four bytes, for as many columns as fit in
// registers.
func (t *int8Tile) sumWords(a, b reg.GPVirtual, fetch func(i int)) {
	for r := range t.rows {
		for v := range t.vecs {
			t.VBROADCASTSS(t.record(a, r, t.form.values()+4), t.sum(r, v))
		}
	}
	rounds := t.count(16 / int8Unroll)
	t.Label("words")
	for i := range int8Unroll {
		fetch(i)
		t.addWord(a, b, i)
	}
	t.ADDQ(operand.Imm(4*int8Unroll), a)
	t.ADDQ(operand.U32(256*int8Unroll), b)
	t.repeat("words", rounds)
	t.SUBQ(operand.Imm(64), a)
	t.SUBQ(operand.U32(4096), b)
}

// addWord accumulates the products for the i-th 32-bit word, which holds four int8 values along the inner dimension. If
// the inputs are int16, it needs two passes: one widens the even bytes of the weights, and the other widens the odd
// bytes.
func (t *int8Tile) addWord(a, b reg.GPVirtual, i int) {
	for half := range t.form.values() / 64 {
		for v := range t.vecs {
			w := t.weights(v)
			t.VMOVUPS(operand.Mem{Base: b, Disp: 256*i + v*t.isa.bytes()}, w)
			switch {
			case t.form != formWide:
			case half == 1:
				t.VPSRLW(operand.Imm(8), w, w)
			case t.isa.wide():
				t.VPANDD(t.splat(0x00ff00ff), w, w)
			default:
				t.VPAND(t.splat(0x00ff00ff), w, w)
			}
		}
		for r := range t.rows {
			t.VBROADCASTSS(t.record(a, r, 64*half+4*i), t.word())
			t.row(r, t.grouped && i < 2)
		}
	}
}

// row multiplies the loaded weights by the broadcast 32-bit word of inputs, and adds the products to the sums of row r.
// If the flag is true, the sums start from the bias correction that startGroup has loaded.
func (t *int8Tile) row(r int, first bool) {
	if t.form == formVNNI {
		for v := range t.vecs {
			t.dot(t.sum(r, v), t.weights(v), t.word())
		}
		return
	}
	multiply := t.VPMADDWD
	if t.form == formPaired {
		multiply = t.VPMADDUBSW
	}
	for v := range t.vecs {
		multiply(t.word(), t.weights(v), t.product(v))
	}
	for v := range t.vecs {
		if t.grouped {
			from := t.sum(r, v)
			if first {
				from = t.sum(r, t.vecs-1)
			}
			t.VPADDW(t.product(v), from, t.sum(r, v))
			continue
		}
		if t.form == formPaired {
			t.VPMADDWD(t.ones(), t.product(v), t.product(v))
		}
		t.VPADDD(t.product(v), t.sum(r, v), t.sum(r, v))
	}
}

// ones returns a vector of int16 ones. It is in the last register if the kernel leaves that register free, and in
// memory otherwise.
func (t *int8Tile) ones() operand.Op {
	if t.isa.wide() && (t.rows+2)*t.vecs < 32 {
		return t.vec(31)
	}
	return t.splat(0x00010001)
}

// loadOnes loads the vector of int16 ones into its register, if the kernel uses one. It must be called before
// [int8Tile.row].
func (t *int8Tile) loadOnes() {
	if ones := t.ones(); t.form == formPaired && !t.grouped && operand.IsRegister(ones) {
		t.VMOVUPS(t.splat(0x00010001), ones)
	}
}

// dot emits VPDPBUSD, which multiplies unsigned weights by signed values and adds the products to sum.
func (t *int8Tile) dot(sum, weights, values reg.Physical) {
	if t.isa.wide() {
		all := []operand.Op{values, weights, sum}
		t.Instruction(&ir.Instruction{Opcode: "VPDPBUSD", Operands: all, Inputs: all, Outputs: all[2:]})
		return
	}
	// Go's assembler lacks the AVX-VNNI form, so encode it by hand as VEX.256.66.0F38.W0 50 /r.
	d, w, x := uint32(sum.PhysicalIndex()), uint32(weights.PhysicalIndex()), uint32(values.PhysicalIndex())
	prefix := 0xc4 | (0xe2^d>>3<<7^x>>3<<5)<<8 | (0x7d^w<<3)<<16 | 0x50<<24
	t.Commentf("{vex} VPDPBUSD %s, %s, %s", values.Asm(), weights.Asm(), sum.Asm())
	t.Instruction(&ir.Instruction{Opcode: "LONG", Operands: []operand.Op{operand.U32(prefix)}})
	t.Instruction(&ir.Instruction{Opcode: "BYTE", Operands: []operand.Op{operand.U8(0xc0 | d&7<<3 | x&7)}})
}

// rescale converts the integer sums to float32, multiplies them by the input and weight scales, and adds them to the
// output at c.
func (t *int8Tile) rescale(a, c, scales reg.GPVirtual) {
	ofTile, scale := t.weights(0), t.weights(1)
	t.VBROADCASTSS(operand.Mem{Base: scales}, ofTile)
	for r := range t.rows {
		t.VBROADCASTSS(t.record(a, r, t.form.values()), scale)
		t.VMULPS(ofTile, scale, scale)
		for v := range t.vecs {
			sum, at := t.sum(r, v), operand.Mem{Base: c, Disp: 256*r + v*t.isa.bytes()}
			t.VCVTDQ2PS(sum, sum)
			t.VFMADD213PS(at, scale, sum)
			t.VMOVUPS(sum, at)
		}
	}
}
