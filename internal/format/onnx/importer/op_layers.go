package importer

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// readers maps each supported ONNX operator to the method that converts it to a layer.
func readers() map[string]func(*operator) {
	same := func(kind string) func(*operator) {
		return func(o *operator) { o.elementwise(kind, nil) }
	}
	return map[string]func(*operator){
		"Conv": (*operator).conv, "ConvTranspose": (*operator).convTranspose,
		"Gemm": (*operator).gemm, "MatMul": (*operator).matMul,
		"Add": (*operator).add, "Sum": (*operator).sum, "Sub": (*operator).sub, "Mul": (*operator).mul, "Div": (*operator).div,
		"BatchNormalization": (*operator).batchNorm, "LayerNormalization": (*operator).layerNorm, "InstanceNormalization": (*operator).instanceNorm,
		"MaxPool":           func(o *operator) { o.pool("max_pool") },
		"AveragePool":       func(o *operator) { o.pool("avg_pool") },
		"GlobalAveragePool": func(o *operator) { o.globalPool("global_avg_pool") },
		"GlobalMaxPool":     func(o *operator) { o.globalPool("global_max_pool") },
		"ReduceMean":        (*operator).reduce, "ReduceMax": (*operator).reduce, "ReduceSum": (*operator).reduce,
		"Resize": (*operator).resize, "Upsample": (*operator).resize,
		"Shape": (*operator).shape, "Flatten": (*operator).flatten, "Reshape": (*operator).reshape,
		"Squeeze":   func(o *operator) { o.squeeze(false) },
		"Unsqueeze": func(o *operator) { o.squeeze(true) },
		"Transpose": (*operator).transpose, "Pad": (*operator).pad, "Gather": (*operator).gather,
		"Concat": (*operator).concat, "Tile": (*operator).tile, "Slice": (*operator).slice, "Split": (*operator).split,
		"SplitToSequence": (*operator).splitToSequence, "SequenceAt": (*operator).sequenceAt,
		"Dropout": (*operator).dropout, "Identity": func(o *operator) { o.setOutput(o.input(0)) }, "Cast": (*operator).cast,
		"LSTM": (*operator).recurrent, "GRU": (*operator).recurrent, "RNN": (*operator).recurrent,
		"LinearClassifier": (*operator).linearClassifier, "LinearRegressor": (*operator).linearRegressor,
		"Scaler": (*operator).scaler, "ArrayFeatureExtractor": (*operator).selectFeatures, "Normalizer": (*operator).normalizer, twoClasses: (*operator).twoClasses,
		"Softmax": func(o *operator) { o.softmax("softmax") }, "LogSoftmax": func(o *operator) { o.softmax("log_softmax") }, "Clip": (*operator).clip,
		"Relu": same("relu"), "Sigmoid": same("sigmoid"), "Tanh": same("tanh"), "Softplus": same("softplus"), "HardSwish": same("hard_swish"),
		"Swish": (*operator).swish, "CastLike": (*operator).castLike,
		"HardSigmoid": (*operator).hardSigmoid, "Gelu": (*operator).gelu,
		"LeakyRelu": func(o *operator) { o.slope("leaky_relu", "slope", 0.01) },
		"Elu":       func(o *operator) { o.slope("elu", "alpha", 1) },
	}
}

// elementwise adds a layer that does not depend on its input's shape or axis order. Any pending reshape or transpose is
// therefore not applied yet, and carries over to the layer's output.
func (o *operator) elementwise(kind string, fields map[string]any) {
	o.elementwiseOf(o.input(0), kind, fields)
}

func (o *operator) elementwiseOf(x variable, kind string, fields map[string]any) {
	y := x
	x.value.Shape, x.channelsLast = x.layerShape, false
	if f := o.layer(kind, fields, nil, x); o.err == nil {
		y.layer, y.value.Tokens, y.layerShape, y.states, y.exclusive = f.layer, f.value.Tokens, f.layerShape, false, true
		o.setOutput(y)
	}
}

func (o *operator) hardSigmoid() {
	alpha, fields := o.float("alpha", 0.2), map[string]any{}
	if beta := o.float("beta", 0.5); beta != 0.5 {
		o.failf("its beta is %v; only 0.5 is supported", beta)
	}
	setUnless(fields, "slope", decimal(alpha), decimal(1./6))
	o.elementwise("hard_sigmoid", fields)
}

func (o *operator) swish() {
	if alpha := o.float("alpha", 1); alpha != 1 {
		o.failf("its alpha is %v; only 1 is supported", alpha)
	}
	o.elementwise("silu", nil)
}

// castLike converts a CastLike node, which casts its first input to the type of its second. Only casts to float are
// supported.
func (o *operator) castLike() {
	if len(o.node.GetInput()) != 2 {
		o.failf("it needs two inputs")
		return
	}
	in := o.node.GetInput()
	if like, ok := o.im.variables[in[1]]; like.value.Tokens > 0 || !ok && o.im.constant[in[1]].F32 == nil {
		o.failf("it converts to a type other than float, which is not supported")
	}
	if _, known := o.im.constant[in[0]]; !known {
		o.setOutput(o.input(0))
		return
	}
	o.im.constant[o.node.GetOutput()[0]] = floats32(o.constant(0))
}

func (o *operator) gelu() {
	if how := o.string("approximate", "none"); how != "none" {
		o.failf("it uses the approximation %q; only the exact function is supported", how)
	}
	o.elementwise("gelu", nil)
}

// slope converts an activation that has an "alpha" attribute, which it stores in the given setting of the layer.
func (o *operator) slope(kind, field string, fallback float32) {
	alpha, fields := o.float("alpha", fallback), map[string]any{}
	if alpha < 0 {
		o.failf("its alpha is %v; a negative one is not supported", alpha)
	}
	setUnless(fields, field, decimal(alpha), decimal(fallback))
	o.elementwise(kind, fields)
}

// rows reshapes each record to a matrix by flattening all axes but the last. Vectors are returned unchanged.
func (o *operator) rows(x variable) variable {
	shape := x.value.Shape
	if len(shape) < 2 {
		return x
	}
	n := shape[len(shape)-1]
	if g := x.layerShape; len(g) == 2 && g[1] == n {
		x.value.Shape = g
	} else if len(shape) > 2 {
		x.value.Shape = []int{shapes.Size(shape) / n, n}
	}
	return x
}

func (o *operator) dense(w onnx.Tensor, bias ...onnx.Tensor) {
	x := o.variable(0)
	if o.err != nil {
		return
	}
	if len(w.Shape) != 2 || len(x.value.Shape) == 0 {
		o.failf("multiplying an input of shape %s by weights of shape %v is not supported", o.im.formatShape(o.im.batchShape(x)), w.Shape)
		return
	}
	shape := slices.Clone(x.value.Shape)
	fields := map[string]any{"units": int64(w.Shape[0])}
	setUnless(fields, "bias", len(bias) > 0, true)
	if f := o.layer("dense", fields, append([]onnx.Tensor{w}, bias...), o.rows(x)); o.err == nil {
		shape[len(shape)-1] = w.Shape[0]
		o.setOutputShape(f, shape)
	}
}

// wantLastAxis records an error unless the node's "axis" attribute selects the last axis, and that is not the batch
// axis.
func (o *operator) wantLastAxis(x variable, fallback int) {
	if axis, last := o.int("axis", fallback), len(x.value.Shape); last == 0 || axis != -1 && axis != last {
		o.failf("its axis is %d; only the last axis of a record is supported", axis)
	}
}

// gemm converts a Gemm node to a dense layer.
func (o *operator) gemm() {
	o.want("transA", 0)
	o.int("broadcast", 1) // Accept and ignore this attribute of opset 6. Later opsets always broadcast the bias.
	if o.float("alpha", 1) != 1 || o.float("beta", 1) != 1 {
		o.failf("its alpha and beta must be 1")
	}
	w := o.weight(1, "weight")
	if o.int("transB", 0) == 0 {
		w = o.transposed(w)
	}
	if o.has(2) {
		o.dense(w, o.vector(2, w))
		return
	}
	o.dense(w)
}

// vector returns the node's constant input i as a bias vector. It must have one element for each row of the weight
// matrix w.
func (o *operator) vector(i int, w onnx.Tensor) onnx.Tensor {
	b := o.weight(i, "bias")
	if len(w.Shape) == 0 || shapes.Size(b.Shape) != w.Shape[0] || len(b.Shape) > 1 && b.Shape[0] != 1 {
		o.failf("its bias has shape %v; expected one value per output", b.Shape)
	}
	b.Shape = []int{shapes.Size(b.Shape)}
	return b
}

func (o *operator) matMul() { o.dense(o.transposed(o.weight(1, "weight"))) }

func (o *operator) dropout() {
	rate := o.float("ratio", 0.5)
	if o.has(1) {
		if t := o.constant(1); len(t.F32) == 1 {
			rate = t.F32[0]
		}
	}
	o.int("seed", 0) // Ignore the seed, which belongs to the original training run.
	if o.has(2) {
		o.constant(2) // Ignore the training_mode input: lockstep's layer drops elements during training, and only then.
	}
	o.elementwise("dropout", map[string]any{"rate": decimal(rate)})
}

// softmax converts a Softmax or LogSoftmax node, which must operate on the last axis. Before opset 13, the default axis
// was 1, and the operator flattened all axes from there on.
func (o *operator) softmax(kind string) {
	x, fallback := o.variable(0), -1
	if o.im.m.Opset < 13 {
		fallback = 1
	}
	o.wantLastAxis(x, fallback)
	o.emit(kind, nil, nil, x)
}

// clip converts a Clip node. A lower bound of 0 without an upper bound becomes a ReLU.
func (o *operator) clip() {
	low, high := o.bound("min", 1, float32(math.Inf(-1))), o.bound("max", 2, float32(math.Inf(1)))
	switch {
	case low == 0 && high >= math.MaxFloat32:
		o.elementwise("relu", nil)
	case low > -math.MaxFloat32 && high < math.MaxFloat32:
		fields := map[string]any{}
		setUnless(fields, "min", decimal(low), 0.0)
		setUnless(fields, "max", decimal(high), 6.0)
		o.elementwise("clip", fields)
	default:
		o.failf("clipping from %v to %v is not supported; it needs both bounds, or a lower bound of 0", low, high)
	}
}

// bound returns one bound of a Clip node. It is an attribute in older opsets, and an input in newer ones.
func (o *operator) bound(name string, input int, fallback float32) float32 {
	if !o.has(input) {
		return o.float(name, fallback)
	}
	t := o.constant(input)
	if len(t.F32) != 1 {
		o.failf("its %s is not one number", name)
		return fallback
	}
	return t.F32[0]
}
