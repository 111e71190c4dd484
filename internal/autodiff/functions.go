package autodiff

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
)

// This file contains functions that are rare in neural networks, and therefore have no SIMD kernels of their own.

// apply sets y to f(x), computed in float64.
func apply(y, x []float32, f func(float64) float64) {
	for i := range y {
		y[i] = float32(f(float64(x[i])))
	}
}

// Floor rounds down to an integer.
func (a Value) Floor() Value {
	return elementwise("Floor", rule{forward: func(c *call) { apply(c.y, c.x[0], math.Floor) }}, a)
}

// Sin returns the sine.
func (a Value) Sin() Value { return a.function("Sin", detmath.Sin, detmath.Cos) }

// Cos returns the cosine.
func (a Value) Cos() Value {
	return a.function("Cos", detmath.Cos, func(x float64) float64 { return -detmath.Sin(x) })
}

func (a Value) function(op string, f, derivative func(float64) float64) Value {
	return elementwise(op, rule{readsX: true,
		forward: func(c *call) { apply(c.y, c.x[0], f) },
		backward: func(c *call, _ int, dx []float32) {
			apply(dx, c.x[0], derivative)
			c.Mul(dx, dx, c.dy)
		}}, a)
}

// Erf returns the error function, with a relative error below 3e-7.
func (a Value) Erf() Value {
	return elementwise("Erf", rule{readsX: true,
		forward: func(c *call) {
			c.gaussian(c.y, c.x[0])
			zip(c.y, c.x[0], c.y, erf)
		},
		backward: func(c *call, _ int, dx []float32) {
			c.gaussian(dx, c.x[0])
			c.Scale(dx, 2/math.SqrtPi)
			c.Mul(dx, dx, c.dy)
		}}, a)
}

// gaussian sets y to exp(-x²).
func (c *call) gaussian(y, x []float32) {
	c.Mul(y, x, x)
	c.Scale(y, -1)
	c.Exp(y, y)
}

// erf returns the error function of x. The second argument must be exp(-x²). For |x| < 1 it uses the Taylor series, and
// otherwise formula 7.1.26 of M. Abramowitz, I. Stegun, "Handbook of Mathematical Functions", 1964.
func erf(x, gaussian float32) float32 {
	z, sum := math.Abs(float64(x)), 0.0
	if z < 1 {
		for _, term := range [...]float64{1. / 76204800, 1. / 6894720, 1. / 685440, 1. / 75600, 1. / 9360, 1. / 1320, 1. / 216, 1. / 42, 1. / 10, 1. / 3, 1} {
			sum = term - float64(z*z*sum)
		}
		return float32(2 / math.SqrtPi * float64(x) * sum)
	}
	t := 1 / (1 + float64(0.3275911*z))
	for _, term := range [...]float64{1.061405429, -1.453152027, 1.421413741, -0.284496736, 0.254829592} {
		sum = float64((sum + term) * t)
	}
	return float32(math.Copysign(1-float64(sum*float64(gaussian)), float64(x)))
}
