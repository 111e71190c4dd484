package tensor

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

func elementSweeps() []sweep {
	binary := func(name string, op func(e *Engine, dst, a, b []float32), definition func(a, b num) num) sweep {
		return sweep{[]string{name}, 120, func(c *trial) { sweepBinary(c, op, definition) }}
	}
	unary := func(name string, op func(e *Engine, y, x []float32), definition func(x num) num) sweep {
		return sweep{[]string{name}, 150, func(c *trial) { sweepUnary(c, op, definition) }}
	}
	return []sweep{
		binary("Add", (*Engine).Add, num.add),
		binary("Sub", (*Engine).Sub, num.sub),
		binary("Mul", (*Engine).Mul, num.mul),
		binary("Div", (*Engine).Div, num.div),
		unary("Exp", (*Engine).Exp, num.exp),
		unary("Log", (*Engine).Log, num.log),
		unary("NormalCDF", (*Engine).NormalCDF, num.normal),
		{[]string{"ActForward", "ActForwardSlope"}, 400, sweepActForward},
		{[]string{"ActBackward", "ActBackwardSlope"}, 400, sweepActBackward},
		{[]string{"Gate", "GateBackward"}, 100, sweepGate},
		{[]string{"Axpy"}, 120, sweepAxpy},
		{[]string{"Scale"}, 120, sweepScale},
		{[]string{"Fill", "ClearInt", "Copy"}, 120, sweepFillAndCopy},
		{[]string{"AddInt"}, 120, sweepAddInt},
		{[]string{"Dequantise"}, 120, sweepDequantize},
		{[]string{"Drain"}, 120, sweepDrain},
		{[]string{"Sum", "SumSquares"}, 120, sweepSums},
		{[]string{"Dot", "MaxAbs"}, 120, sweepDot},
		{[]string{"DropoutMask", "Uniform"}, 120, sweepUniform},
		{[]string{"Normal"}, 120, sweepNormal},
	}
}

func sweepBinary(c *trial, op func(e *Engine, dst, a, b []float32), definition func(a, b num) num) {
	n := c.length()
	a, b := c.in(n), c.in(n)
	dst := c.over(a)
	if c.r.IntN(8) == 0 {
		b = a
	}
	c.batch(n, func(from, to int) { op(c.e, dst[from:to], a[from:to], b[from:to]) })
	wasA, wasB := c.was(a), c.was(b)
	c.check("dst", dst, 1, func(i int) num { return definition(exact(wasA[i]), exact(wasB[i])) })
}

func sweepUnary(c *trial, op func(e *Engine, y, x []float32), definition func(x num) num) {
	n := c.length()
	x := c.in(n)
	y := c.over(x)
	c.batch(n, func(from, to int) { op(c.e, y[from:to], x[from:to]) })
	was := c.was(x)
	c.check("y", y, 4, func(i int) num { return definition(exact(was[i])) })
}

func (a num) normal() num {
	f := func(x float32) float32 { return scalar(vecNormal, 0, x) }
	return a.function(f, normal64, 0.4, ulpNormal)
}

const (
	geluLinear = 1.5957691216057308
	geluCubic  = 0.044715 * geluLinear
)

func (a num) clamp(high float32) num {
	return num{min(high, max32(0, a.f)), min(float64(high), max(0, a.v)), a.e}
}

func (a num) hardGate() num { return a.mul(exact(1.0 / 6)).add(exact(0.5)).clamp(1) }

func (a num) geluGate() num {
	return fma(exact(geluLinear), a, a.mul(a).mul(a).mul(exact(geluCubic))).sigmoid()
}

// activation draws one, with or without a slope of its own.
func (c *trial) activation() (act Act, slope float32) {
	act = Act(c.i % int(actCount))
	if c.r.IntN(2) == 0 {
		return act, act.slope()
	}
	return act, float32(c.r.IntN(40)) / 16
}

func sweepActForward(c *trial) {
	act, slope := c.activation()
	n := c.length()
	x := c.in(n)
	y := c.over(x)
	c.batch(n, func(from, to int) {
		if slope == act.slope() {
			c.e.ActForward(y[from:to], x[from:to], act)
		} else {
			c.e.ActForwardSlope(y[from:to], x[from:to], act, slope)
		}
	})
	was := c.was(x)
	c.check("y", y, 10, func(i int) num { return exact(was[i]).act(act, slope) })
}

func sweepActBackward(c *trial) {
	act, slope := c.activation()
	n := c.length()
	dy, from := c.in(n), c.in(n)
	dx, x, y := c.over(dy), []float32(nil), []float32(nil)
	if act.ReadsX() {
		x = from
	} else if act != ActNone {
		y = from
	}
	c.batch(n, func(a, b int) {
		x, y := x, y
		if x != nil {
			x = x[a:b]
		}
		if y != nil {
			y = y[a:b]
		}
		if slope == act.slope() {
			c.e.ActBackward(dx[a:b], dy[a:b], x, y, act)
		} else {
			c.e.ActBackwardSlope(dx[a:b], dy[a:b], x, y, act, slope)
		}
	})
	was := c.was(dy)
	c.check("dx", dx, 10, func(i int) num { return exact(was[i]).slope(act, from[i], from[i], slope) })
}

func sweepGate(c *trial) {
	act, n := []Act{ActSiLU, ActGELU, ActGELUTanh, ActSoftplus, ActHardSwish}[c.i%5], c.length()+c.r.IntN(2)*gateRun
	gate, x, dy, y, dgate, dx := c.in(n), c.in(n), c.in(n), c.out(n), c.out(n), c.out(n)
	c.batch(n, func(from, to int) {
		c.e.Gate(y[from:to], gate[from:to], x[from:to], act)
		c.e.GateBackward(dgate[from:to], dx[from:to], dy[from:to], gate[from:to], x[from:to], act)
	})
	c.check("y", y, 10, func(i int) num { return exact(gate[i]).act(act, 1).mul(exact(x[i])) })
	c.check("dx", dx, 10, func(i int) num { return exact(gate[i]).act(act, 1).mul(exact(dy[i])) })
	c.check("dgate", dgate, 10, func(i int) num { return exact(dy[i]).mul(exact(x[i])).slope(act, gate[i], gate[i], 1) })
}

// slope takes a gradient back through an activation by its definition.
func (a num) slope(act Act, x, y, slope float32) num {
	one, v := exact(1), exact(y)
	switch act {
	case ActReLU, ActLeakyReLU, ActELU:
		switch {
		case y > 0:
			return a
		case act == ActReLU:
			return num{}
		case act == ActLeakyReLU:
			return a.mul(exact(slope))
		}
		return a.mul(v.add(exact(slope)))
	case ActSigmoid:
		return a.mul(v.mul(one.sub(v)))
	case ActTanh:
		return a.mul(fma(v.neg(), v, one))
	case ActSiLU:
		v = exact(x)
		s := v.sigmoid()
		return a.mul(fma(v.mul(s), one.sub(s), s))
	case ActReLU6:
		if !(y > 0 && y < 6) {
			return num{}
		}
	case ActHardSwish:
		gate := exact(x).hardGate()
		if gate.f > 0 && gate.f < 1 {
			gate = gate.add(exact(x).mul(exact(1.0 / 6)))
		}
		return gate.mul(a)
	case ActGELUTanh:
		v = exact(x)
		gate, slope := v.geluGate(), exact(geluLinear).add(exact(3*geluCubic).mul(v.mul(v)))
		return a.mul(gate.add(v.mul(gate).mul(one.sub(gate)).mul(slope)))
	case ActSoftplus:
		return a.mul(exact(x).sigmoid())
	case ActGELU:
		v = exact(x)
		// The bell is at most 4 ulp off: one of exp, the others of roundings.
		bell := v.function(func(x float32) float32 { return float32(bell64(float64(x))) }, bell64, 1, 4)
		d := a.mul(fma(v, bell.mul(exact(0.3989422804014327)), v.normal()))
		d.f = scalar(vecGELUBack, 0, a.f, x)
		return d
	}
	return a
}

func sweepAxpy(c *trial) {
	n := c.length()
	dst, x, alpha := c.out(n), c.in(n), c.in(1)[0]
	c.batch(n, func(from, to int) { c.e.Axpy(dst[from:to], alpha, x[from:to]) })
	was := c.was(dst)
	c.check("dst", dst, 1, func(i int) num { return fma(exact(alpha), exact(x[i]), exact(was[i])) })
}

func sweepScale(c *trial) {
	n := c.length()
	dst, alpha := c.out(n), c.in(1)[0]
	c.batch(n, func(from, to int) { c.e.Scale(dst[from:to], alpha) })
	was := c.was(dst)
	c.check("dst", dst, 1, func(i int) num { return exact(was[i]).mul(exact(alpha)) })
}

func sweepFillAndCopy(c *trial) {
	n := c.length()
	x, filled, copied, v := c.in(n), c.out(n), c.out(n), c.in(1)[0]
	cleared := c.outInts(n)
	c.e.Fill(filled, v)
	c.e.ClearInt(cleared)
	c.equalInts(cleared, make([]int32, n))
	c.e.Copy(copied, x)
	c.check("filled", filled, 1, func(i int) num { return exact(v) })
	c.check("copied", copied, 1, func(i int) num { return exact(x[i]) })
}

func sweepAddInt(c *trial) {
	n := c.length()
	dst, q := c.outInts(n), c.ints(n, -1<<31)
	c.batch(n, func(from, to int) { c.e.AddInt(dst[from:to], q[from:to]) })
	want := c.wasInts(dst)
	for i, v := range c.wasInts(q) {
		if got := dst[i]; got != want[i]+v {
			c.t.Fatalf("%s: element %d is %d, want %d", c.what, i, got, want[i]+v)
		}
	}
}

func sweepDequantize(c *trial) {
	n := c.length()
	dst, q, scale := c.out(n), c.ints(n, -1<<31), c.in(1)[0]
	c.batch(n, func(from, to int) { c.e.Dequantise(dst[from:to], q[from:to], scale) })
	c.check("dst", dst, 1, func(i int) num {
		return rounded(float32(q[i]), float64(q[i]), 0).mul(exact(scale))
	})
}

func sweepDrain(c *trial) {
	n := c.length()
	dst, q, factors := c.out(n), c.ints(n, -1<<31), c.in(2)
	drained := c.out(n)
	copy(integers(drained), q)

	c.batch(n, func(from, to int) { c.e.Drain(dst[from:to], integers(drained[from:to]), factors[0], factors[1]) })
	c.check("dst", dst, 1, func(i int) num {
		return rounded(float32(q[i]), float64(q[i]), 0).mul(exact(factors[0])).mul(exact(factors[1]))
	})
	c.check("q", drained, 1, func(int) num { return exact(0) })
}

// sums64 returns a sum in float64, in strided partial sums, with a bound: n roundings
// of at most 2^-53 of all that is added.
func (c *trial) sums64(name string, got float64, x []float32, f func(v float64) float64) {
	c.t.Helper()
	var p [sums]float64
	var all float64
	for i, v := range x {
		p[i%sums] += f(float64(v))
		all += math.Abs(f(float64(v)))
	}
	if want := tree(&p); math.Float64bits(got) != math.Float64bits(want) && (got == got || want == want) {
		c.t.Fatalf("%s: %s is %g, by definition %g", c.what, name, got, want)
	}
	var exactly float64
	for _, v := range x {
		exactly += f(float64(v))
	}
	c.near(name, 0, got, exactly, 2*float64(len(x))*0x1p-53*all)
}

func sweepSums(c *trial) {
	x := c.in(c.length())
	c.sums64("sum", c.e.Sum(x), x, func(v float64) float64 { return v })
	c.sums64("sum of squares", c.e.SumSquares(x), x, func(v float64) float64 { return float64(v * v) })
}

func sweepDot(c *trial) {
	n := c.length()
	x, y := c.in(n), c.in(n)
	dot, top := c.e.Dot(x, y), c.e.MaxAbs(x)
	c.check("dot", []float32{dot}, n, func(int) num {
		return stridedNum(n, func(p num, i int) num { return fma(exact(x[i]), exact(y[i]), p) })
	})
	c.check("greatest", []float32{top}, n, func(int) num {
		var top uint32
		for _, v := range x {
			top = max(top, math.Float32bits(abs32(v)))
		}
		return exact(math.Float32frombits(top))
	})
	c.result(dot)
	c.result(top)
}

// stream draws a place in a stream, near a carry of the counter now and then.
func (c *trial) stream() (s philox.Stream, base uint64) {
	bases := []uint64{0, 3, 1<<34 - 20, 1<<34 - 4000, 5 << 33, 1<<40 + 1}
	return philox.New(c.r.Uint64(), philox.Noise, 1, 2, 3), bases[c.r.IntN(len(bases))]
}

func sweepUniform(c *trial) {
	n := c.length()
	s, base := c.stream()
	keep := float32(c.upTo(16)) / 16
	mask, u := c.out(n), c.out(n)
	c.batch(n, func(from, to int) {
		c.e.DropoutMask(mask[from:to], keep, s, base+uint64(from))
		c.e.Uniform(u[from:to], -1, 2, s, base+uint64(from))
	})
	c.check("mask", mask, 40, func(i int) num {
		if s.Float32(base+uint64(i)) < keep {
			return exact(1).div(exact(keep))
		}
		return num{}
	})
	c.check("uniform", u, 40, func(i int) num { return fma(exact(s.Float32(base+uint64(i))), exact(3), exact(-1)) })
}

func sweepNormal(c *trial) {
	n := c.length()
	s, base := c.stream()
	x := c.out(n)
	c.batch(n/2, func(from, to int) {
		end := 2 * to
		if to == n/2 {
			end = n
		}
		c.e.Normal(x[2*from:end], 0.5, 2, s, base+uint64(2*from))
	})
	c.check("normal", x, 40, func(i int) num {
		even := base + uint64(i-i%2)
		radius := exact(-2).mul(exact(1 - s.Float32(even)).log()).sqrt()
		u := s.Float32(even + 1)
		sin, cos := sincosTurn(u)
		// The argument and the polynomials are right to 4u.
		turn := num{cos, math.Cos(2 * math.Pi * float64(u)), 4 * unitError}
		if i%2 == 1 {
			turn = num{sin, math.Sin(2 * math.Pi * float64(u)), 4 * unitError}
		}
		return fma(exact(2), radius.mul(turn), exact(0.5))
	})
}
