package exporter

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// operators maps each kind of layer to the method that exports it. A layer that is composed of autodiff primitives
// needs an entry only if ONNX has a better representation than those primitives.
func operators() map[string]func(*layer) {
	return map[string]func(*layer){
		"dense": (*layer).dense, "conv1d": (*layer).conv1d, "conv2d": (*layer).conv, "conv_transpose2d": (*layer).convTranspose,
		"max_pool": func(l *layer) { l.pool("MaxPool") },
		"avg_pool": func(l *layer) {
			l.pool("AveragePool", onnx.AttrInt("count_include_pad", flag(l.Bool("count_include_pad"))))
		},
		"global_avg_pool": func(l *layer) { l.globalPool("GlobalAveragePool", "mean") },
		"global_max_pool": func(l *layer) { l.globalPool("GlobalMaxPool", "max") },
		"sequence_pool":   (*layer).sequencePool,
		"pack":            func(l *layer) { l.last("Identity", l.in[1:]) },
		"unpack":          (*layer).unpack,
		"upsample":        (*layer).upsample,
		"flatten":         func(l *layer) { l.last("Flatten", l.in, onnx.AttrInt("axis", 1)) },
		"reshape":         func(l *layer) { l.reshapePositions(l.in[0], l.out, l.shape) },

		"piecewise_linear": (*layer).piecewise, "ensemble_head": (*layer).ensembleHead,

		"dropout":         func(l *layer) { l.last("Dropout", []string{l.in[0], l.number("rate", float32(l.Float("rate")))}) },
		"spatial_dropout": func(l *layer) { l.last("Identity", l.in) },
		"gaussian_noise":  func(l *layer) { l.last("Identity", l.in) },
		"gaussian_sample": (*layer).sample,

		"add": (*layer).add, "to_numbers": func(l *layer) { l.last("Cast", l.in, onnx.AttrInt("to", int(pb.TensorProto_FLOAT))) },

		"batch_norm": (*layer).batchNorm, "layer_norm": (*layer).layerNorm, "group_norm": (*layer).groupNorm,
		"embedding": (*layer).embedding, "positions": (*layer).positions, "attention": (*layer).attention,
		"rms_norm": (*layer).rmsNorm, "token_types": (*layer).tokenTypes, "dot_product_attention": (*layer).dotProductAttention,
		"class_token": (*layer).classToken, "relative_bias": (*layer).relativeBias,
		"rnn": (*layer).recurrent, "lstm": (*layer).recurrent, "gru": (*layer).recurrent,

		"log_softmax": func(l *layer) { l.last("LogSoftmax", l.in, onnx.AttrInt("axis", -1)) },
		"relu":        func(l *layer) { l.last("Relu", l.in) },
		"sigmoid":     func(l *layer) { l.last("Sigmoid", l.in) },
		"tanh":        func(l *layer) { l.last("Tanh", l.in) },
		"softplus":    func(l *layer) { l.last("Softplus", l.in) },
		"leaky_relu":  func(l *layer) { l.last("LeakyRelu", l.in, onnx.AttrFloat("alpha", l.Float("slope"))) },
		"elu":         func(l *layer) { l.last("Elu", l.in, onnx.AttrFloat("alpha", l.Float("alpha"))) },
		"clip": func(l *layer) {
			l.last("Clip", []string{l.in[0], l.number("min", float32(l.Float("min"))), l.number("max", float32(l.Float("max")))})
		},
		"hard_sigmoid": func(l *layer) {
			l.last("HardSigmoid", l.in, onnx.AttrFloat("alpha", l.Float("slope")), onnx.AttrFloat("beta", 0.5))
		},
		"hard_swish": func(l *layer) { l.last("HardSwish", l.in) },
		"identity":   func(l *layer) { l.last("Identity", l.in) },
		"gelu_tanh":  (*layer).geluTanh,
		"gelu":       (*layer).gelu,
		"silu":       func(l *layer) { l.last("Mul", []string{l.in[0], l.step("Sigmoid", "gate", l.in)}) },
	}
}

// pair returns the height and width from a layer setting that has either two numbers, or one number for both.
func pair(a nn.Args, name string) (h, w int) {
	v := a.Ints(name)
	return v[0], v[len(v)-1]
}

// reshape writes a Reshape that keeps the batch axis, and gives each record the given shape.
func (l *layer) reshape(x, out string, record []int) string {
	return l.op("Reshape", out, []string{x, l.shapeOf(append([]int{-1}, record...))})
}

// shapeOf writes a shape that includes the batch axis as a constant, for use as the second input of a Reshape.
func (l *layer) shapeOf(batch []int) string { return l.ints(fmt.Sprint("shape ", batch[1:]), batch...) }

// dense exports a dense layer, with its optional tanh softcap. It uses Gemm for vector inputs, and MatMul with
// transposed weights for sequences of vectors.
func (l *layer) dense() {
	if !l.Has("softcap") {
		l.linear(l.out)
		return
	}
	z, limit := l.inner("linear"), l.number("softcap", float32(l.Float("softcap")))
	l.linear(z)
	l.last("Mul", []string{l.step("Tanh", "capped", []string{l.step("Div", "scaled", []string{z, limit})}), limit})
}

// linear writes a dense layer without its softcap.
func (l *layer) linear(out string) {
	x := l.in[0]
	if len(l.inValues[0].Shape) >= 2 {
		l.matMul("weight", l.denseWeight(), "bias", x, out, l.Bool("bias"))
		return
	}
	if len(l.inValues[0].Shape) == 0 {
		x = l.reshape(x, l.inner("x"), []int{1})
	}
	inputs := []string{x, l.denseWeight()}
	if l.Bool("bias") {
		inputs = append(inputs, l.weight("bias"))
	}
	l.op("Gemm", out, inputs, onnx.AttrInt("transB", 1))
}

// matMul writes operators that compute x·weightᵀ + bias over the last axis of x. The argument out is the result's name.
// The first argument is the prefix for the names of the intermediate values.
func (l *layer) matMul(name, weight, bias, x, out string, biased bool) string {
	inputs := []string{x, l.step("Transpose", name+"T", []string{weight}, onnx.AttrInts("perm", 1, 0))}
	if !biased {
		return l.op("MatMul", out, inputs)
	}
	return l.op("Add", out, []string{l.step("MatMul", name+" x", inputs), l.weight(bias)})
}

// convInputs returns the inputs of an ONNX convolution: the data, the weight and, if the layer has one, the bias.
func (l *layer) convInputs() []string {
	inputs := []string{l.in[0], l.weight("weight")}
	if l.Bool("bias") {
		inputs = append(inputs, l.weight("bias"))
	}
	return inputs
}

func (l *layer) conv() {
	inputs := l.convInputs()
	kh, kw := pair(l.Args, "kernel")
	dh, dw := pair(l.Args, "dilation")
	ph, pw := pair(l.Args, "padding")
	if l.Bool("same") {
		ph, pw = dh*(kh-1)/2, dw*(kw-1)/2
	}
	sh, sw := pair(l.Args, "stride")
	l.last("Conv", inputs, onnx.AttrInts("kernel_shape", kh, kw), onnx.AttrInts("strides", sh, sw), onnx.AttrInts("pads", ph, pw, ph, pw),
		onnx.AttrInts("dilations", dh, dw), onnx.AttrInt("group", l.Int("groups")))
}

func (l *layer) convTranspose() {
	inputs := l.convInputs()
	kh, kw := pair(l.Args, "kernel")
	sh, sw := pair(l.Args, "stride")
	ph, pw := pair(l.Args, "padding")
	dh, dw := pair(l.Args, "dilation")
	ah, aw := pair(l.Args, "output_padding")
	l.last("ConvTranspose", inputs, onnx.AttrInts("kernel_shape", kh, kw), onnx.AttrInts("strides", sh, sw), onnx.AttrInts("pads", ph, pw, ph, pw),
		onnx.AttrInts("dilations", dh, dw), onnx.AttrInts("output_padding", ah, aw), onnx.AttrInt("group", l.Int("groups")))
}

func (l *layer) pool(kind string, more ...*pb.AttributeProto) {
	kh, kw := pair(l.Args, "size")
	sh, sw := pair(l.Args, "stride")
	if sh == 0 {
		sh = kh
	}
	if sw == 0 {
		sw = kw
	}
	ph, pw := pair(l.Args, "padding")
	if l.Bool("ceil_mode") {
		more = append(more, onnx.AttrInt("ceil_mode", 1))
	}
	l.last(kind, l.in, append(more, onnx.AttrInts("kernel_shape", kh, kw), onnx.AttrInts("strides", sh, sw), onnx.AttrInts("pads", ph, pw, ph, pw))...)
}

func (l *layer) globalPool(op, kind string) {
	if axis := l.lengthAxis(); l.padded(axis) {
		l.poolPadded(kind, axis)
		return
	}
	l.last("Flatten", []string{l.step(op, "pool", l.in)}, onnx.AttrInt("axis", 1))
}

func (l *layer) upsample() {
	f := float32(l.Int("factor"))
	scales := l.numbers("scales", []int{4}, []float32{1, 1, f, f})
	l.last("Resize", []string{l.in[0], "", scales}, onnx.AttrText("mode", "nearest"),
		onnx.AttrText("coordinate_transformation_mode", "asymmetric"), onnx.AttrText("nearest_mode", "floor"))
}

// sample exports a gaussian_sample layer. At inference time that layer returns the means, which are the first half of
// its input.
func (l *layer) sample() {
	l.last("Slice", []string{l.in[0], l.ints("from", 0), l.ints("to", l.shape[0]), l.ints("axes", 1)})
}

// add exports an add layer, which sums its inputs from left to right.
func (l *layer) add() {
	if l.program != nil {
		l.compose()
		return
	}
	sum := l.in[0]
	for i, x := range l.in[1:] {
		out := l.inner(fmt.Sprint("sum", i))
		if i == len(l.in)-2 {
			out = l.out
		}
		sum = l.op("Add", out, []string{sum, x})
	}
}

func (l *layer) batchNorm() {
	l.last("BatchNormalization", []string{l.in[0], l.affine("weight", l.shape[0], 1), l.affine("bias", l.shape[0], 0), l.weight("running_mean"), l.weight("running_var")},
		onnx.AttrFloat("epsilon", l.Float("epsilon")))
}

func (l *layer) layerNorm() {
	in := []string{l.in[0], l.affine("weight", l.shape[len(l.shape)-1], 1)}
	if l.Bool("bias") && l.Bool("affine") {
		in = append(in, l.weight("bias"))
	}
	l.last("LayerNormalization", in, onnx.AttrInt("axis", -1), onnx.AttrFloat("epsilon", l.Float("epsilon")))
}

// groupNorm exports a group normalization. It applies InstanceNormalization with each group as one channel, and then
// scales and shifts the real channels.
func (l *layer) groupNorm() {
	groups, channels := l.Int("groups"), l.shape[0]
	one := make([]float32, groups)
	for i := range one {
		one[i] = 1
	}
	x := l.reshape(l.in[0], l.inner("groups"), []int{groups, shapes.Size(l.shape) / groups})
	x = l.step("InstanceNormalization", "hat", []string{x, l.numbers("one", []int{groups}, one), l.numbers("zero", []int{groups}, make([]float32, groups))},
		onnx.AttrFloat("epsilon", l.Float("epsilon")))
	x = l.reshape(x, l.inner("channels"), l.shape)
	// Reshape the weight and bias to (channels, 1, …, 1), so that they broadcast over the other axes.
	each := slices.Repeat([]int{1}, len(l.shape))
	each[0] = channels
	by := l.ints("each", each...)
	x = l.step("Mul", "scaled", []string{x, l.step("Reshape", "scale", []string{l.affine("weight", channels, 1), by})})
	l.last("Add", []string{x, l.step("Reshape", "shift", []string{l.affine("bias", channels, 0), by})})
}

// gelu exports the exact GELU, x/2 · (1 + erf(x/√2)).
func (l *layer) gelu() {
	x := l.in[0]
	erf := l.step("Erf", "erf", []string{l.step("Div", "scaled", []string{x, l.number("root", math.Sqrt2)})})
	twice := l.step("Mul", "twice", []string{x, l.step("Add", "weight", []string{erf, l.number("one", 1)})})
	l.last("Mul", []string{twice, l.number("half", 0.5)})
}

// flag returns 1 for true and 0 for false.
func flag(on bool) int {
	if on {
		return 1
	}
	return 0
}
