package autodiff

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// GatherShapes returns two shapes for the operation [Value.Gather]: that of its result, and that to which it broadcasts
// its source. The first argument is the source. ok is false if the source is a scalar, or if the leading axes of the
// source and the index cannot be broadcast together.
func GatherShapes(a, index Value) (result, source []int, ok bool) {
	if len(a.Shape) == 0 {
		return nil, nil, false
	}
	rank := max(len(a.Shape), len(index.Shape))
	own := extend(a.Shape, rank)
	if result, ok = Broadcast(a.Reshape(withAxisLength(own, rank-1, 1)...), index); !ok {
		return nil, nil, false
	}
	source = withAxisLength(result, rank-1, own[rank-1])
	// Where several rows of the index read the same source row, that row need not be repeated.
	for axis := rank - 2; axis >= 0 && own[axis] == 1; axis-- {
		source[axis] = 1
	}
	return result, source, true
}

// Gather selects elements along the last axis of the receiver, which has shape (…, n). Both the index and the result
// have shape (…, m). The leading axes are broadcast. An index that is not an integer from 0 to n-1 gives the value 0.
//
// If an element is selected several times, its gradients are summed in the order in which the index lists them.
func (a Value) Gather(index Value) Value {
	shape, source, _ := GatherShapes(a, index)
	n := source[len(source)-1]
	rows := shapes.Size(source) / n
	m := shapes.Size(shape) / rows
	in := []Value{index.repeated(shape).Reshape(rows, m), a.repeated(source).Reshape(rows, n)}
	return a.g.add(Step{Op: OpGather, In: in, Shape: []int{rows, m}, rule: rule{readsFixed: true, fixed: 1,
		forward: func(c *call) {
			for r := range c.rows * rows {
				pick(c.y[r*m:][:m], c.x[1][r*n:][:n], c.x[0][r*m:][:m])
			}
		},
		backward: func(c *call, _ int, dx []float32) {
			clear(dx)
			for r := range c.rows * rows {
				addPicked(dx[r*n:][:n], c.dy[r*m:][:m], c.x[0][r*m:][:m])
			}
		}}}).Reshape(shape...)
}

// repeated broadcasts a value to a shape with an explicit Expand step, so that converters such as the ONNX exporter see
// the broadcast.
func (a Value) repeated(shape []int) Value {
	a = a.Reshape(extend(a.Shape, len(shape))...)
	if slices.Equal(a.Shape, shape) {
		return a
	}
	return a.Expand(shape...)
}

// Index converts a float to an index into n elements. ok is false unless the float is an integer from 0 to n-1.
func Index(v float32, n int) (i int, ok bool) {
	// The conversion of NaN or a huge number depends on the CPU, but every possible result fails one of the checks
	// below.
	i = int(v)
	return i, uint(i) < uint(n) && float32(i) == v
}

func pick(y, x, index []float32) {
	for k, v := range index {
		if i, ok := Index(v, len(x)); ok {
			y[k] = x[i]
		} else {
			y[k] = 0
		}
	}
}

func addPicked(dx, dy, index []float32) {
	for k, v := range index {
		if i, ok := Index(v, len(dx)); ok {
			dx[i] += dy[k]
		}
	}
}
