package main

// lowBitKernels defines the kernels for all-reducing gradients with only a few bits. They round stochastically, and
// pack several small integers into one int32 or unpack them. See Rounding and PackInts in package tensor.
func lowBitKernels(def define) {
	def("vecRound", "p = x + (y + r)>>12, cut to s2…s1, in integers, where r are the 12 high bits of z+s0; q = 0", func(p *prog) {
		r := p.shr(p.iadd(p.inWord(2), p.scalarWord(0)), 20)
		q := p.fromInt(p.sar(p.iadd(p.inWord(1), r), 12))
		p.out(0, p.iadd(p.inWord(0), p.toInt(p.max(p.scalar(2), p.min(p.scalar(1), q)))))
		p.out(1, p.bits(0))
	})
	for _, w := range []struct {
		name string
		bits uint32
	}{{"8", 8}, {"16", 16}} {
		def("vecPush"+w.name, "p = x<<"+w.name+" + y in integers", func(p *prog) {
			p.out(0, p.iadd(p.shl(p.inWord(0), w.bits), p.inWord(1)))
		})
		def("vecPop"+w.name, "p = the low "+w.name+" bits of x with their sign, q = (x - p)>>"+w.name, func(p *prog) {
			low := p.sar(p.shl(p.inWord(0), 32-w.bits), 32-w.bits)
			p.out(0, low)
			p.out(1, p.sar(p.isub(p.inWord(0), low), w.bits))
		})
	}
}
