package main

// pixels defines the batch normalization kernels for channels-last images. They round exactly like the channels-first
// kernels in planes.go. Because each element belongs to a different channel, they read the per-channel factors from
// memory and keep the partial sums there.
func pixels(def define) {
	def("vecPixelSquares", "p += (x - z)², rounded once", func(p *prog) {
		d := p.sub(p.in(0), p.in(2))
		p.out(0, p.fma(d, d, p.into(0)))
	})
	def("vecPixelMax", "p = x and q = s0 where x is greater than p, or the first NaN", func(p *prog) {
		x, best := p.in(0), p.into(0)
		better := p.both(p.notLE(x, best), p.eq(best, best))
		p.out(0, p.choose(better, x, best))
		p.out(1, p.choose(better, p.scalarWord(0), p.inWord(outputBase+1)))
	})
	normalized := func(p *prog, in int) value { return p.sub(p.mul(p.sub(p.in(in), p.in(2)), p.in(3)), p.in(4)) }
	for _, r := range rectifiers() {
		dy, where := func(p *prog) value { return p.in(0) }, ""
		if r.open != nil {
			dy = func(p *prog) value { return p.choose(r.open(p, normalized(p, 1)), p.in(0), p.f(0)) }
			where = ", where (y - z)*u - a" + r.passes
		}
		def("vecPixel"+r.name, "p = (x - z)*u - a, all rounded"+r.doc, func(p *prog) { p.out(0, r.forward(p, normalized(p, 0))) })
		def("vecPixelPlus"+r.name, "p = (x - z)*u - a + y, all rounded"+r.doc, func(p *prog) {
			p.out(0, r.forward(p, p.add(normalized(p, 0), p.in(1))))
		})
		def("vecPixelSums"+r.name, "p += x; q += x*(y - z), rounded once"+where, func(p *prog) {
			g := dy(p)
			p.out(0, p.add(p.into(0), g))
			p.out(1, p.fma(g, p.sub(p.in(1), p.in(2)), p.into(1)))
		})
		def("vecPixelBack"+r.name, "p = (u*x - b*(y - z)) - q, all rounded, x"+where, func(p *prog) {
			d := p.sub(p.in(1), p.in(2))
			p.out(0, p.sub(p.sub(p.mul(p.in(3), dy(p)), p.mul(p.in(5), d)), p.into(1)))
		})
	}
}
