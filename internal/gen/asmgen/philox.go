package main

import (
	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// philox writes the random words of n*8 blocks of Philox4x32-10: s0, s1 are the key, s2 the number of
// the first block, s3, s4 the fixed words; p is where the words go. The caller ensures that the low 32 bits
// of the block's number do not overflow within a call.
//
// Each word has 64 bits of a vector, whose upper half is ignored. A product is then its own low half.
func philox(c *build.Context, s isa, f layout, k *constants) {
	p := &philoxer{Context: c, isa: s, f: f, k: k}
	p.arg = function(c, "philox_"+s.name, "vector")
	n := c.GP64()
	p.dst, p.block = c.GP64(), c.GP64()
	c.MOVQ(p.field("n"), n)
	c.MOVQ(p.field("p"), p.dst)
	c.MOVQ(p.field("s2"), p.block)

	if s.wide() { // one chain of rounds would wait for its products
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

// spread returns a new vector of equal words.
func (p *philoxer) spread(from operand.Mem) reg.VecVirtual {
	v := p.vec(p.Context)
	p.VPBROADCASTD(from, v)
	return v
}

// loop computes that many times 8 blocks side by side, as long as n has enough.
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

// counters returns those of the next blocks. Each 128 bits have a block of the first half and one of the second.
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

// mix sets word to its exclusive or with the high half of a product and a key.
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

// store writes the blocks one after the other, 4 words each.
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
