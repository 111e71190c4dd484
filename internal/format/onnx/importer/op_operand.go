package importer

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
)

// This file converts arithmetic with a constant, for files whose original PyTorch module could be reconstructed. The
// imported network should have exactly that module's tensors. A scale layer does not achieve that, because it stores
// one number per channel, whatever the constant's shape. Most such arithmetic therefore becomes a plain operation such
// as "add".

// maxInline is the maximum number of elements in a constant that is written inline in a layer's settings, instead of
// being stored as a tensor. A larger constant can only be imported as a tensor, and `lockstep import` warns if the
// PyTorch module's state_dict lacks that tensor.
const maxInline = 16

// operation adds an arithmetic layer of the given kind, such as "add", for a node with one constant input. The second
// argument is the index of that input. It adds nothing and returns false if the file does not describe a PyTorch
// module, or if the constant is unsuitable.
func (o *operator) operation(kind string, known int) bool {
	if o.err != nil || o.im.module == nil || known < 0 {
		return false
	}
	t, x := o.constant(known), o.input(1-known)
	stored, rank := o.im.module.Stores(t.Name), len(x.value.Shape)
	if o.err != nil || t.F32 == nil || len(t.Shape) > rank+1 || !stored && (len(t.F32) > maxInline || !finite(t)) {
		return false
	}
	// A scalar becomes a setting of the layer, unless it is the left operand of a subtraction or a division.
	if !stored && len(t.F32) == 1 && (known == 1 || kind == "add" || kind == "multiply") {
		o.elementwiseOf(x, kind, map[string]any{"value": decimal(t.F32[0])})
		return true
	}
	if !x.batchFirst() || rank == 0 || len(t.Shape) > rank && t.Shape[0] != 1 {
		return false
	}
	in := []variable{o.variable(1 - known)}
	operand := o.operand(t, in[0])
	if len(t.Shape) > 0 { // Drop the constant's leading axis if it lines up with the batch axis.
		operand.value.Shape = t.Shape[max(0, len(t.Shape)-rank):]
	}
	var fields map[string]any
	if kind == "add" {
		fields = map[string]any{"broadcast": true}
	}
	o.emit(kind, fields, nil, slices.Insert(in, known, operand)...)
	return true
}

func finite(t onnx.Tensor) bool {
	return !slices.ContainsFunc(t.F32, func(v float32) bool { return !(math.Abs(float64(v)) <= math.MaxFloat32) })
}

// operand adds a layer that outputs the constant t once for each record of the variable x. An entry of the state_dict
// becomes a parameter layer, and any other constant is written inline.
func (o *operator) operand(t onnx.Tensor, x variable) variable {
	x.value.Shape = x.layerShape
	if !o.im.module.Stores(t.Name) {
		return o.layer("values", map[string]any{"of": fill(len(t.F32), func(i int) any { return decimal(t.F32[i]) })}, nil, x)
	}
	shape := storedShape(t)
	if e, _ := o.im.entry(t); len(e.Value.F32) == len(t.F32) {
		shape = storedShape(e.Value)
	}
	fields := map[string]any{"shape": fill(len(shape), func(i int) any { return int64(shape[i]) })}
	if !o.im.isParameter(t) {
		freeze(fields)
	}
	o.sources = []onnx.Tensor{t}
	return o.layer("parameter", fields, []onnx.Tensor{{Name: "weight", Shape: shape, F32: t.F32}}, x)
}

// isVector reports whether the constant input i can serve as a per-channel scale or bias. If the file does not describe
// a PyTorch module, any constant can. Otherwise it must be a one-dimensional entry of the state_dict with one element
// per channel.
func (o *operator) isVector(i int) bool {
	if o.im.module == nil {
		return true
	}
	t, x := o.constant(i), o.input(1-i)
	e, _ := o.im.entry(t)
	axis, ok := channels(x.value.Shape, t.Shape)
	return ok && o.im.module.Stores(t.Name) && (e.Value.F32 == nil || len(e.Value.Shape) == 1) && x.value.Shape[axis] == len(t.F32)
}
