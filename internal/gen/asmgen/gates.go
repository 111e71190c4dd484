package main

// The tanh approximation of GELU is x*sigmoid(geluLinear*x + geluCubic*x³).
const (
	geluLinear = 1.5957691216057308 // 2*sqrt(2/pi)
	geluCubic  = 0.044715 * geluLinear
)

// clamp limits x to the range from 0 to high. A NaN is preserved.
func (p *prog) clamp(x value, high float64) value { return p.min(p.f(high), p.max(p.f(0), x)) }

// inside returns whether 0 < x < high.
func (p *prog) inside(x value, high float64) value {
	return p.both(p.gt(x, p.f(0)), p.lt(x, p.f(high)))
}

// gates defines the forward and backward kernels of ReLU6, hard swish, and the tanh approximation of GELU.
func gates(def define) {
	def("vecReLU6", "p = min(6, max(0, x))", func(p *prog) { p.out(0, p.clamp(p.in(0), 6)) })
	def("vecReLU6Back", "p = x where 0 < y < 6, else 0", func(p *prog) { p.out(0, p.choose(p.inside(p.in(1), 6), p.in(0), p.f(0))) })

	sixth := func(p *prog, x value) value { return p.mul(x, p.f(1.0/6)) }
	hard := func(p *prog, x value) value { return p.clamp(p.add(sixth(p, x), p.f(0.5)), 1) }
	def("vecHardSwish", "p = x*min(1, max(0, x/6 + 1/2))", func(p *prog) { p.out(0, p.mul(p.in(0), hard(p, p.in(0)))) })
	def("vecHardSwishBack", "p = x times the derivative of hard swish at y", func(p *prog) {
		gate := hard(p, p.in(1))
		p.out(0, p.mul(p.choose(p.inside(gate, 1), p.add(gate, sixth(p, p.in(1))), gate), p.in(0)))
	})

	soft := func(p *prog, x value) value {
		return p.sigmoid(p.fma(p.f(geluLinear), x, p.mul(p.mul(p.mul(x, x), x), p.f(geluCubic))))
	}
	def("vecGELUTanh", "p = the tanh approximation of GELU at x", func(p *prog) { p.out(0, p.mul(p.in(0), soft(p, p.in(0)))) })
	def("vecGELUTanhBack", "p = x times the derivative of the tanh approximation of GELU at y", func(p *prog) {
		x := p.in(1)
		gate := soft(p, x)
		slope := p.add(p.f(geluLinear), p.mul(p.f(3*geluCubic), p.mul(x, x)))
		p.out(0, p.mul(p.in(0), p.add(gate, p.mul(p.mul(p.mul(x, gate), p.sub(p.f(1), gate)), slope))))
	})
}
