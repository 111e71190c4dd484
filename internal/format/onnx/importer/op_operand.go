package importer

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
)

// A scale layer stores one number for each channel, whatever the shape of its operand. So that a network has
// the tensors of its PyTorch module and no others, most arithmetic with a constant becomes an operation instead.

// maxInline is the largest number of elements of a constant that is written into the job.
const maxInline = 16

// operation adds the operation kind of a value and input known, a constant of a module. It reports false,
// and adds nothing, if the file describes no module or the constant does not fit.
func (o *operator) operation(kind string, known int) bool {
	if o.err != nil || o.im.module == nil || known < 0 {
		return false
	}
	t, x := o.constant(known), o.input(1-known)
	stored, rank := o.im.module.Stores(t.Name), len(x.value.Shape)
	if o.err != nil || t.F32 == nil || len(t.Shape) > rank+1 || !stored && (len(t.F32) > maxInline || !finite(t)) {
		return false
	}
	if !stored && len(t.F32) == 1 && (known == 1 || kind == "add" || kind == "multiply") {
		o.elementwiseOf(x, kind, map[string]any{"value": decimal(t.F32[0])})
		return true
	}
	if !x.batchFirst() || rank == 0 || len(t.Shape) > rank && t.Shape[0] != 1 {
		return false
	}
	in := []variable{o.variable(1 - known)}
	operand := o.operand(t, in[0])
	if len(t.Shape) > 0 { // without the batch axis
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

// operand adds a layer that gives the elements of t for each record of x.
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

// isVector reports whether input i may be the weight of a scale or a bias: any constant if the file
// describes no module, else an entry of one axis that is not repeated along another one.
func (o *operator) isVector(i int) bool {
	if o.im.module == nil {
		return true
	}
	t, x := o.constant(i), o.input(1-i)
	e, _ := o.im.entry(t)
	axis, ok := channels(x.value.Shape, t.Shape)
	return ok && o.im.module.Stores(t.Name) && (e.Value.F32 == nil || len(e.Value.Shape) == 1) && x.value.Shape[axis] == len(t.F32)
}
