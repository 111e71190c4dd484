package tensor

// Exp sets y to e^x, with an error of at most 1.1 ulp. y may be x.
func (e *Engine) Exp(y, x []float32) { e.unary("Exp", y, x, e.k.opExp) }

// Log sets y to the natural logarithm of x, with an error of at most 1 ulp. y may be x.
func (e *Engine) Log(y, x []float32) { e.unary("Log", y, x, e.k.opLog) }

// NormalCDF sets y to the cumulative distribution function of the standard normal distribution at x, with an error of
// at most 7.5 ulp. y may be x.
func (e *Engine) NormalCDF(y, x []float32) { e.unary("NormalCDF", y, x, e.k.opNormal) }

func (e *Engine) unary(name string, y, x []float32, op func(*vector)) {
	need(name, "x", len(x), len(y))
	inPlace(name, y, x[:len(y)])
	e.args(y, x)
	e.each(op)
}
