package main

// rectifier is an activation function that can be fused into the batch normalization kernels.
type rectifier struct {
	name string
	doc  string // doc is appended to the description of the forward kernels.
	// passes is text for the documentation of the backward kernels. It describes the inputs for which the gradient is
	// nonzero.
	passes  string
	forward func(p *prog, x value) value
	// open computes whether the gradient passes through the activation at x. It is nil if the gradient always passes.
	open func(p *prog, x value) value
}

func rectifiers() []rectifier {
	return []rectifier{
		{forward: func(_ *prog, x value) value { return x }},
		{"ReLU", "; of it max(0, p)", " > 0", func(p *prog, x value) value { return p.max(p.f(0), x) },
			func(p *prog, x value) value { return p.gt(x, p.f(0)) }},
		{"ReLU6", "; of it min(6, max(0, p))", " is between 0 and 6", func(p *prog, x value) value { return p.clamp(x, 6) },
			func(p *prog, x value) value { return p.inside(x, 6) }},
	}
}

// planes defines the batch normalization kernels that process one channel (plane) of a channels-first image. They
// recompute the centered input x - s0 where they need it, which is cheaper than reading it from memory. The forward and
// backward kernels have a variant for every fused activation.
func planes(def define) {
	def("vecSquares", "part 0 += (x - s0)², rounded once", func(p *prog) {
		d := p.sub(p.in(0), p.scalar(0))
		p.sumProduct(d, d)
	})
	normalized := func(p *prog, in, shift int) value {
		return p.sub(p.mul(p.sub(p.in(in), p.scalar(0)), p.scalar(1)), p.scalar(shift))
	}
	pixels(def)
	for _, r := range rectifiers() {
		// dy returns the gradient before the activation. It recomputes the normalized value from the layer's input,
		// which is faster than reading the saved output.
		dy := func(p *prog, shift int) value {
			if r.open == nil {
				return p.in(0)
			}
			return p.choose(r.open(p, normalized(p, 1, shift)), p.in(0), p.f(0))
		}
		where := func(shift string) string {
			if r.open == nil {
				return ""
			}
			return ", where (y - s0)*s1 - " + shift + r.passes
		}
		def("vecPlane"+r.name, "p = (x - s0)*s1 - s2, all rounded"+r.doc, func(p *prog) { p.out(0, r.forward(p, normalized(p, 0, 2))) })
		def("vecPlanePlus"+r.name, "p = (x - s0)*s1 - s2 + y, all rounded"+r.doc, func(p *prog) {
			p.out(0, r.forward(p, p.add(normalized(p, 0, 2), p.in(1))))
		})
		def("vecPlaneSums"+r.name, "part 0 += x; part 1 += x*(y - s0), rounded once"+where("s2"), func(p *prog) {
			g := dy(p, 2)
			p.sum(g)
			p.sumProduct(g, p.sub(p.in(1), p.scalar(0)))
		})
		def("vecPlaneBack"+r.name, "p = (s1*x - s2*(y - s0)) - s3, all rounded, x"+where("s4"), func(p *prog) {
			d := p.sub(p.in(1), p.scalar(0))
			p.out(0, p.sub(p.sub(p.mul(p.scalar(1), dy(p, 4)), p.mul(p.scalar(2), d)), p.scalar(3)))
		})
	}
}
