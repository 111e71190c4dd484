package autodiff

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Broadcast returns the shape of an elementwise operation's result. As in NumPy, shapes are aligned at their last axis,
// and axes that are missing or have length 1 are repeated. ok is false if two lengths conflict.
func Broadcast(values ...Value) (shape []int, ok bool) {
	for _, v := range values {
		shape = extend(shape, len(v.Shape))
		for i, d := range extend(v.Shape, len(shape)) {
			if d != 1 && shape[i] != 1 && d != shape[i] {
				return nil, false
			}
			shape[i] = max(shape[i], d)
		}
	}
	return shape, true
}

// extend returns a copy of the shape, padded with leading axes of length 1 until it has the given rank.
func extend(shape []int, rank int) []int {
	return append(slices.Repeat([]int{1}, max(rank-len(shape), 0)), shape...)
}

// elementwise adds an elementwise operation to the graph, after broadcasting its operands to a common shape.
func elementwise(op string, r rule, in ...Value) Value {
	shape, _ := Broadcast(in...)
	for i, v := range in {
		in[i] = v.broadcast(shape)
	}
	return in[0].g.add(Step{Op: op, In: in, Shape: shape, rule: r})
}

// withAttributes records an operation's attributes in the step that computes the value, so that converters such as the
// ONNX exporter can read them. It returns the value unchanged.
func (a Value) withAttributes(ints []int, numbers ...float32) Value {
	a.g.steps[a.Step].Ints, a.g.steps[a.Step].Numbers = ints, numbers
	return a
}

// zip sets y[i] to f(a[i], b[i]) for every i.
func zip(y, a, b []float32, f func(a, b float32) float32) {
	for i := range y {
		y[i] = f(a[i], b[i])
	}
}

// flag returns 1 for true and 0 for false.
func flag(on bool) float32 { return choose(on, 1, 0) }

// choose is a branch-free conditional: it returns its second argument if the condition is true, and its third
// otherwise. It selects between the bit patterns as integers, which compiles without a branch. A branch on the elements
// of a mask would often be mispredicted.
func choose(on bool, yes, no float32) float32 {
	bits, other := math.Float32bits(no), math.Float32bits(yes)
	if on {
		bits = other
	}
	return math.Float32frombits(bits)
}

func copyX(c *call)                       { c.Copy(c.y, c.x[0]) }
func copyDY(c *call, _ int, dx []float32) { c.Copy(dx, c.dy) }

func (a Value) identity() Value {
	return elementwise("Identity", rule{forward: copyX, backward: copyDY}, a)
}

// StopGradient returns its operand unchanged, and blocks the gradient in the backward pass.
func (a Value) StopGradient() Value { return elementwise(OpStopGradient, rule{forward: copyX}, a) }

// Add returns a + b.
func (a Value) Add(b Value) Value {
	return elementwise("Add", rule{forward: func(c *call) { c.Add(c.y, c.x[0], c.x[1]) }, backward: copyDY}, a, b)
}

// Sub returns a - b.
func (a Value) Sub(b Value) Value {
	return elementwise("Sub", rule{
		forward: func(c *call) { c.Sub(c.y, c.x[0], c.x[1]) },
		backward: func(c *call, i int, dx []float32) {
			c.Copy(dx, c.dy)
			if i == 1 {
				c.Scale(dx, -1)
			}
		}}, a, b)
}

// Mul returns a * b.
func (a Value) Mul(b Value) Value {
	if y, ok := mulPlanes(a, b); ok {
		return y
	}
	return elementwise("Mul", rule{readsX: true,
		forward:  func(c *call) { c.Mul(c.y, c.x[0], c.x[1]) },
		backward: func(c *call, i int, dx []float32) { c.Mul(dx, c.dy, c.x[1-i]) }}, a, b)
}

// mulPlanes is a fast path of Mul for a factor that is broadcast along the last axes, such as one scale per channel of
// an image. It never materializes the broadcast factor. ok is false if neither operand has that form.
func mulPlanes(a, b Value) (y Value, ok bool) {
	in := []Value{a, b}
	shape, _ := Broadcast(a, b)
	// One operand must already have the size of the result. The other one is the factor.
	whole := slices.IndexFunc(in, func(v Value) bool { return v.Size() == shapes.Size(shape) })
	if whole < 0 {
		return y, false
	}
	factor, each, plane := 1-whole, slices.Clone(shape), 1
	// Collect the trailing axes along which the factor is broadcast. Together they form one plane.
	for axis, own := len(shape)-1, extend(in[factor].Shape, len(shape)); axis >= 0 && own[axis] == 1; axis-- {
		each[axis], plane = 1, plane*shape[axis]
	}
	if plane == 1 {
		return y, false
	}
	in[whole], in[factor] = in[whole].broadcast(shape), in[factor].broadcast(each)
	m := planeFactor{factor: factor, plane: plane}
	return a.g.add(Step{Op: "Mul", In: in, Shape: shape, rule: rule{readsX: true, temp: 2 * shapes.Size(each),
		forward: func(c *call) { m.scale(c, c.y, c.x[whole]) },
		backward: func(c *call, i int, dx []float32) {
			if i == whole {
				m.scale(c, dx, c.dy)
			} else {
				m.dots(c, dx)
			}
		}}}), true
}

// planeFactor describes a product of the form that mulPlanes handles. One operand consists of planes, such as the
// channels of an image, and the other has one scale per plane. The field factor is the index of the operand with the
// scales. The field plane is the number of elements in each plane.
type planeFactor struct{ factor, plane int }

// images returns the image shape that one call of a per-channel kernel handles, and the number of calls that the
// current chunk of records needs. Channels-last data needs one call per record.
func (m planeFactor) images(c *call) (tensor.Channels, int) {
	if !c.last {
		return tensor.Channels{Rows: 1, Count: len(c.x[m.factor]), Plane: m.plane}, 1
	}
	return tensor.Channels{Rows: 1, Count: len(c.x[m.factor]) / c.rows, Plane: m.plane, Last: true}, c.rows
}

func (m planeFactor) scale(c *call, y, x []float32) {
	clear(c.temp)
	shape, calls := m.images(c)
	for i := range calls {
		at := i * shape.Count
		c.ChannelAffine(y[at*m.plane:], x[at*m.plane:], c.x[m.factor][at:], c.temp, shape)
	}
}

// dots computes the gradient of the scales: for each plane, the dot product of the input and the output gradient. It
// reuses the normalization kernel, whose weight gradient is that dot product when the mean is 0 and the divisor is 1.
func (m planeFactor) dots(c *call, dx []float32) {
	shape, calls := m.images(c)
	n := shape.Count
	norm := tensor.ChannelNorm{Channels: shape, Epsilon: 1, Mean: c.temp[:n], Variance: c.temp[:n]}
	clear(norm.Mean)
	for i := range calls {
		at, size := i*n*m.plane, n*m.plane
		norm.X = c.x[1-m.factor][at:][:size]
		c.ChannelNormSums(dx[i*n:], c.temp[n:], c.dy[at:], nil, norm)
	}
}

// Times returns a times a constant.
func (a Value) Times(factor float64) Value { return a.Mul(a.Const(factor)) }

// Plus returns a plus a constant.
func (a Value) Plus(term float64) Value { return a.Add(a.Const(term)) }

// Div returns a / b.
func (a Value) Div(b Value) Value {
	return elementwise("Div", rule{readsX: true, readsY: true,
		forward: func(c *call) { c.Div(c.y, c.x[0], c.x[1]) },
		backward: func(c *call, i int, dx []float32) {
			c.Div(dx, c.dy, c.x[1])
			if i == 1 {
				c.Mul(dx, dx, c.y)
				c.Scale(dx, -1)
			}
		}}, a, b)
}

// Max returns the elementwise maximum of a and b. Where they are equal, each gets half of the gradient.
func (a Value) Max(b Value) Value {
	return extreme("Max", 1, func(c *call) { zip(c.y, c.x[0], c.x[1], func(a, b float32) float32 { return max(a, b) }) }, a, b)
}

// Min returns the elementwise minimum of a and b. Where they are equal, each gets half of the gradient.
func (a Value) Min(b Value) Value {
	return extreme("Min", -1, func(c *call) { zip(c.y, c.x[0], c.x[1], func(a, b float32) float32 { return min(a, b) }) }, a, b)
}

// extreme adds an elementwise maximum (sign 1) or minimum (sign -1) to the graph.
func extreme(op string, sign float32, forward func(*call), a, b Value) Value {
	return elementwise(op, rule{readsX: true, forward: forward,
		backward: func(c *call, i int, dx []float32) {
			zip(dx, c.x[i], c.x[1-i], func(own, other float32) float32 { return choose(own == other, 0.5, flag(sign*own > sign*other)) })
			c.Mul(dx, dx, c.dy)
		}}, a, b)
}

// Greater returns 1 where a > b, and 0 elsewhere.
func (a Value) Greater(b Value) Value {
	return elementwise("Greater", rule{forward: func(c *call) { zip(c.y, c.x[0], c.x[1], func(a, b float32) float32 { return flag(a > b) }) }}, a, b)
}

// Equal returns 1 where a == b, and 0 elsewhere.
func (a Value) Equal(b Value) Value {
	return elementwise("Equal", rule{forward: func(c *call) { zip(c.y, c.x[0], c.x[1], func(a, b float32) float32 { return flag(a == b) }) }}, a, b)
}

// Where selects elementwise between two values, with the receiver as the condition. The result is taken from the first
// argument where the condition is nonzero, and from the second elsewhere.
func (a Value) Where(yes, no Value) Value {
	return elementwise("Where", rule{readsFixed: true, fixed: 1,
		forward: func(c *call) {
			y, yes, no := c.y, c.x[1], c.x[2]
			for k, v := range c.x[0] {
				y[k] = choose(v != 0, yes[k], no[k])
			}
		},
		backward: func(c *call, i int, dx []float32) {
			if i == 1 {
				zip(dx, c.x[0], c.dy, func(v, dy float32) float32 { return choose(v != 0, dy, 0) })
			} else {
				zip(dx, c.x[0], c.dy, func(v, dy float32) float32 { return choose(v != 0, 0, dy) })
			}
		}}, a, yes, no)
}

// Exp returns e^a.
func (a Value) Exp() Value {
	return elementwise("Exp", rule{readsY: true,
		forward:  func(c *call) { c.Exp(c.y, c.x[0]) },
		backward: func(c *call, _ int, dx []float32) { c.Mul(dx, c.dy, c.y) }}, a)
}

// Log returns the natural logarithm.
func (a Value) Log() Value {
	return elementwise("Log", rule{readsX: true,
		forward:  func(c *call) { c.Log(c.y, c.x[0]) },
		backward: func(c *call, _ int, dx []float32) { c.Div(dx, c.dy, c.x[0]) }}, a)
}

// Sqrt returns the square root.
func (a Value) Sqrt() Value {
	return elementwise("Sqrt", rule{readsY: true,
		forward: func(c *call) {
			for i, x := range c.x[0] {
				c.y[i] = float32(math.Sqrt(float64(x)))
			}
		},
		backward: func(c *call, _ int, dx []float32) {
			zip(dx, c.dy, c.y, func(dy, y float32) float32 { return dy / (2 * y) })
		}}, a)
}

// Abs returns the absolute value. Its derivative at 0 is defined as 0.
func (a Value) Abs() Value {
	return elementwise("Abs", rule{readsX: true,
		forward: func(c *call) {
			for i, x := range c.x[0] {
				c.y[i] = max(x, -x)
			}
		},
		backward: func(c *call, _ int, dx []float32) {
			zip(dx, c.dy, c.x[0], func(dy, x float32) float32 { return dy * (flag(x > 0) - flag(x < 0)) })
		}}, a)
}

// Pow raises each element to a constant power. An integer exponent n costs |n| multiplications. The exponent is
// recorded in Step.Numbers.
func (a Value) Pow(exponent float64) Value {
	return elementwise("Pow", rule{readsX: true,
		forward: func(c *call) { c.power(c.y, c.x[0], exponent) },
		backward: func(c *call, _ int, dx []float32) {
			if exponent == 0 {
				clear(dx)
				return
			}
			c.power(dx, c.x[0], exponent-1)
			c.Scale(dx, float32(exponent))
			c.Mul(dx, dx, c.dy)
		}}, a).withAttributes(nil, float32(exponent))
}

func (c *call) power(y, x []float32, exponent float64) {
	if exponent != math.Trunc(exponent) {
		c.Log(y, x)
		c.Scale(y, float32(exponent))
		c.Exp(y, y)
		return
	}
	c.Fill(y, 1)
	for range int(math.Abs(exponent)) {
		c.Mul(y, y, x)
	}
	for i := 0; exponent < 0 && i < len(y); i++ {
		y[i] = 1 / y[i]
	}
}

// Clip clamps each element to the range from low to high. The derivative is 0 at and beyond the two bounds, which are
// recorded in Step.Numbers.
func (a Value) Clip(low, high float32) Value {
	return elementwise("Clip", rule{readsY: true,
		forward: func(c *call) {
			for i, x := range c.x[0] {
				c.y[i] = min(max(x, low), high)
			}
		},
		backward: func(c *call, _ int, dx []float32) {
			for i, y := range c.y {
				dx[i] = 0
				if y > low && y < high {
					dx[i] = c.dy[i]
				}
			}
		}}, a).withAttributes(nil, low, high)
}

// Activate applies an activation function. The slope is passed on to [tensor.Engine.ActForwardSlope], for activations
// that have such a parameter.
func (a Value) Activate(act tensor.Act, slope float32) Value {
	return elementwise(OpActivation, rule{readsX: act.ReadsX(), readsY: !act.ReadsX(),
		forward:  func(c *call) { c.ActForwardSlope(c.y, c.x[0], act, slope) },
		backward: func(c *call, _ int, dx []float32) { c.ActBackwardSlope(dx, c.dy, c.x[0], c.y, act, slope) },
	}, a).withAttributes([]int{int(act)}, slope)
}
