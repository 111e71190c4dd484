package autodiff

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// GatherShapes returns the shape of a.Gather(index), and that to which it repeats a. ok is false if a has
// no axis, or the axes before the last do not broadcast.
func GatherShapes(a, index Value) (result, source []int, ok bool) {
	if len(a.Shape) == 0 {
		return nil, nil, false
	}
	rank := max(len(a.Shape), len(index.Shape))
	own := extend(a.Shape, rank)
	if result, ok = Broadcast(a.Reshape(with(own, rank-1, 1)...), index); !ok {
		return nil, nil, false
	}
	source = with(result, rank-1, own[rank-1])
	for axis := rank - 2; axis >= 0 && own[axis] == 1; axis-- { // these rows of the index pick from the same row
		source[axis] = 1
	}
	return result, source, true
}

// Gather picks the elements at an index (…, m) from the last axis of a, (…, n). The other axes broadcast. An
// index that is not an integer from 0 to n-1 gives 0. The gradient of an element is summed in the order of the index.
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

// repeated is broadcast as an operation of its own, for converters.
func (a Value) repeated(shape []int) Value {
	if a = a.Reshape(extend(a.Shape, len(shape))...); slices.Equal(a.Shape, shape) {
		return a
	}
	return a.Expand(shape...)
}

// Index converts a number to an index. ok is false unless it is an integer from 0 to n-1.
func Index(v float32, n int) (i int, ok bool) {
	i = int(v) // whatever a CPU makes of NaN or a huge number fails a comparison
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
