package main

import (
	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// philox writes the kernel that generates n*8 blocks of Philox4x32-10 random words into the output p. The scalar
// arguments s0 and s1 are the key. s2 is the 64-bit number of the first block, and s3 and s4 are the fixed words of the
// counter. The caller ensures that the low 32 bits of the block number do not overflow within a call.
//
// Each 32-bit word of the state occupies a 64-bit element, whose upper half is ignored. The 64-bit product of two words
// can thus be used directly as the product's low word.
func philox(c *build.Context, s isa, f layout, k *constants) {
	p := &philoxer{Context: c, isa: s, f: f, k: k}
	p.arg = function(c, "philox_"+s.name, "vector")
	n := c.GP64()
	p.dst, p.block = c.GP64(), c.GP64()
	c.MOVQ(p.field("n"), n)
	c.MOVQ(p.field("p"), p.dst)
	c.MOVQ(p.field("s2"), p.block)

	if s.wide() { // Interleave several independent states, to hide the latency of the multiplications.
		p.loop("abreast", n, 4)
	}
	p.loop("eight", n, 1)
	c.VZEROUPPER()
	c.RET()
}

type philoxer struct {
	*build.Context
	isa
	f               layout
	k               *constants
	arg, dst, block reg.GPVirtual
}

func (p *philoxer) field(name string) operand.Mem { return operand.Mem{Base: p.arg, Disp: p.f[name]} }

// spread broadcasts a 32-bit word from memory into a new vector.
func (p *philoxer) spread(from operand.Mem) reg.VecVirtual {
	v := p.vec(p.Context)
	p.VPBROADCASTD(from, v)
	return v
}

// loop writes a loop that generates Philox blocks in groups of 8. The last argument is the number of groups per
// iteration. The register n counts the remaining groups, and the loop ends when too few remain.
func (p *philoxer) loop(label string, n reg.GPVirtual, eights int) {
	p.Label(label)
	p.CMPQ(n, operand.Imm(uint64(eights)))
	p.JLT(operand.LabelRef(label + "Done"))

	chains := make([][4]reg.VecVirtual, 16*eights/p.lanes)
	for i := range chains {
		chains[i] = p.counters()
	}
	key := [2]reg.VecVirtual{p.spread(p.field("s0")), p.spread(p.field("s1"))}
	by := [2]reg.VecVirtual{p.vec(p.Context), p.vec(p.Context)}
	p.VMOVUPS(p.k.word(0xD2511F53), by[0])
	p.VMOVUPS(p.k.word(0xCD9E8D57), by[1])
	for round := range 10 {
		if round > 0 {
			p.VPADDD(p.k.word(0x9E3779B9), key[0], key[0])
			p.VPADDD(p.k.word(0xBB67AE85), key[1], key[1])
		}
		for i, c := range chains {
			p.VPMULUDQ(by[0], c[0], c[0])
			p.VPMULUDQ(by[1], c[2], c[2])
			p.mix(c[1], c[2], key[0])
			p.mix(c[3], c[0], key[1])
			chains[i] = [4]reg.VecVirtual{c[1], c[2], c[3], c[0]}
		}
	}
	for _, c := range chains {
		p.store(c)
	}

	p.SUBQ(operand.Imm(uint64(eights)), n)
	p.JMP(operand.LabelRef(label))
	p.Label(label + "Done")
}

// counters returns the four counter words of the next Philox blocks, as four vectors. To suit the shuffles in store,
// each 128 bits hold one block from the first half of the sequence and one from the second half.
func (p *philoxer) counters() [4]reg.VecVirtual {
	var order [16]uint32
	for i := range p.lanes / 2 {
		order[2*i] = uint32(i/2 + i%2*p.lanes/4)
	}

	low := p.vec(p.Context)
	p.VMOVD(p.block.As32(), low.AsX())
	p.VPBROADCASTD(low.AsX(), low)
	p.VPADDD(p.k.table(order), low, low)
	p.ADDQ(operand.Imm(uint64(p.lanes/2)), p.block)
	return [4]reg.VecVirtual{low, p.spread(p.field("s2").Offset(4)), p.spread(p.field("s3")), p.spread(p.field("s4"))}
}

// mix XORs one word of the Philox state with the high 32 bits of the given product, and with the given key.
func (p *philoxer) mix(word, product, key reg.VecVirtual) {
	high := p.vec(p.Context)
	p.VPSHUFD(operand.Imm(0xb1), product, high)
	if p.wide() {
		p.VPTERNLOGD(operand.Imm(0x96), key, high, word)
		return
	}
	p.VPXOR(key, word, word)
	p.VPXOR(high, word, word)
}

// store writes the generated blocks to the output in order, with 4 words per block.
func (p *philoxer) store(c [4]reg.VecVirtual) {
	for _, unpack := range []func(...operand.Op){p.VPUNPCKLDQ, p.VPUNPCKHDQ} {
		first, second := p.vec(p.Context), p.vec(p.Context)
		unpack(c[1], c[0], first)
		unpack(c[3], c[2], second)
		p.VPUNPCKLQDQ(second, first, first)
		p.VMOVUPS(first, operand.Mem{Base: p.dst})
		p.ADDQ(operand.Imm(uint64(p.bytes())), p.dst)
	}
}
