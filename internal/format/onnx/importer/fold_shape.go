package importer

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// shapeOf evaluates ONNX's Shape operator for an input of the given shape.
func (o *operator) shapeOf(shape []int) onnx.Tensor {
	from, to := clamp(o.int("start", 0), len(shape)), clamp(o.int("end", len(shape)), len(shape))
	shape = shape[from:max(from, to)]
	return onnx.Tensor{Shape: []int{len(shape)}, I64: fill(len(shape), func(i int) int64 { return int64(shape[i]) })}
}

// clamp limits an index to the range from 0 to n. A negative index counts from the end of the axis, as in Python.
func clamp(at, n int) int {
	if at < 0 {
		at += n
	}
	return min(max(at, 0), n)
}

// foldTranspose reorders the axes of a constant.
func (o *operator) foldTranspose() onnx.Tensor {
	t := o.constant(0)
	rank := len(t.Shape)
	perm := o.ints("perm", fill(rank, func(i int) int { return rank - 1 - i }))
	if sorted := slices.Sorted(slices.Values(perm)); o.err != nil || !slices.Equal(sorted, fill(rank, func(i int) int { return i })) {
		o.failf("its perm %v is not a permutation of the axes of a constant of shape %v", perm, t.Shape)
		return t
	}
	strides, n := make([]int, rank), 1
	for i := rank - 1; i >= 0; i-- {
		strides[i], n = n, n*t.Shape[i]
	}
	shape := fill(rank, func(i int) int { return t.Shape[perm[i]] })
	return o.gatherElements(t, shape, func(i int) int {
		at := 0
		for axis := rank - 1; axis >= 0; axis-- {
			at += i % shape[axis] * strides[perm[axis]]
			i /= shape[axis]
		}
		return at
	})
}

func (o *operator) foldReshape() onnx.Tensor {
	t := o.constant(0)
	t.Shape = o.newShape(t.Shape, o.list("shape", 1))
	return t
}

func (o *operator) foldSqueeze(add bool) onnx.Tensor {
	t := o.constant(0)
	t.Shape = o.squeezed(t.Shape, o.list("axes", 1), add)
	return t
}

func (o *operator) foldExpand() onnx.Tensor {
	t := o.constant(0)
	shape, ok := broadcast(t.Shape, o.intsInput(1))
	if !ok {
		o.failf("a constant of shape %v cannot be broadcast to %v", t.Shape, shape)
		return t
	}
	return o.gatherElements(t, shape, broadcastIndex(shape, t.Shape))
}

// constantAxis validates an axis of a constant tensor, and returns the axis as a non-negative index. It also returns
// the axis's stride in elements.
func (o *operator) constantAxis(t onnx.Tensor, axis int) (at, inner int) {
	if axis < 0 {
		axis += len(t.Shape)
	}
	if axis < 0 || axis >= len(t.Shape) {
		o.failf("a constant of shape %v has no axis %d", t.Shape, axis)
		return 0, 1
	}
	return axis, shapes.Size(t.Shape[axis+1:])
}

func (o *operator) foldGather() onnx.Tensor {
	t, indices := o.constant(0), o.intsInput(1)
	axis, inner := o.constantAxis(t, o.int("axis", 0))
	if o.err != nil {
		return t
	}
	n := t.Shape[axis]
	for i, at := range indices {
		if at < 0 {
			indices[i] = at + n
		}
		if indices[i] < 0 || indices[i] >= n {
			o.failf("index %d is out of range for an axis of length %d", at, n)
			return t
		}
	}
	shape := slices.Concat(t.Shape[:axis], o.constant(1).Shape, t.Shape[axis+1:])
	return o.gatherElements(t, shape, func(i int) int {
		return (i/inner/len(indices)*n+indices[i/inner%len(indices)])*inner + i%inner
	})
}

func (o *operator) foldSlice() onnx.Tensor {
	t := o.constant(0)
	for _, c := range o.sliceRanges(t.Shape, o.list("starts", 1), o.list("ends", 2)) {
		inner, n := shapes.Size(t.Shape[c.axis+1:]), t.Shape[c.axis]
		shape := slices.Clone(t.Shape)
		shape[c.axis] = (max(c.to-c.from, 0) + c.step - 1) / c.step
		t = o.gatherElements(t, shape, func(i int) int {
			return (i/inner/shape[c.axis]*n+c.from+i/inner%shape[c.axis]*c.step)*inner + i%inner
		})
	}
	return t
}

// sliceRange is a strided, half-open range along one axis.
type sliceRange struct{ axis, from, to, step int }

// sliceRanges returns the range that a Slice node selects along each sliced axis, for an input of the given shape.
func (o *operator) sliceRanges(shape, from, to []int) []sliceRange {
	axes, steps := fill(len(from), func(i int) int { return i }), slices.Repeat([]int{1}, len(from))
	if o.has(3) || o.attributes["axes"] != nil {
		axes = o.list("axes", 3)
	}
	if o.has(4) {
		steps = o.intsInput(4)
	}
	if o.err != nil || len(to) != len(from) || len(axes) != len(from) || len(steps) != len(from) {
		o.failf("a slice from %v to %v of axes %v in steps of %v is not supported", from, to, axes, steps)
		return nil
	}
	out := make([]sliceRange, len(from))
	for i, axis := range axes {
		if axis < 0 {
			axis += len(shape)
		}
		if axis < 0 || axis >= len(shape) || steps[i] < 1 || slices.ContainsFunc(out[:i], func(c sliceRange) bool { return c.axis == axis }) {
			o.failf("a slice from %v to %v of axes %v in steps of %v is not supported", from, to, axes, steps)
			return nil
		}
		out[i] = sliceRange{axis, clamp(from[i], shape[axis]), clamp(to[i], shape[axis]), min(steps[i], max(shape[axis], 1))}
	}
	return out
}

// foldConcat concatenates constants, which are usually vectors. All axes before the concatenated axis must have length
// 1.
func (o *operator) foldConcat() onnx.Tensor {
	out := o.constant(0)
	axis, inner := o.constantAxis(out, o.int("axis", 0))
	for i := 1; i < len(o.node.GetInput()); i++ {
		t := o.constant(i)
		if o.err != nil || len(t.Shape) != len(out.Shape) || max(shapes.Size(t.Shape[:axis]), shapes.Size(out.Shape[:axis])) != 1 || shapes.Size(t.Shape[axis+1:]) != inner || (t.F32 == nil) != (out.F32 == nil) {
			o.failf("lockstep cannot concatenate constants of shapes %v and %v with these types along this axis", out.Shape, t.Shape)
			return out
		}
		shape := slices.Clone(out.Shape)
		shape[axis] += t.Shape[axis]
		if shapes.Size(shape) > maxRecord {
			o.failf("it computes a constant of shape %v, which is too large", shape)
			return out
		}
		if t.F32 != nil {
			out = onnx.Tensor{Shape: shape, F32: slices.Concat(out.F32, t.F32)}
		} else {
			out = onnx.Tensor{Shape: shape, I64: slices.Concat(integers(out), integers(t))}
		}
	}
	return out
}

func (o *operator) foldWhere() onnx.Tensor {
	is, a, b := o.constant(0), o.constant(1), o.constant(2)
	shape, ok := broadcast(a.Shape, b.Shape)
	shape, all := broadcast(shape, is.Shape)
	if o.err != nil || !ok || !all || a.F32 != nil || b.F32 != nil {
		o.failf("selecting between these constants, of shapes %v and %v, is not supported", a.Shape, b.Shape)
		return a
	}
	chosen, x, y := o.gatherElements(is, shape, broadcastIndex(shape, is.Shape)), o.gatherElements(a, shape, broadcastIndex(shape, a.Shape)), o.gatherElements(b, shape, broadcastIndex(shape, b.Shape))
	if o.err != nil {
		return a
	}
	i, v, w := integers(chosen), integers(x), integers(y)
	return onnx.Tensor{Shape: shape, I64: fill(len(i), func(at int) int64 {
		if i[at] != 0 {
			return v[at]
		}
		return w[at]
	})}
}
