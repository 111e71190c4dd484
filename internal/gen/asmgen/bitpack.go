package main

import (
	"path/filepath"

	"github.com/mmcloughlin/avo/attr"
	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"

	"github.com/lockstep-ml/lockstep/internal/gen/asmgen/neon"
)

// bitpack writes the kernels of package bitpack, which follow its portable Go step by step. Those for
// AVX2 also serve AVX-512.
func bitpack(dir string) error {
	fields, err := structFields(filepath.Join(dir, "kernels.go"))
	if err != nil {
		return err
	}
	p := &bitPacker{Context: build.NewContext(), fields: fields["kernel"]}
	p.ConstraintExpr("!purego")
	p.words = p.StaticGlobal("words")
	p.DataAttributes(attr.RODATA | attr.NOPTR)
	p.spanKernel()
	p.loop("packKernel", p.packBlock)
	p.loop("addKernel", p.addBlock)
	p.roundKernel()
	if err := writeNeon(filepath.Join(dir, "kernels_neon_arm64"), neon.Bitpack(neon.Layout(p.fields))); err != nil {
		return err
	}
	return writePackage(p.Context, "bitpack", filepath.Join(dir, "kernels_avx2_amd64"), "")
}

// bitPacker writes kernels for a block of 64 integers, which is eight vectors.
type bitPacker struct {
	*build.Context
	fields layout
	words  operand.Mem // the constants
	size   int         // of words, in bytes

	arg, block   reg.GPVirtual
	bytes, limit reg.GPVirtual // the rest of the room
	top, shift   reg.GPVirtual // the planes that are left
}

func (p *bitPacker) begin(name string) {
	p.arg = function(p.Context, name, "kernel")
	p.block = p.load("block")
}

func (p *bitPacker) end() {
	p.VZEROUPPER()
	p.RET()
}

func (p *bitPacker) field(name string) operand.Mem {
	return operand.Mem{Base: p.arg, Disp: p.fields[name]}
}

func (p *bitPacker) load(name string) reg.GPVirtual {
	r := p.GP64()
	p.MOVQ(p.field(name), r)
	return r
}

// vector returns vector i of the block.
func (p *bitPacker) vector(i int) operand.Mem { return operand.Mem{Base: p.block, Disp: 32 * i} }

// constant returns a vector of four words, which repeats those given.
func (p *bitPacker) constant(words ...uint64) operand.Mem {
	for i := range 4 {
		p.AppendDatum(operand.U64(words[i%len(words)]))
	}
	p.size += 32
	return p.words.Offset(p.size - 32)
}

// op returns the result of an instruction, in a new register.
func (p *bitPacker) op(instruction func(...operand.Op), operands ...operand.Op) reg.VecVirtual {
	v := p.YMM()
	instruction(append(operands, v)...)
	return v
}

func (p *bitPacker) read(from operand.Mem) reg.VecVirtual {
	v := p.YMM()
	p.VMOVDQU(from, v)
	return v
}

func (p *bitPacker) xor(a, b operand.Op) reg.VecVirtual {
	v := p.YMM()
	p.VPXOR(a, b, v)
	return v
}

// span returns changes and set, as two words.
func (p *bitPacker) span() reg.VecVirtual {
	var changes, set reg.VecVirtual
	for i := range 8 {
		x := p.read(p.vector(i))
		change := p.xor(x, p.op(p.VPADDD, x, x))
		if i == 0 {
			changes, set = change, x
			continue
		}
		p.VPOR(change, changes, changes)
		p.VPOR(x, set, set)
	}
	x, both := p.op(p.VPUNPCKLQDQ, set, changes), p.XMM()
	p.VPOR(p.op(p.VPUNPCKHQDQ, set, changes), x, x)
	p.VEXTRACTI128(operand.Imm(1), x, both)
	p.VPOR(x.AsX(), both, both)
	return both
}

func (p *bitPacker) spanKernel() {
	p.begin("spanKernel")
	p.VMOVDQU(p.span(), p.field("changes")) // and set, which follows
	p.end()
}

// loop writes a kernel that repeats a body for every block, or until it jumps to the label done.
func (p *bitPacker) loop(name string, body func()) {
	p.begin(name)
	blocks := p.load("blocks")
	p.bytes, p.limit, p.top, p.shift = p.load("bytes"), p.load("room"), p.GP64(), p.GP64()
	p.ADDQ(p.bytes, p.limit)
	p.Label("block")
	body()
	p.ADDQ(operand.U32(256), p.block)
	p.DECQ(blocks)
	p.JNE(operand.LabelRef("block"))
	p.Label("done")
	p.SUBQ(p.bytes, p.limit)
	p.MOVQ(p.limit, p.field("room"))
	p.MOVQ(blocks, p.field("blocks"))
	p.end()
}

// address returns the value of an address, in a new register.
func (p *bitPacker) address(m operand.Mem) reg.GPVirtual {
	r := p.GP64()
	p.LEAQ(m, r)
	return r
}

// need ends the loop unless the room reaches to an address.
func (p *bitPacker) need(end operand.Mem) {
	p.CMPQ(p.address(end), p.limit)
	p.JHI(operand.LabelRef("done"))
}

// group goes past up to eight planes below top, and returns their address, their first bit and their number.
func (p *bitPacker) group() (planes, from, width reg.GPVirtual) {
	planes, from, width = p.address(operand.Mem{Base: p.bytes}), p.address(operand.Mem{Base: p.top, Disp: -8}), p.GP64()
	p.CMPQ(from, p.shift)
	p.CMOVQLT(p.shift, from)
	p.MOVQ(p.top, width)
	p.SUBQ(from, width)
	p.MOVQ(from, p.top)
	p.LEAQ(operand.Mem{Base: p.bytes, Index: width, Scale: 8}, p.bytes)
	return planes, from, width
}

// spread returns a vector of eight copies of a number.
func (p *bitPacker) spread(r reg.GPVirtual) reg.VecVirtual {
	x := p.XMM()
	p.VMOVQ(r, x)
	return p.op(p.VPBROADCASTD, x)
}

// packBlock writes the header and the planes of a block.
func (p *bitPacker) packBlock() {
	p.need(operand.Mem{Base: p.bytes, Disp: 2 + 5*64})
	both, folded := p.span(), p.XMM()
	p.VPSRLQ(operand.Imm(32), both, folded)
	p.VPOR(both, folded, folded)
	p.VPEXTRD(operand.Imm(2), folded, p.shift.As32())
	p.TESTQ(p.shift, p.shift)
	p.JEQ(operand.LabelRef("done"))
	p.BSFQ(p.shift, p.shift)
	p.VMOVD(folded, p.top.As32())
	p.BSRQ(p.top, p.top)
	p.INCQ(p.top)
	p.MOVB(p.top.As8(), operand.Mem{Base: p.bytes})
	p.INCQ(p.bytes)
	p.TESTQ(p.shift, p.shift)
	p.JEQ(operand.LabelRef("group"))
	first := p.address(operand.Mem{Base: p.top, Disp: 128})
	p.SUBQ(p.shift, first)
	p.MOVB(first.As8(), operand.Mem{Base: p.bytes, Disp: -1})
	p.MOVB(p.shift.As8(), operand.Mem{Base: p.bytes})
	p.INCQ(p.bytes)
	p.Label("group")
	p.packGroup()
	p.CMPQ(p.top, p.shift)
	p.JGT(operand.LabelRef("group"))
}

func (p *bitPacker) packGroup() {
	planes, from, _ := p.group()
	right, mask := p.spread(from), p.constant(0xff<<32|0xff)
	var t [2]reg.VecVirtual
	for i := range 8 {
		x := p.op(p.VPSRAVD, right, p.read(p.vector(i)))
		if p.VPAND(mask, x, x); i < 2 {
			t[i] = x
			continue
		}
		p.VPOR(p.op(p.VPSLLD, operand.Imm(uint64(i/2*8)), x), t[i%2], t[i%2])
	}
	for i, x := range p.transpose(t) {
		p.VMOVDQU(x, operand.Mem{Base: planes, Disp: 32 * i})
	}
}

// addBlock checks the header of a block, and adds its planes. The room is at least 64 bytes.
func (p *bitPacker) addBlock() {
	planes := p.address(operand.Mem{Base: p.bytes, Disp: 1})
	p.MOVBQZX(operand.Mem{Base: p.bytes}, p.top)
	p.XORQ(p.shift, p.shift)
	p.BTRQ(operand.Imm(7), p.top)
	p.JCC(operand.LabelRef("check"))
	p.MOVBQZX(operand.Mem{Base: planes}, p.shift)
	p.INCQ(planes)
	p.Label("check")
	p.TESTQ(p.top, p.top)
	p.JEQ(operand.LabelRef("done"))
	p.need(operand.Mem{Base: planes, Index: p.top, Scale: 8, Disp: 64})
	p.ADDQ(p.shift, p.top)
	p.CMPQ(p.top, operand.Imm(32))
	p.JHI(operand.LabelRef("done"))
	p.MOVQ(planes, p.bytes)
	p.addGroup(p.VPSRAVD)
	p.Label("group")
	p.CMPQ(p.top, p.shift)
	p.JLE(operand.LabelRef("next"))
	p.addGroup(p.VPSRLVD)
	p.JMP(operand.LabelRef("group"))
	p.Label("next")
}

// addGroup adds a group of planes to the block. right shifts with or without the sign.
func (p *bitPacker) addGroup(right func(...operand.Op)) {
	planes, from, width := p.group()
	t := p.transpose([2]reg.VecVirtual{p.read(operand.Mem{Base: planes}), p.read(operand.Mem{Base: planes, Disp: 32})})
	left, eight := p.spread(from), p.constant(8<<32|8)
	down := p.op(p.VPSUBD, p.spread(width), p.read(p.constant(32<<32|32)))
	for i, up := 0, down; i < 8; i++ { // up moves the last plane of a byte to bit 31
		if i > 0 && i%2 == 0 {
			up = p.op(p.VPSUBD, eight, up)
		}
		x := p.op(p.VPSLLVD, left, p.op(right, down, p.op(p.VPSLLVD, up, t[i%2])))
		p.VMOVDQU(p.op(p.VPADDD, p.vector(i), x), p.vector(i))
	}
}

// transpose transposes the bits of eight words. Before each swap, it moves the partners to the same place in the two vectors.
func (p *bitPacker) transpose(t [2]reg.VecVirtual) [2]reg.VecVirtual {
	halves := func() {
		a, b := p.YMM(), p.YMM()
		p.VPERM2I128(operand.Imm(0x20), t[1], t[0], a)
		p.VPERM2I128(operand.Imm(0x31), t[1], t[0], b)
		t[0], t[1] = a, b
	}
	words := func() { t[0], t[1] = p.op(p.VPUNPCKLQDQ, t[1], t[0]), p.op(p.VPUNPCKHQDQ, t[1], t[0]) }
	swap := func(distance, mask uint64) {
		differ := p.xor(t[1], p.op(p.VPSRLQ, operand.Imm(distance), t[0]))
		p.VPAND(p.constant(mask), differ, differ)
		t[0], t[1] = p.xor(t[0], p.op(p.VPSLLQ, operand.Imm(distance), differ)), p.xor(t[1], differ)
	}
	swap(4, 0x0f0f0f0f0f0f0f0f)
	halves()
	swap(2, 0x3333333333333333)
	words()
	swap(1, 0x5555555555555555)
	words()
	halves()
	return t
}

// The constants of the generator wyrand, as in package bitpack.
const (
	wyIncrement uint64 = 0xa0761d6478bd642f
	wyKey       uint64 = 0xe7037ed1a0b428db
)

// roundKernel adds random bits under the mask low, and then clears those bits.
func (p *bitPacker) roundKernel() {
	p.begin("roundKernel")
	times := func(n uint64) uint64 { return n * wyIncrement }
	low, key := p.op(p.VPBROADCASTD, p.field("low")), p.constant(wyKey)
	even := p.op(p.VPADDQ, p.constant(times(1), times(3), times(5), times(7)), p.op(p.VPBROADCASTQ, p.field("random")))
	one, eight := p.constant(times(1)), p.constant(times(8))
	for i := range 8 {
		x := p.op(p.VPSLLQ, operand.Imm(32), p.mix(p.op(p.VPADDQ, one, even), key))
		p.VPBLENDD(operand.Imm(0x55), p.mix(even, key), x, x)
		p.VPAND(low, x, x)
		p.VPANDN(p.op(p.VPADDD, p.vector(i), x), low, x)
		p.VMOVDQU(x, p.vector(i))
		p.VPADDQ(eight, even, even)
	}
	p.end()
}

// mix returns the low 32 bits of high^low, the halves of the product x * (x^key), in those of each word.
func (p *bitPacker) mix(x reg.VecVirtual, key operand.Mem) reg.VecVirtual {
	top := func(v reg.VecVirtual) reg.VecVirtual { return p.op(p.VPSRLQ, operand.Imm(32), v) }
	y := p.xor(key, x)
	xTop, yTop, low := top(x), top(y), p.op(p.VPMULUDQ, x, y)
	t := p.op(p.VPADDQ, top(low), p.op(p.VPMULUDQ, xTop, y))
	u := p.op(p.VPADDQ, t, p.op(p.VPMULUDQ, x, yTop)) // a carry out of it is above the 32 bits that count
	return p.xor(low, p.op(p.VPADDQ, top(u), p.op(p.VPMULUDQ, xTop, yTop)))
}
