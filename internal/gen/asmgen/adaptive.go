package main

// adaptive defines the kernels of the RMSprop and Adadelta optimizers. In their formulas, x and p are the old and new
// weights, y is the gradient, and z is the running mean of the squared gradient. The scalars s0 to s4 are the learning
// rate, the weight decay, rho, 1-rho and epsilon.
func adaptive(def define) {
	def("vecRMSProp", "g = y + s1*x; z = s2*z + s3*g²; p = x - s0*(g/(sqrt(z + s5) + s4))", rmsProp(false, false))
	def("vecRMSPropM", "vecRMSProp with momentum s6 in a", rmsProp(false, true))
	def("vecRMSPropC", "vecRMSProp centred by the mean in u", rmsProp(true, false))
	def("vecRMSPropCM", "vecRMSPropC with momentum s6 in a", rmsProp(true, true))
	def("vecAdadelta", "g and z as in vecRMSProp; d = g*sqrt((u + s4)/(z + s4)); u = s2*u + s3*d²; p = x - s0*d", adadelta)
}

func rmsProp(centred, momentum bool) func(p *prog) {
	return func(p *prog) {
		w := p.in(0)
		g := p.add(p.in(1), p.mul(p.scalar(1), w))

		square := p.add(p.movingAverage(2, p.mul(g, g)), p.scalar(5))
		if centred {
			mean := p.movingAverage(3, g)
			// Rounding can make the variance negative, so clamp it to 0. A NaN is preserved.
			square = p.max(p.f(0), p.sub(square, p.mul(mean, mean)))
		}

		d := p.div(g, p.add(p.sqrt(square), p.scalar(4)))
		if momentum {
			d = p.add(p.mul(p.scalar(6), p.in(4)), d)
			p.back(4, p.flushed(d))
		}
		p.out(0, p.sub(w, p.mul(p.scalar(0), d)))
	}
}

func adadelta(p *prog) {
	w := p.in(0)
	g := p.add(p.in(1), p.mul(p.scalar(1), w))

	square := p.movingAverage(2, p.mul(g, g))
	d := p.mul(g, p.sqrt(p.div(p.add(p.in(3), p.scalar(4)), p.add(square, p.scalar(4)))))

	p.movingAverage(3, p.mul(d, d))
	p.out(0, p.sub(w, p.mul(p.scalar(0), d)))
}

// movingAverage updates an exponential moving average in place, and returns the new value. The average is stored in the
// kernel input with the given number. The update is rho*average + (1-rho)*x, with the factors taken from scalars 2 and
// 3.
func (p *prog) movingAverage(input int, x value) value {
	average := p.add(p.mul(p.scalar(2), p.in(input)), p.mul(p.scalar(3), x))
	p.back(input, p.flushed(average))
	return average
}
