package augment

import "math"

// The functions in this file give bit-identical results on every machine, unlike those in package math. Their relative
// error is below 1e-14. For sine and cosine, that bound is on the absolute error.
//
// They differ from the functions in internal/numerics/detmath in their last bits. The pixels of augmented images depend
// on those bits, so replacing the functions would require a new edition (numerics version).

// log returns the natural logarithm of x > 0. It uses the series of the inverse hyperbolic tangent.
func log(x float64) float64 {
	m, e := math.Frexp(x)
	if m < math.Sqrt2/2 {
		m, e = 2*m, e-1
	}
	s := (m - 1) / (m + 1) // |s| < 0.172, so the series converges quickly.
	square := float64(s * s)
	sum := 0.0
	for k := 23; k > 0; k -= 2 {
		sum = float64(sum*square) + 1/float64(k)
	}
	return float64(2*float64(s*sum)) + float64(float64(e)*math.Ln2)
}

// exp returns e^x, by the Taylor series about the nearest multiple of ln 2.
func exp(x float64) float64 {
	if x < -700 {
		return 0
	}
	n := math.Floor(x/math.Ln2 + 0.5)
	r := x - float64(n*math.Ln2) // |r| < 0.35, so the series converges quickly.
	sum := 1.0
	for k := 14; k > 0; k-- {
		sum = 1 + float64(float64(r/float64(k))*sum)
	}
	return math.Ldexp(sum, int(n))
}

// sinCosPi returns sine and cosine of pi*x for -1 <= x <= 1, by the Taylor series about
// the nearest multiple of pi/2.
func sinCosPi(x float64) (sin, cos float64) {
	quarters := math.Floor(float64(2*x) + 0.5)
	a := float64(math.Pi * (x - float64(quarters/2)))
	square := float64(a * a) // This is at most 0.62, so the series converge quickly.
	sin, cos = 1, 1
	for k := 16; k > 0; k -= 2 {
		sin = 1 - float64(float64(square/float64(k*(k+1)))*sin)
		cos = 1 - float64(float64(square/float64(k*(k-1)))*cos)
	}
	sin = float64(a * sin)
	switch (int(quarters) + 4) % 4 {
	case 1:
		return cos, -sin
	case 2:
		return -sin, -cos
	case 3:
		return -cos, sin
	}
	return sin, cos
}

// normal maps a random word to a sample of the standard normal distribution. It evaluates the inverse CDF at
// (w+1/2)/2^32, to 7 significant digits.
//
// Source: M. Wichura, "Algorithm AS 241: the percentage points of the normal distribution", Applied Statistics 37,
// 1988. This is the 7-digit version.
func normal(w uint32) float64 {
	p := float64((float64(w) + 0.5) * 0x1p-32)
	q := p - 0.5
	if math.Abs(q) <= 0.425 {
		r := 0.180625 - float64(q*q)
		return q * polynomial(r, 59.109374720, 159.29113202, 50.434271938, 3.3871327179) /
			polynomial(r, 67.187563600, 78.757757664, 17.895169469, 1)
	}
	// r is at most 4.8, so the algorithm's separate approximation for the far tails is not needed.
	r := math.Sqrt(-log(min(p, 1-p)))
	r -= 1.6
	x := polynomial(r, 0.17023821103, 1.3067284816, 2.7568153900, 1.4234372777) /
		polynomial(r, 0, 0.12021132975, 0.73700164250, 1)
	return math.Copysign(x, q)
}

// polynomial is ((a*x + b)*x + c)*x + d.
func polynomial(x, a, b, c, d float64) float64 {
	return d + float64(x*(c+float64(x*(b+float64(x*a)))))
}
