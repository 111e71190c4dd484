package importer

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// This file implements constant folding. ONNX graphs often compute constants from other constants. Most are shapes that
// are derived from the input's shape, or transposed and reshaped copies of stored weights. The importer evaluates those
// nodes while it reads the graph.

// maxComputed is the maximum number of elements in a folded constant. A larger result is allowed only if the constant
// that it is computed from is at least as large.
const maxComputed = 1 << 22

// isConstant reports whether all of the node's inputs are constants. That includes a node without inputs.
func (o *operator) isConstant() bool {
	return !slices.ContainsFunc(o.node.GetInput(), func(name string) bool {
		_, ok := o.im.constant[name]
		return name != "" && !ok
	})
}

// folders maps each ONNX operator to the function that evaluates it on constant inputs.
func folders() map[string]func(*operator) onnx.Tensor {
	arithmetic := func(ints func(a, b int64) int64, floats func(a, b float32) float32) func(*operator) onnx.Tensor {
		return func(o *operator) onnx.Tensor { return o.combine(ints, floats) }
	}
	return map[string]func(*operator) onnx.Tensor{
		"Constant": (*operator).foldConstant, "ConstantOfShape": (*operator).foldFilled, "Range": (*operator).foldRange,
		"Identity": func(o *operator) onnx.Tensor { return o.constant(0) }, "Cast": (*operator).foldCast,
		"Transpose": (*operator).foldTranspose, "Reshape": (*operator).foldReshape, "Expand": (*operator).foldExpand,
		"Squeeze": func(o *operator) onnx.Tensor { return o.foldSqueeze(false) }, "Unsqueeze": func(o *operator) onnx.Tensor { return o.foldSqueeze(true) },
		"Gather": (*operator).foldGather, "Slice": (*operator).foldSlice, "Concat": (*operator).foldConcat, "Where": (*operator).foldWhere,
		"Shape": func(o *operator) onnx.Tensor { return o.shapeOf(o.constant(0).Shape) },
		"Add":   arithmetic(func(a, b int64) int64 { return a + b }, func(a, b float32) float32 { return a + b }),
		"Sub":   arithmetic(func(a, b int64) int64 { return a - b }, func(a, b float32) float32 { return a - b }),
		"Mul":   arithmetic(func(a, b int64) int64 { return a * b }, func(a, b float32) float32 { return a * b }),
		"Div":   arithmetic(func(a, b int64) int64 { return a / b }, func(a, b float32) float32 { return a / b }),
		"Equal": arithmetic(func(a, b int64) int64 { return int64(flag(a == b)) }, nil),
		"Sqrt":  func(o *operator) onnx.Tensor { return o.mapElements(math.Sqrt) }, "Floor": func(o *operator) onnx.Tensor { return o.mapElements(math.Floor) },
	}
}

// fold evaluates a node whose inputs are all constants, and records the result as a new constant.
func (o *operator) fold() {
	f, ok := folders()[o.node.GetOpType()]
	if !ok {
		o.failf("lockstep does not support this operator when all of its inputs are constants")
		return
	}
	o.allowDynamic = true
	t := f(o)
	if o.err == nil && t.Other == "" && len(t.F32)+len(t.I64)+len(t.I32)+len(t.U8) != shapes.Size(t.Shape) {
		o.failf("lockstep does not support this operator for the types and shapes of its constant inputs")
	}
	if o.err != nil {
		return
	}
	if !o.keepsIdentity() {
		t.Name = o.node.GetOutput()[0]
	} else if o.node.GetOpType() == "Transpose" {
		t.Name = o.im.transposedName(t)
	}
	o.im.constant[o.node.GetOutput()[0]] = t
	o.propagateDynamic(t)
}

// keepsIdentity reports whether the result of folding this node is still the same parameter as the node's input. That
// is false for an Identity node that PyTorch wrote, because PyTorch uses such a node for a separate parameter that
// happens to have equal values.
func (o *operator) keepsIdentity() bool {
	op := o.node.GetOpType()
	return slices.Contains([]string{"Transpose", "Reshape", "Squeeze", "Unsqueeze", "Cast"}, op) || op == "Identity" && !o.im.fromPyTorch()
}

func (o *operator) foldConstant() onnx.Tensor {
	if a := o.attribute("value", pb.AttributeProto_TENSOR); a != nil {
		t, err := onnx.Decode(a.GetT())
		if err != nil {
			o.err = err
		}
		return t
	}
	if a := o.attribute("value_float", pb.AttributeProto_FLOAT); a != nil {
		return onnx.Tensor{Shape: []int{}, F32: []float32{a.GetF()}}
	}
	if a := o.attribute("value_int", pb.AttributeProto_INT); a != nil {
		return onnx.Tensor{Shape: []int{}, I64: []int64{a.GetI()}}
	}
	if a := o.attribute("value_ints", pb.AttributeProto_INTS); a != nil {
		return onnx.Tensor{Shape: []int{len(a.GetInts())}, I64: append([]int64{}, a.GetInts()...)}
	}
	if v := o.floats("value_floats"); len(v) > 0 {
		return onnx.Tensor{Shape: []int{len(v)}, F32: v}
	}
	o.failf("it has no value attribute of a supported type")
	return onnx.Tensor{}
}

func (o *operator) foldFilled() onnx.Tensor {
	one := onnx.Tensor{F32: []float32{0}}
	if a := o.attribute("value", pb.AttributeProto_TENSOR); a != nil {
		one, o.err = onnx.Decode(a.GetT())
		if o.err == nil && (shapes.Size(one.Shape) != 1 || one.Other != "") {
			o.failf("its attribute \"value\" must be a single number")
		}
	}
	return o.gatherElements(one, o.intsInput(0), func(int) int { return 0 })
}

func (o *operator) foldRange() onnx.Tensor {
	from, to, step := o.intInput(0), o.intInput(1), o.intInput(2)
	if o.err != nil || step < 1 || min(from, to) < -maxComputed || max(from, to, step) > maxComputed {
		o.failf("a range from %d to %d in steps of %d is not supported", from, to, step)
		return onnx.Tensor{}
	}
	n := max(0, (to-from+step-1)/step)
	return onnx.Tensor{Shape: []int{n}, I64: fill(n, func(i int) int64 { return int64(from + i*step) })}
}

// intInput returns input i, which must be one constant integer.
func (o *operator) intInput(i int) int {
	v := o.intsInput(i)
	if len(v) != 1 {
		o.failf("input %d must be a single integer", i)
		return 0
	}
	return v[0]
}

// foldCast evaluates a Cast of a constant. The result is int64, float32 or bytes, whichever is closest to the requested
// type.
func (o *operator) foldCast() onnx.Tensor {
	t, to := o.constant(0), pb.TensorProto_DataType(o.int("to", 0))
	switch to {
	case pb.TensorProto_FLOAT, pb.TensorProto_DOUBLE:
		return floats32(t)
	case pb.TensorProto_INT64, pb.TensorProto_INT32:
		limit := math.Ldexp(1, 31+32*flag(to == pb.TensorProto_INT64))
		if slices.ContainsFunc(t.F32, func(v float32) bool { return !(math.Abs(float64(v)) < limit) }) ||
			to == pb.TensorProto_INT32 && slices.ContainsFunc(t.I64, func(v int64) bool { return v != int64(int32(v)) }) {
			o.failf("its constant input has a value outside the range of the type %v", to)
		}
		if v := t.F32; v != nil {
			return onnx.Tensor{Shape: t.Shape, I64: fill(len(v), func(i int) int64 { return int64(v[i]) })}
		}
		return onnx.Tensor{Shape: t.Shape, I64: integers(t)}
	case pb.TensorProto_BOOL:
		v := floats32(t).F32
		return onnx.Tensor{Shape: t.Shape, U8: fill(len(v), func(i int) byte { return byte(flag(v[i] != 0)) })}
	default:
		o.failf("casting a constant to type %v is not supported", to)
	}
	return t
}

// floats32 converts a tensor to float32.
func floats32(t onnx.Tensor) onnx.Tensor {
	if t.F32 == nil {
		v := integers(t)
		t = onnx.Tensor{Name: t.Name, Shape: t.Shape, F32: fill(len(v), func(i int) float32 { return float32(v[i]) })}
	}
	return t
}

// integers returns the elements of an integer or boolean tensor as int64.
func integers(t onnx.Tensor) []int64 {
	switch {
	case t.I32 != nil:
		return fill(len(t.I32), func(i int) int64 { return int64(t.I32[i]) })
	case t.U8 != nil:
		return fill(len(t.U8), func(i int) int64 { return int64(t.U8[i]) })
	}
	return t.I64
}

// gatherElements returns a tensor of the given shape, whose i-th element is the source tensor's element at the flat
// index from(i).
func (o *operator) gatherElements(t onnx.Tensor, shape []int, from func(i int) int) onnx.Tensor {
	out, n := onnx.Tensor{Name: t.Name, Shape: shape}, 1
	for _, d := range shape {
		if d < 0 || d > 0 && n > maxRecord/d {
			o.failf("it computes a constant of shape %v, which is invalid or too large", shape)
			return t
		}
		n *= d
	}
	if o.err != nil || n > max(maxComputed, shapes.Size(t.Shape)) {
		o.failf("it computes a constant of shape %v, which is invalid or too large", shape)
		return t
	}
	switch {
	case t.F32 != nil:
		out.F32 = fill(n, func(i int) float32 { return t.F32[from(i)] })
	case t.U8 != nil:
		out.U8 = fill(n, func(i int) byte { return t.U8[from(i)] })
	default:
		v := integers(t)
		out.I64 = fill(n, func(i int) int64 { return v[from(i)] })
	}
	return out
}

// combine applies a binary function elementwise to the node's two constant inputs, with broadcasting.
func (o *operator) combine(ints func(a, b int64) int64, floats func(a, b float32) float32) onnx.Tensor {
	a, b := o.constant(0), o.constant(1)
	shape, ok := broadcast(a.Shape, b.Shape)
	if o.err != nil || !ok || (a.F32 == nil) != (b.F32 == nil) || a.F32 != nil && floats == nil {
		o.failf("it cannot combine constants of shapes %v and %v, because their shapes or types do not match", a.Shape, b.Shape)
		return a
	}
	a, b = o.gatherElements(a, shape, broadcastIndex(shape, a.Shape)), o.gatherElements(b, shape, broadcastIndex(shape, b.Shape))
	if o.err != nil {
		return a
	}
	if a.F32 != nil {
		return onnx.Tensor{Shape: shape, F32: fill(len(a.F32), func(i int) float32 { return floats(a.F32[i], b.F32[i]) })}
	}
	x, y := integers(a), integers(b)
	if o.node.GetOpType() == "Div" && slices.Contains(y, 0) {
		o.failf("it divides an integer by zero")
		return a
	}
	return onnx.Tensor{Shape: shape, I64: fill(len(x), func(i int) int64 { return ints(x[i], y[i]) })}
}

// mapElements applies a function to every element of a float32 constant.
func (o *operator) mapElements(f func(float64) float64) onnx.Tensor {
	t := o.constant(0)
	return onnx.Tensor{Shape: t.Shape, F32: fill(len(t.F32), func(i int) float32 { return float32(f(float64(t.F32[i]))) })}
}

// broadcast returns the shape to which two shapes broadcast under NumPy's rules, and reports whether they are
// compatible.
func broadcast(a, b []int) ([]int, bool) {
	if len(a) < len(b) {
		a, b = b, a
	}
	out, ok := slices.Clone(a), true
	for i, d := range b {
		at := i + len(a) - len(b)
		if out[at] == 1 {
			out[at] = d
		}
		ok = ok && (d == 1 || d == out[at])
	}
	return out, ok
}

// broadcastIndex returns a function that maps a flat index in a broadcast result to the flat index in its source. The
// first argument is the result's shape, and the second is the source's shape.
func broadcastIndex(shape, of []int) func(i int) int {
	return func(i int) int {
		at, stride := 0, 1
		for axis := len(shape) - 1; axis >= len(shape)-len(of); axis-- {
			if d := of[axis-len(shape)+len(of)]; d > 1 {
				at += i % shape[axis] * stride
				stride *= d
			}
			i /= shape[axis]
		}
		return at
	}
}
