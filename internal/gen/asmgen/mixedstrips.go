package main

// mixedStrips defines the kernels that rotate and quantize a strip of columns of the right matrix in a mixed-precision
// product. mixed_strips.go in package tensor calls them.
func mixedStrips(def define) {
	def("vecSignedButterflies", "p, q, r, a = the Hadamard transform of s0*x, s1*y, s2*z, s3*u", func(p *prog) {
		p.prefetchOnly("x", "y", "z", "u")
		v := p.butterflies(p.steps(true))
		for i := range 3 {
			p.out(i, v[i])
		}
		p.back(4, v[3])
	})
	def("vecButterflies", "x, y, z, u = their Hadamard transform", func(p *prog) {
		p.prefetchOnly()
		for i, v := range p.butterflies(p.steps(false)) {
			p.back(i, v)
		}
	})
	def("vecGroupBounds", "p = max(p, |x|, |y|, |z|, |u|) without NaN; q = q + x² + y² + z² + u²", func(p *prog) {
		p.prefetchOnly()
		top, squares := p.into(0), p.into(1)
		for _, v := range p.steps(false) {
			top = p.max(p.abs(v), top)
			squares = p.add(squares, p.mul(v, v))
		}
		p.out(0, top)
		p.out(1, squares)
	})
	def("vecJoinBounds", "p = max(x, p), or NaN if p or y is; q = max(y, q) of y >= 0", func(p *prog) {
		p.prefetchOnly()
		p.out(0, p.add(p.max(p.in(0), p.into(0)), p.min(p.f(0), p.in(1))))
		p.out(1, p.max(p.in(1), p.into(1)))
	})
	def("vecBytesOfStrip", "p = the bytes of round(x*a) … round(u*a), each plus 128, xor s4", func(p *prog) {
		p.prefetchOnly()
		word, _ := p.bytes(p.steps(false), p.in(4), false)
		p.out(0, word)
	})
}

// butterflies returns the Hadamard transform of four values. It applies the butterflies of distance 1 first, and then
// those of distance 2.
func (p *prog) butterflies(v [4]value) [4]value {
	a, b := p.add(v[0], v[1]), p.sub(v[0], v[1])
	c, d := p.add(v[2], v[3]), p.sub(v[2], v[3])
	return [4]value{p.add(a, c), p.add(b, d), p.sub(a, c), p.sub(b, d)}
}
