package autodiff

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Reductions keep the reduced axis with length 1, so that the result broadcasts against the operand.

// Sum returns the sum along an axis. Step.Ints records the axis.
func (a Value) Sum(axis int) Value {
	shape := withAxisLength(a.Shape, axis, 1)
	return a.scatter("ReduceSum", shape, broadcastView(shape, a.Shape)).withAttributes([]int{axis})
}

// Mean averages along an axis.
func (a Value) Mean(axis int) Value { return a.Sum(axis).Div(a.Const(float64(a.Shape[axis]))) }

// reduce adds a reduction to the graph. The reduction's rule works on contiguous rows, so the axis is first transposed
// to the end.
func (a Value) reduce(op string, axis int, r rule) Value {
	shape, last := withAxisLength(a.Shape, axis, 1), len(a.Shape)-1
	if axis < last {
		a = a.Reshape(shapes.Size(a.Shape[:axis]), a.Shape[axis], shapes.Size(a.Shape[axis+1:])).Transpose(0, 2, 1)
		last = 2
	}
	return a.g.add(Step{Op: op, In: []Value{a}, Shape: withAxisLength(a.Shape, last, 1), Ints: []int{last}, rule: r}).Reshape(shape...)
}

// ReduceMax returns the largest element along an axis. Tied elements share the gradient equally. The reduced axis is
// first moved to the end, so Step.Ints records the last axis.
func (a Value) ReduceMax(axis int) Value {
	n := a.Shape[axis]
	return a.reduce("ReduceMax", axis, rule{readsX: true, readsY: true,
		forward: func(c *call) {
			for r := range c.y {
				c.y[r] = slices.Max(c.x[0][r*n:][:n])
			}
		},
		backward: func(c *call, _ int, dx []float32) {
			for r, y := range c.y {
				row, count := dx[r*n:][:n], float32(0)
				for i, x := range c.x[0][r*n:][:n] {
					row[i] = flag(x == y)
					count += row[i]
				}
				c.Scale(row, c.dy[r]/count)
			}
		}})
}

// LogSumExp returns log(sum(exp(a))) along an axis, without overflow. The reduced axis is first moved to the end, so
// Step.Ints records the last axis.
func (a Value) LogSumExp(axis int) Value {
	n := a.Shape[axis]
	return a.reduce("ReduceLogSumExp", axis, rule{readsX: true,
		forward: func(c *call) { c.RowLogSumExp(c.y, c.x[0], len(c.y), n) },
		backward: func(c *call, _ int, dx []float32) {
			c.RowSoftmax(dx, c.x[0], len(c.dy), n)
			for r, dy := range c.dy {
				c.Scale(dx[r*n:][:n], dy)
			}
		}})
}

// largeLogSum is the threshold for normalizing a row of LogSoftmax twice. At this magnitude, the float32 rounding error
// of a log-sum-exp changes the softmax probabilities by 0.1 %.
const largeLogSum = 1 << 14

// LogSoftmax returns the logarithm of Softmax. Rows of very large magnitude, such as masked scores, are normalized a
// second time to remove the rounding error of the first pass.
func (a Value) LogSoftmax() Value {
	last := len(a.Shape) - 1
	n, y := a.Shape[last], a.Sub(a.LogSumExp(last))
	a.g.steps[y.Step].rule.forward = func(c *call) {
		c.Sub(c.y, c.x[0], c.x[1])
		for at := 0; at < len(c.y); at += n {
			if size := max(c.x[1][at], -c.x[1][at]); size >= largeLogSum && size <= math.MaxFloat32 {
				row := c.y[at:][:n]
				c.RowLogSumExp(c.temp[:1], row, 1, n)
				for i := range row {
					row[i] -= c.temp[0]
				}
			}
		}
	}
	a.g.steps[y.Step].rule.temp = 1
	return y
}

// Softmax returns exp(a) / sum(exp(a)) along the last axis.
func (a Value) Softmax() Value {
	n := a.Shape[len(a.Shape)-1]
	return elementwise("Softmax", rule{readsY: true,
		forward:  func(c *call) { c.RowSoftmax(c.y, c.x[0], len(c.y)/n, n) },
		backward: func(c *call, _ int, dx []float32) { c.RowSoftmaxBackward(dx, c.dy, c.y, len(dx)/n, n) }}, a)
}

// OneHot converts indices of shape (…, 1) to one-hot vectors of shape (…, n).
func (a Value) OneHot(n int) Value {
	indices := make([]float64, n)
	for i := range indices {
		indices[i] = float64(i)
	}
	return a.Equal(a.Const(indices...))
}

// MatMul is a batched matrix product of operands with shapes (…, m, k) and (…, k, n). Their leading axes must be equal.
func (a Value) MatMul(b Value) Value {
	last := len(a.Shape) - 1
	m, k, n := a.Shape[last-1], a.Shape[last], b.Shape[last]
	shape := withAxisLength(a.Shape, last, n)
	product := func(c *call, y, a, b []float32, g tensor.Gemm) {
		c.GemmBatch(y, a, b, g, len(y)/(g.M*g.N), g.M*g.N, g.M*g.K, g.K*g.N)
	}
	return a.g.add(Step{Op: "MatMul", In: []Value{a, b}, Shape: shape, rule: rule{readsX: true, macs: shapes.Size(shape) * k,
		forward: func(c *call) { product(c, c.y, c.x[0], c.x[1], tensor.Gemm{M: m, N: n, K: k}) },
		backward: func(c *call, i int, dx []float32) {
			if i == 0 {
				product(c, dx, c.dy, c.x[1], tensor.Gemm{M: m, N: k, K: n, TransB: true})
			} else {
				product(c, dx, c.x[0], c.dy, tensor.Gemm{M: k, N: n, K: m, TransA: true})
			}
		}}})
}
