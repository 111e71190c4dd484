package importer

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
)

// epsilon returns layer settings that contain the node's epsilon, unless it has the default value. It uses the shortest
// decimal that rounds to the file's float32.
func (o *operator) epsilon() map[string]any {
	fields := map[string]any{}
	if e := o.float("epsilon", 1e-5); e != float32(1e-5) {
		fields["epsilon"] = decimal(e)
	}
	return fields
}

// affine returns the weight and the bias of a normalization node with n channels. If the original PyTorch module had
// neither, it sets affine to false in the layer's settings instead. If only one is missing, it is filled with its
// neutral value.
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
			// Add a placeholder to the list of source constants, which must have one entry for each of the layer's
			// tensors.
			o.sources = append(o.sources, onnx.Tensor{})
		}
		return onnx.Tensor{Name: name, Shape: []int{n}, F32: fill(n, func(int) float32 { return neutral })}
	}
	return []onnx.Tensor{read(1, "weight", 1), read(2, "bias", 0)}
}

// layerNorm converts a LayerNormalization node, which must normalize over the last axis.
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

// channelInput returns the node's first input, and its number of channels.
func (o *operator) channelInput() (x variable, n int) {
	x = o.variable(0)
	if len(x.value.Shape) > 0 {
		n = x.value.Shape[0]
	}
	return x, n
}

func (o *operator) batchNorm() {
	o.want("spatial", 1)
	// Ignore this attribute: lockstep's layer uses batch statistics during training, and only then.
	o.int("training_mode", 0)
	o.int("is_test", 1) // Accept and ignore this attribute of opset 6.
	fields := o.epsilon()
	// ONNX's momentum is the weight of the old statistics, and lockstep's is the weight of the new ones. Rounding
	// removes the float32 error.
	if momentum := math.Round(1e7*(1-float64(o.float("momentum", 0.9)))) / 1e7; o.im.module != nil && momentum > 0 && momentum <= 1 {
		setUnless(fields, "momentum", momentum, 0.1)
	}
	x, n := o.channelInput()
	o.emit("batch_norm", fields, append(o.affine(fields, n), o.weight(3, "running_mean"), o.weight(4, "running_var")), x)
}

// instanceNorm converts an InstanceNormalization node to a group normalization with one group per channel.
func (o *operator) instanceNorm() {
	x, n := o.channelInput()
	fields := o.epsilon()
	fields["groups"] = int64(n)
	o.emit("group_norm", fields, o.affine(fields, n), x)
}
