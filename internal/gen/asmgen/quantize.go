package main

// lowBitKernels defines the kernel that rounds gradients stochastically, so that they can be all-reduced with only a few
// bits. See Rounding in package tensor.
func lowBitKernels(def define) {
	def("vecRound", "p = x + (y + r)>>12, cut to s2…s1, in integers, where r are the 12 high bits of z+s0; q = 0", func(p *prog) {
		r := p.shr(p.iadd(p.inWord(2), p.scalarWord(0)), 20)
		q := p.fromInt(p.sar(p.iadd(p.inWord(1), r), 12))
		p.out(0, p.iadd(p.inWord(0), p.toInt(p.max(p.scalar(2), p.min(p.scalar(1), q)))))
		p.out(1, p.bits(0))
	})
}
