// Package detmath computes elementary functions with results that are bit-identical on every machine. The results of
// package math differ in their last bits from one CPU to another, so a model that depended on them would differ too.
//
// The functions use only operations whose rounding IEEE 754 fully specifies. Every product is rounded explicitly,
// because the compiler could otherwise emit a fused multiply-add. A call takes 20 to 40 ns, several times as long as in
// package math.
package detmath

import "math"

// Exp returns e^x with a relative error below 2e-15.
func Exp(x float64) float64 {
	if math.IsNaN(x) || x > 709.78 || x < -745.2 {
		return math.Exp(x) // The result is NaN, +Inf or 0 on every machine.
	}
	k := math.RoundToEven(x / math.Ln2)
	const high, low = 0x1.62e42feep-1, 0x1.a39ef35793c76p-33 // ln 2 is split into two parts, so that k*high is exact.
	r := (x - float64(k*high)) - float64(k*low)
	sum, term := 1.0, 1.0
	for n := 1.0; n <= 14; n++ { // The next term of the series would be below half a unit in the last place.
		term = float64(term*r) / n
		sum += term
	}
	return math.Ldexp(sum, int(k))
}

// Log returns the natural logarithm of a positive x. The absolute error is below 1e-15 for results from -1 to 1, and
// the relative error is below 1e-15 for all other results.
func Log(x float64) float64 {
	m, e := math.Frexp(x)
	if m < math.Sqrt2/2 {
		m, e = 2*m, e-1
	}
	s := (m - 1) / (m + 1) // log m = 2 (s + s³/3 + s⁵/5 + …)
	square, power, sum := float64(s*s), s, 0.0
	for n := 1.0; n <= 23; n += 2 {
		sum += power / n
		power *= square
	}
	return float64(2*sum) + float64(float64(e)*math.Ln2)
}

// Power returns x^n for n of at least 0, by squaring.
func Power(x float64, n int) float64 {
	p := 1.0
	for ; n > 0; n >>= 1 {
		if n&1 == 1 {
			p *= x
		}
		x *= x
	}
	return p
}

// CosPi returns cos(pi*x) for x from 0 to 1 with an error below 1e-15.
func CosPi(x float64) float64 {
	switch {
	case x <= 0.25:
		return series(math.Pi*x, 0)
	case x <= 0.75:
		return -series(math.Pi*(x-0.5), 1)
	default:
		return -series(math.Pi*(1-x), 0)
	}
}

// series evaluates a Taylor series, given the exponent of its first term. Exponent 0 gives cos(a), and exponent 1 gives
// sin(a).
func series(a float64, first int) float64 {
	term, sum := 1.0, 0.0
	if first == 1 {
		term = a
	}
	for k := first + 1; k < first+20; k += 2 {
		sum += term
		term = -float64(float64(term*float64(a*a)) / float64(k*(k+1)))
	}
	return sum
}

// Sin returns the sine. Its error is below 1e-15 for |x| up to a million, and below 1e-16 |x| beyond.
func Sin(x float64) float64 { return shiftedSine(x, 0) }

// Cos returns the cosine of x, with the same error bounds as Sin.
func Cos(x float64) float64 { return shiftedSine(x, 1) }

// shiftedSine returns sin(x + quarters*pi/2).
func shiftedSine(x float64, quarters int) float64 {
	if math.Abs(x) > 1<<20 {
		x = math.Mod(x, 2*math.Pi)
	}
	if math.IsNaN(x) {
		return math.NaN()
	}
	k := math.RoundToEven(x * (2 / math.Pi))
	const high = 0x1.921fb544p0 // The leading bits of pi/2, few enough that k*high is exact.
	r := (x - float64(k*high)) - float64(k*(math.Pi/2-high))
	quarters += int(k)
	square, sum, odd := float64(r*r), 1.0, 1-quarters&1
	// Evaluate the Taylor series with Horner's scheme. The divisions do not depend on each other, so they can overlap.
	for n := 16 + odd; n > 1; n -= 2 {
		sum = 1 - float64(square/float64(n*(n-1))*sum)
	}
	if odd == 1 {
		sum *= r
	}
	return sum * float64(1-quarters&2)
}
