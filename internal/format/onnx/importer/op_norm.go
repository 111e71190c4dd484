package importer

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
)

// epsilon returns the field epsilon, as the shortest decimal that gives the file's float32.
func (o *operator) epsilon() map[string]any {
	fields := map[string]any{}
	if e := o.float("epsilon", 1e-5); e != float32(1e-5) {
		fields["epsilon"] = decimal(e)
	}
	return fields
}

// affine returns the weight and the bias of a normalization, inputs 1 and 2, for n channels. If a PyTorch
// module has neither, it sets the field affine instead. Otherwise a missing one gets its neutral value.
func (o *operator) affine(fields map[string]any, n int) []onnx.Tensor {
	if o.im.module != nil && !o.has(1) && !o.has(2) {
		fields["affine"] = false
		return nil
	}
	read := func(i int, name string, neutral float32) onnx.Tensor {
		if o.has(i) || o.im.module == nil && (i == 1 || o.node.GetOpType() != "LayerNormalization") {
			return o.weight(i, name)
		}
		if o.im.module != nil {
			o.sources = append(o.sources, onnx.Tensor{}) // each tensor has one
		}
		return onnx.Tensor{Name: name, Shape: []int{n}, F32: fill(n, func(int) float32 { return neutral })}
	}
	return []onnx.Tensor{read(1, "weight", 1), read(2, "bias", 0)}
}

// layerNorm normalizes over the last axis.
func (o *operator) layerNorm() {
	x, fields := o.variable(0), o.epsilon()
	o.wantLastAxis(x, -1)
	o.want("stash_type", 1)
	if o.err != nil {
		return
	}
	var tensors []onnx.Tensor
	if o.has(1) && !o.has(2) && o.im.module != nil {
		fields["bias"], tensors = false, []onnx.Tensor{o.weight(1, "weight")}
	} else {
		tensors = o.affine(fields, x.value.Shape[len(x.value.Shape)-1])
	}
	if f := o.layer("layer_norm", fields, tensors, o.rows(x)); o.err == nil {
		o.setOutputShape(f, x.value.Shape)
	}
}

// channelInput returns input 0 and the number of its channels.
func (o *operator) channelInput() (x variable, n int) {
	if x = o.variable(0); len(x.value.Shape) > 0 {
		n = x.value.Shape[0]
	}
	return x, n
}

func (o *operator) batchNorm() {
	o.want("spatial", 1)
	o.int("training_mode", 0) // the layer uses the statistics of the batch in training, and only then
	o.int("is_test", 1)       // of version 6
	fields := o.epsilon()
	// ONNX gives the weight of the old statistics, in float32.
	if momentum := math.Round(1e7*(1-float64(o.float("momentum", 0.9)))) / 1e7; o.im.module != nil && momentum > 0 && momentum <= 1 {
		setUnless(fields, "momentum", momentum, 0.1)
	}
	x, n := o.channelInput()
	o.emit("batch_norm", fields, append(o.affine(fields, n), o.weight(3, "running_mean"), o.weight(4, "running_var")), x)
}

// instanceNorm becomes group_norm with one group per channel.
func (o *operator) instanceNorm() {
	x, n := o.channelInput()
	fields := o.epsilon()
	fields["groups"] = int64(n)
	o.emit("group_norm", fields, o.affine(fields, n), x)
}
