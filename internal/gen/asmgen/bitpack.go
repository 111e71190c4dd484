package main

import (
	"path/filepath"

	"github.com/mmcloughlin/avo/attr"
	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"

	"github.com/lockstep-ml/lockstep/internal/gen/asmgen/neon"
)

// bitpack writes the SIMD kernels of package bitpack, which mirror that package's portable Go code step by step.
// AVX-512 machines use the AVX2 kernels.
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

// bitPacker writes AVX2 kernels that process blocks of 64 int32 values. A block fills eight vectors.
type bitPacker struct {
	*build.Context
	fields layout
	words  operand.Mem // words is the address of the table of constants.
	size   int         // size is the current size of that table, in bytes.

	arg, block   reg.GPVirtual
	bytes, limit reg.GPVirtual // These delimit the remaining part of the buffer of encoded bytes.
	top, shift   reg.GPVirtual // The bit planes that remain to be processed are those in the half-open range [shift, top).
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

// vector returns the address of vector i of the current block.
func (p *bitPacker) vector(i int) operand.Mem { return operand.Mem{Base: p.block, Disp: 32 * i} }

// constant adds a vector of four 64-bit words to the table of constants, and returns its address. If fewer than four
// words are given, they are repeated.
func (p *bitPacker) constant(words ...uint64) operand.Mem {
	for i := range 4 {
		p.AppendDatum(operand.U64(words[i%len(words)]))
	}
	p.size += 32
	return p.words.Offset(p.size - 32)
}

// op emits an instruction that writes to a new register, and returns that register.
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

// span computes two 64-bit masks that show which bits of the block carry information. The first marks the bits that
// differ from the next lower bit in some value. The second marks the bits that are set in some value.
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
	// This 16-byte store also fills the argument struct's next field, which is named "set".
	p.VMOVDQU(p.span(), p.field("changes"))
	p.end()
}

// loop writes a kernel that repeats a body for every block of 64 values. The body can end the loop early by jumping to
// the label "done".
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

// address computes the effective address of m into a new register.
func (p *bitPacker) address(m operand.Mem) reg.GPVirtual {
	r := p.GP64()
	p.LEAQ(m, r)
	return r
}

// need exits the loop if the given address lies beyond the buffer of encoded bytes.
func (p *bitPacker) need(end operand.Mem) {
	p.CMPQ(p.address(end), p.limit)
	p.JHI(operand.LabelRef("done"))
}

// group consumes the next group of up to eight bit planes, going from the high bits to the low bits. It returns the
// group's address in the encoding, its lowest bit position, and its number of planes.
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

// spread broadcasts the low 32 bits of r to all eight elements of a new vector.
func (p *bitPacker) spread(r reg.GPVirtual) reg.VecVirtual {
	x := p.XMM()
	p.VMOVQ(r, x)
	return p.op(p.VPBROADCASTD, x)
}

// packBlock encodes one block as a header followed by its bit planes.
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
		p.VPAND(mask, x, x)
		if i < 2 {
			t[i] = x
			continue
		}
		p.VPOR(p.op(p.VPSLLD, operand.Imm(uint64(i/2*8)), x), t[i%2], t[i%2])
	}
	for i, x := range p.transpose(t) {
		p.VMOVDQU(x, operand.Mem{Base: planes, Disp: 32 * i})
	}
}

// addBlock validates the header of an encoded block, decodes its bit planes, and adds the values to the current block.
// At least 64 bytes of input must remain.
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

// addGroup decodes a group of bit planes and adds it to the block. The argument is the right-shift instruction to use:
// arithmetic for the group that contains the sign bit, and logical otherwise.
func (p *bitPacker) addGroup(right func(...operand.Op)) {
	planes, from, width := p.group()
	t := p.transpose([2]reg.VecVirtual{p.read(operand.Mem{Base: planes}), p.read(operand.Mem{Base: planes, Disp: 32})})
	left, eight := p.spread(from), p.constant(8<<32|8)
	down := p.op(p.VPSUBD, p.spread(width), p.read(p.constant(32<<32|32)))
	for i, up := 0, down; i < 8; i++ { // up is the left shift that moves the group's highest bit to bit 31.
		if i > 0 && i%2 == 0 {
			up = p.op(p.VPSUBD, eight, up)
		}
		x := p.op(p.VPSLLVD, left, p.op(right, down, p.op(p.VPSLLVD, up, t[i%2])))
		p.VMOVDQU(p.op(p.VPADDD, p.vector(i), x), p.vector(i))
	}
}

// transpose transposes eight 8×8 bit matrices, in three rounds of bit swaps. Matrix j consists of byte j of each of the
// eight 64-bit words in t. Before each round, transpose shuffles the words that exchange bits into the same position of
// the two vectors.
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

// These are the constants of the wyrand random number generator. They must match those in package bitpack.
const (
	wyIncrement uint64 = 0xa0761d6478bd642f
	wyKey       uint64 = 0xe7037ed1a0b428db
)

// roundKernel writes the kernel for stochastic rounding. It adds random bits to the low bits of each value, and then
// clears those bits. The kernel argument "low" is the mask that selects them.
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

// mix computes wyrand's output function for each 64-bit word of x: the XOR of the two halves of the 128-bit product x *
// (x^key). Only the low 32 bits of each result are valid.
func (p *bitPacker) mix(x reg.VecVirtual, key operand.Mem) reg.VecVirtual {
	top := func(v reg.VecVirtual) reg.VecVirtual { return p.op(p.VPSRLQ, operand.Imm(32), v) }
	y := p.xor(key, x)
	xTop, yTop, low := top(x), top(y), p.op(p.VPMULUDQ, x, y)
	t := p.op(p.VPADDQ, top(low), p.op(p.VPMULUDQ, xTop, y))
	// This sum may overflow, but the carry does not affect the low 32 bits of the result.
	u := p.op(p.VPADDQ, t, p.op(p.VPMULUDQ, x, yTop))
	return p.xor(low, p.op(p.VPADDQ, top(u), p.op(p.VPMULUDQ, xTop, yTop)))
}
