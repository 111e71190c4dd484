package importer

import (
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// constantInput returns the index of a binary operator's constant input, or -1 if neither input is constant.
func (o *operator) constantInput() int {
	o.int("broadcast", 0) // Accept and ignore this attribute of opset 6. Later opsets broadcast according to the shapes.
	if len(o.node.GetInput()) != 2 {
		o.failf("it has %d inputs; expected 2", len(o.node.GetInput()))
		return -1
	}
	return slices.IndexFunc(o.node.GetInput(), func(name string) bool { _, ok := o.im.constant[name]; return ok })
}

// operands returns the two operands of a binary operator, given their input indices. The first operand depends on the
// network's input, and the second is a constant. Before opset 7, the attribute "axis" aligned the constant's first axis
// with an axis of the other operand. The constant is reshaped to have the same effect.
func (o *operator) operands(i, constant int) (x variable, t onnx.Tensor) {
	x, t = o.input(i), o.constant(constant)
	o.sources = append(o.sources, t)
	for axis := o.int("axis", -1); axis >= 0 && len(t.Shape) <= len(x.value.Shape)-axis; {
		t.Shape = append(slices.Clone(t.Shape), 1)
	}
	if len(t.Shape) > len(o.im.batchShape(x)) {
		o.failf("its constant of shape %v has more axes than its input %s, which is not supported", t.Shape, o.im.formatShape(o.im.batchShape(x)))
	}
	// A channels-last variable needs no transpose if the constant is a scalar or has one value per channel.
	if axis, ok := channels(x.value.Shape, t.Shape); !x.channelsLast || !x.batchFirst() || !ok || len(t.F32) != 1 && axis != len(x.value.Shape)-1 {
		x = o.variable(i)
	}
	return x, t
}

// add converts an Add node. Depending on its operands, it becomes a sum of two variables, the previous layer's bias, a
// position embedding, or a per-channel shift.
func (o *operator) add() {
	known := o.constantInput()
	if o.err != nil || known < 0 {
		o.emit("add", nil, nil, o.variable(0), o.variable(1))
		return
	}
	x, t := o.operands(1-known, known)
	if o.err != nil || o.isVector(known) && o.addBias(x, t) || o.operation("add", known) {
		return
	}
	// A constant with one row per position is a position embedding.
	if shape := x.value.Shape; len(shape) == 2 && len(t.Shape) >= 2 && slices.Equal(t.Shape[len(t.Shape)-2:], shape) && shapes.Size(t.Shape) == shapes.Size(shape) {
		fields := map[string]any{}
		if !o.im.isParameter(t) {
			freeze(fields)
		}
		t.Name, t.Shape = "weight", shape
		o.emit("positions", fields, []onnx.Tensor{t}, o.variable(1-known))
		return
	}
	o.setOutput(o.scale(x, false, scalarTensor(1), t))
}

func (o *operator) sum() { o.emit("add", nil, nil, fill(len(o.node.GetInput()), o.variable)...) }

// sub converts a Sub node. One of its two operands must be a constant.
func (o *operator) sub() {
	known := o.constantInput()
	if o.operation("subtract", known) {
		return
	}
	if o.err == nil && known == 0 {
		x, t := o.operands(1, 0)
		o.setOutput(o.scale(x, false, scalarTensor(-1), t))
		return
	}
	x, t := o.operands(0, 1)
	o.setOutput(o.scale(x, false, scalarTensor(1), scaled(t, func(v float32) float32 { return -v })))
}

func (o *operator) mul() {
	known := o.constantInput()
	if o.err != nil || known < 0 {
		o.emit("multiply", nil, nil, o.variable(0), o.variable(1))
		return
	}
	if !o.isVector(known) && o.operation("multiply", known) {
		return
	}
	x, t := o.operands(1-known, known)
	o.setOutput(o.scale(x, o.im.isParameter(t), t))
}

// div converts a Div node. The divisor must be a constant.
func (o *operator) div() {
	if o.constantInput() == 1 && o.operation("divide", 1) {
		return
	}
	x, t := o.operands(0, 1)
	if slices.ContainsFunc(t.F32, func(v float32) bool { return math.IsInf(float64(1/v), 0) }) {
		o.failf("it divides by zero, or by a number too small to have a reciprocal")
	}
	o.setOutput(o.scale(x, false, scaled(t, func(v float32) float32 { return 1 / v })))
}

func scalarTensor(v float32) onnx.Tensor { return onnx.Tensor{Shape: []int{}, F32: []float32{v}} }

func scaled(t onnx.Tensor, f func(float32) float32) onnx.Tensor {
	if t.F32 != nil {
		t.F32 = fill(len(t.F32), func(i int) float32 { return f(t.F32[i]) })
	}
	return t
}

// addBias handles the sum of x and a constant, by making the constant the bias of the layer that computes x. It reports
// whether that was possible. The layer must have no bias yet, and nothing else may use its output.
func (o *operator) addBias(x variable, t onnx.Tensor) bool {
	if !x.exclusive || x.channelsLast || t.F32 == nil {
		return false
	}
	before := o.im.layers[x.layer]
	biased, given := before.Fields["bias"].(bool)
	if before.Kind != "scale" && !given || biased {
		return false
	}
	// The bias and the layer must be both trained or both frozen. Only PyTorch names biases reliably, so in other files
	// a constant after a dense layer or convolution counts as trained.
	if trained := o.im.isParameter(t) || before.Kind != "scale" && !o.im.fromPyTorch(); trained == before.frozen() {
		return false
	}
	axis, ok := channels(x.value.Shape, t.Shape)
	own := 0 // own is the channel axis in the previous layer's output.
	switch before.Kind {
	case "dense":
		own = len(x.layerShape) - 1
	case "scale":
		axis, _ := before.Fields["axis"].(int64)
		own = int(axis)
	}
	n := x.layerShape[own]
	// The value may have been reshaped since the previous layer computed it. The constant's axis is still that layer's
	// channel axis if both have the same length and stride.
	if !ok || len(t.F32) != n || x.value.Shape[axis] != n || shapes.Size(x.value.Shape[axis+1:]) != shapes.Size(x.layerShape[own+1:]) {
		return false
	}
	delete(before.Fields, "bias")
	if before.Kind == "scale" {
		before.Fields["bias"] = true
	}
	// The bias's name, such as "fc.bias", contains the PyTorch module's name. That makes a better layer name than the
	// name of the MatMul node.
	o.module = module(t.Name)
	if o.module != "" && o.title() == o.module {
		delete(o.im.named, before.Name)
		before.Name = o.im.uniqueName(o.module)
	}
	before.sources = append(before.sources, t)
	before.tensors = append(before.tensors, onnx.Tensor{Name: "bias", Shape: []int{n}, F32: t.F32})
	o.setOutput(x)
	return true
}

// channels returns the axis of a record along which a broadcast constant varies. ok is false unless all other axes of
// the constant have length 1 or are absent.
func channels(record, constant []int) (axis int, ok bool) {
	for len(constant) > len(record) && constant[0] == 1 {
		constant = constant[1:]
	}
	if len(constant) > len(record) {
		return 0, false
	}
	ahead := len(record) - len(constant)
	axis = -1
	for i, d := range constant {
		switch {
		case d == 1:
		case axis >= 0 || d != record[ahead+i]:
			return 0, false
		default:
			axis = ahead + i
		}
	}
	return max(axis, 0), len(record) > 0
}

// scale adds a layer that multiplies each channel by a weight, and optionally adds a bias. The layer is trainable only
// if the boolean argument is true and the weight has one element per channel. Otherwise it is frozen.
func (o *operator) scale(x variable, trained bool, weight onnx.Tensor, bias ...onnx.Tensor) variable {
	if o.err != nil {
		return variable{}
	}
	shape, last := x.value.Shape, x.channelsLast
	if len(shape) == 0 {
		x.value.Shape = []int{1}
	}
	axis, tensors := 0, append([]onnx.Tensor{weight}, bias...)
	for i, t := range tensors {
		at, ok := channels(x.value.Shape, t.Shape)
		if !ok || t.F32 == nil {
			o.failf("lockstep cannot apply its constant of shape %v to records of shape %v; "+
				"the constant must be floating-point, and hold one value, or one for each position of a single axis", t.Shape, shape)
			return variable{}
		}
		if len(t.F32) > 1 {
			axis = at
		}
		tensors[i].Name = []string{"weight", "bias"}[i]
	}
	if x.channelsLast {
		x, axis = x.channelsFirst(), 0
	}
	n := x.value.Shape[axis]
	if axis == 0 && len(x.layerShape) > 0 && x.layerShape[0] == n {
		x.value.Shape = x.layerShape
	}
	// A scale layer stores one number per channel, so repeat a scalar.
	for i, t := range tensors {
		if len(t.F32) == 1 {
			tensors[i].F32 = slices.Repeat(t.F32, n)
		}
		tensors[i].Shape = []int{n}
	}
	fields := map[string]any{}
	setUnless(fields, "axis", int64(axis), int64(0))
	setUnless(fields, "bias", len(bias) > 0, false)
	if !trained || len(weight.F32) != n {
		freeze(fields)
	}
	f := o.layer("scale", fields, tensors, x)
	f.value.Shape, f.channelsLast = shape, last
	return f
}

// module returns the name of the PyTorch module that owns a weight or bias, such as "fc" for "fc.weight". It returns ""
// for other constants.
func module(constant string) string {
	for _, of := range []string{".weight", ".bias"} {
		if name, ok := strings.CutSuffix(originalName(constant), of); ok {
			return name
		}
	}
	return ""
}
