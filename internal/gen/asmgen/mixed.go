package main

import "math"

// mixed defines the elementwise kernels of mixed-precision matrix products. They quantize the operands to int8 and
// scale the integer sums back to float32. In the quantizing kernels, the inputs x, y, z and u are the four values along
// k that are packed into one 32-bit word. See mixedKernel in package tensor for the format.
//
// A rotated row passes through three kernels: one that finds its largest magnitude, vecRowsSquares and vecRowsBytes.
// Together they prefetch the next rows, at about the rate at which memory can deliver them.
func mixed(def define) {
	def("vecRowsTopOfPairs", "total = the greatest |x| + |y| and |z| + |u|", func(p *prog) {
		p.prefetchOnly()
		p.prefetchUpcoming(4)
		p.top(p.word(p.maxMagnitude(p.pairSums(p.steps(false)))))
	})
	def("vecRowsTop", "total = the greatest |x|", func(p *prog) {
		p.prefetchOnly()
		p.prefetchUpcoming(1)
		p.top(p.word(p.abs(p.in(0))))
	})
	def("vecRowsSquares", "p = p + x² + y² + z² + u²", func(p *prog) {
		p.prefetchOnly()
		p.prefetchUpcoming(6)
		squares := p.into(0)
		for _, v := range p.steps(false) {
			squares = p.add(squares, p.mul(v, v))
		}
		p.out(0, squares)
	})
	def("vecUnits", "p = s1 times the value of 1 in a line with the greatest magnitude x + s2 and squares y, q its inverse; s0 is 127/norm", units)
	def("vecTopsOfA", "p = max(p, |s0*x| + |s1*y|, |s2*z| + |s3*u|); q and r sum the squares of each pair, a is their maximum", func(p *prog) {
		p.prefetchOnly("x", "y", "z", "u")
		first, second := p.pairSums(p.steps(true))
		p.out(0, p.max(p.max(first, second), p.into(0)))
		p.squares()
	})
	def("vecTopsOfB", "p = max(p, |s0*x|, |s1*y|, |s2*z|, |s3*u|); q and r sum the squares of each pair, a is their maximum", func(p *prog) {
		p.prefetchOnly("x", "y", "z", "u")
		v := p.steps(true)
		p.out(0, p.max(p.max(p.max(p.abs(v[0]), p.abs(v[1])), p.max(p.abs(v[2]), p.abs(v[3]))), p.into(0)))
		p.squares()
	})
	def("vecRowsBytes", "p = the bytes of round(s0*x) … round(s0*u), each plus 128, xor s4; total is their sum", func(p *prog) {
		p.prefetchOnly()
		p.prefetchUpcoming(6)
		word, sum := p.bytes(p.steps(false), p.ofRow(0, float), true)
		p.out(0, word)
		p.sum(p.fromInt(sum))
	})
	def("vecBytesOfColumns", "p = the bytes of round(s0*x*a) … round(s3*u*a), each plus 128, xor s4; q += their sum", func(p *prog) {
		p.prefetchOnly("x", "y", "z", "u")
		word, sum := p.bytes(p.steps(true), p.in(4), true)
		p.out(0, word)
		p.out(1, p.iadd(p.inWord(outputBase+1), sum))
	})
	def("vecRowsScaleSums", "p = float32(x + s0)*y * s1 + z of integers x and s0", func(p *prog) {
		p.prefetchOnly("p")
		p.out(0, p.fma(p.scaledSum(), p.ofRow(1, float), p.in(2)))
	})
	def("vecRowsAdd", "p += x", func(p *prog) {
		p.prefetchOnly()
		p.out(0, p.add(p.into(0), p.in(0)))
	})
	def("vecRowsQuantizeSums", "p += round(g*s2) in integers, where g = float32(x + s0)*y * s1; total is the greatest |g|", func(p *prog) {
		p.prefetchOnly()
		g := p.mul(p.scaledSum(), p.ofRow(1, float))
		p.top(p.word(p.abs(g)))
		p.out(0, p.iadd(p.inWord(outputBase), p.toInt(p.mul(g, p.scalar(2)))))
	})
}

// units computes the int8 quantization step, and its inverse, for each row of A or column of B. Like boundNorm in
// package tensor, it enlarges the step where necessary to keep sums of products within an int16. For a row or column
// that is not finite, the step is NaN and the inverse is 0.
func units(p *prog) {
	p.prefetchOnly()
	top := p.max(p.f(0x1p-100), p.add(p.in(0), p.scalar(2)))
	norm := p.mul(p.sqrt(p.add(p.in(1), p.f(0x1p-126))), p.scalar(0))
	// Adding top*0 makes the bound NaN if top is not finite.
	bound := p.fma(top, p.f(0), p.max(top, p.min(p.mul(top, p.f(3)), norm)))
	broken := p.notLE(bound, p.f(math.MaxFloat32))

	// The Hadamard rotation turns an outlier into a block of equal magnitudes, whose rounding errors would all have the
	// same sign. To avoid that error, the largest magnitude is quantized to an even integer whenever the norm bound
	// enlarges the step. Otherwise it is quantized to 127.
	most := p.mul(p.div(top, bound), p.f(127))
	nearest := p.fromInt(p.toInt(most))
	floor := p.choose(p.gt(nearest, most), p.sub(nearest, p.f(1)), nearest)
	levels := p.choose(p.gt(bound, top), p.fromInt(p.and(p.toInt(floor), p.bits(^uint32(1)))), p.f(127))

	p.out(0, p.choose(broken, p.f(math.NaN()), p.mul(p.div(top, levels), p.scalar(1))))
	p.out(1, p.choose(broken, p.f(0), p.div(levels, top)))
}

// steps returns the kernel's first four inputs. If scaled is set, input i is multiplied by scalar i.
func (p *prog) steps(scaled bool) (v [4]value) {
	for i := range v {
		v[i] = p.in(i)
		if scaled {
			v[i] = p.mul(v[i], p.scalar(i))
		}
	}
	return v
}

// squares accumulates sums of squares of the kernel's four scaled inputs. The squares of the first two inputs are added
// to the output q, and the other two to the output r. Both sums restart from 0 if the scalar mask s4 is 0. The kernel
// input named "a" tracks the largest sum so far.
func (p *prog) squares() {
	v, greatest := p.steps(true), p.in(4)
	for half := range 2 {
		sum := p.float(p.and(p.word(p.into(1+half)), p.scalarWord(4)))
		sum = p.fma(v[2*half+1], v[2*half+1], p.fma(v[2*half], v[2*half], sum))
		p.out(1+half, sum)
		greatest = p.max(sum, greatest)
	}
	p.back(4, greatest)
}

func (p *prog) pairSums(v [4]value) (first, second value) {
	return p.add(p.abs(v[0]), p.abs(v[1])), p.add(p.abs(v[2]), p.abs(v[3]))
}

// maxMagnitude returns the greater of two magnitudes. If either is not finite, the result is a positive NaN or Inf.
func (p *prog) maxMagnitude(a, b value) value { return p.abs(p.fma(a, p.f(0), p.max(a, b))) }

// bytes multiplies four values by factor, rounds them to integers between -127 and 127, and packs them into one 32-bit
// word. If summed is set, it also returns the sum of the four integers. It rounds by adding 1.5 * 2^23, which leaves
// the integer in the low bits of the float32.
func (p *prog) bytes(v [4]value, factor value, summed bool) (packed, sum value) {
	const zero = 0x4b400080 // the bits of 1.5 * 2^23 + 128
	for i, x := range v {
		b := p.word(p.fma(x, factor, p.f(3<<22+128)))
		if i == 0 {
			packed, sum = b, b
			continue
		}
		packed = p.iadd(packed, p.shl(b, 8*uint32(i)))
		if summed {
			sum = p.iadd(sum, b)
		}
	}
	const excess = (zero - 128) * 0x01010101 % (1 << 32)
	packed = p.addExpr("xor", word, 0, p.isub(packed, p.bits(excess)), p.scalarWord(4))
	if summed {
		sum = p.isub(sum, p.bits(4*zero%(1<<32)))
	}
	return packed, sum
}

func (p *prog) scaledSum() value {
	return p.mul(p.fromInt(p.iadd(p.inWord(0), p.ofRow(0, word))), p.in(1))
}
