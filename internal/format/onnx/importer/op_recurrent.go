package importer

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/exporter"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// recurrent converts an LSTM, GRU or RNN node from any exporter. The ONNX operator has these shapes:
//
//	input   (time, batch, features)
//	output  (time, directions, batch, units), the states after every step
//	final   (directions, batch, units), the states after the last step
//
// For each record, lockstep's layers return (time, directions * units) or (directions * units). Those are the same
// numbers in the same order, so no transpose is needed.
func (o *operator) recurrent() {
	x := o.orderedInput(0)
	if o.err == nil && (x.batchAxis != 1 || len(x.value.Shape) != 2) {
		o.failf("its input is %s; expected (steps, N, features)", o.im.formatShape(o.im.batchShape(x)))
	}
	kind, fields := o.cell()
	tensors := o.gateTensors(kind)
	if o.err != nil {
		return
	}
	x.batchAxis = 0
	steps, units, directions := x.value.Shape[0], int(fields["units"].(int64)), 1
	if fields["bidirectional"] == true {
		directions = 2
	}
	all, final := o.reads(0), o.reads(1)
	if o.reads(2) {
		o.failf("the graph uses its final cell state, which is not supported")
		return
	}
	if all && final && directions == 2 {
		o.failf("the graph uses both its output sequence and its final state, but a bidirectional layer can return only one of them")
		return
	}
	if !all {
		fields["output"] = "last"
	}
	f := o.layer(kind, fields, tensors, x)
	if o.err != nil {
		return
	}
	outputs := o.node.GetOutput()
	if all {
		f.value.Shape, f.batchAxis = []int{steps, directions, units}, 2
		f.states, f.exclusive = directions == 1, !final
		o.im.define(outputs[0], f)
	}
	// If the graph uses both the sequence of states and the final state, take the final state from the sequence's last
	// time step.
	if all && final {
		f.value.Shape, f.batchAxis = f.layerShape, 0
		f = o.sliceAxis(f, 0, steps-1, steps)
	}
	if final {
		f.value.Shape, f.batchAxis = []int{directions, units}, 1
		o.im.define(outputs[1], f)
	}
}

// lastState reconfigures the recurrent layer that computes x to return only its final state, and returns that state.
func (o *operator) lastState(x variable) variable {
	o.im.layers[x.layer].Fields["output"] = "last"
	x.value.Shape = append([]int{1}, x.value.Shape[1:]...)
	x.layerShape, x.states = x.layerShape[1:], false
	return x
}

// reads reports whether any node, or the graph's output, uses this node's output i.
func (o *operator) reads(i int) bool {
	outputs := o.node.GetOutput()
	return i < len(outputs) && outputs[i] != "" && o.im.uses[outputs[i]] > 0
}

// cell returns the kind and the settings of the layer for a recurrent node. It records an error if the node uses a
// feature that the layer lacks.
func (o *operator) cell() (kind string, fields map[string]any) {
	kind = map[string]string{"LSTM": "lstm", "GRU": "gru", "RNN": "rnn"}[o.node.GetOpType()]
	fields = map[string]any{"units": int64(o.int("hidden_size", 0))}
	directions := 1
	switch direction := o.string("direction", "forward"); direction {
	case "forward":
	case "bidirectional":
		fields["bidirectional"], directions = true, 2
	default:
		o.failf("its direction is %s; only forward and bidirectional are supported", direction)
	}
	usual := map[string][]string{"lstm": {"Sigmoid", "Tanh", "Tanh"}, "gru": {"Sigmoid", "Tanh"}, "rnn": {"Tanh"}}[kind]
	if got := o.strings("activations"); got != nil && !slices.Equal(got, slices.Repeat(usual, directions)) {
		o.failf("its activations are %v; only %v are supported", got, usual)
	}
	o.want("input_forget", 0)
	o.want("layout", 0)
	if before := o.int("linear_before_reset", 0); kind == "gru" && before != 1 {
		o.failf("its linear_before_reset is %d; only 1 is supported, which is reset_after=True in Keras", before)
	}
	// The optional inputs for sequence lengths and peepholes are not supported. Initial states must be all zeros, as in
	// lockstep's layers.
	o.allowDynamic = true
	defer func() { o.allowDynamic = false }()
	for i := 4; i < len(o.node.GetInput()); i++ {
		if zeros := i == 5 || i == 6; o.has(i) && !(zeros && !slices.ContainsFunc(o.constant(i).F32, func(v float32) bool { return v != 0 })) {
			o.failf("its input %d is not supported; lockstep supports no sequence lengths, peepholes or nonzero initial states", i)
		}
	}
	return kind, fields
}

// gateTensors returns a recurrent node's weights, converted to the layer's tensor names and gate order.
func (o *operator) gateTensors(kind string) []onnx.Tensor {
	w, r := o.weight(1, "W"), o.weight(2, "R")
	if o.err == nil && (len(w.Shape) != 3 || len(r.Shape) != 3 || w.F32 == nil || r.F32 == nil || len(w.F32) == 0 || len(r.F32) == 0 ||
		w.Shape[0] > 2 || !slices.Equal(w.Shape[:2], r.Shape[:2]) || w.Shape[1]%len(exporter.Cells()[kind].GateOrder) != 0) {
		o.failf("its weights have shapes %v and %v, which do not match its input and hidden size", w.Shape, r.Shape)
	}
	if o.err != nil {
		return nil
	}
	b := onnx.Tensor{Name: "B", Shape: []int{w.Shape[0], 2 * w.Shape[1]}}
	b.F32 = make([]float32, shapes.Size(b.Shape))
	if o.has(3) {
		given := o.weight(3, "B")
		if !slices.Equal(given.Shape, b.Shape) || given.F32 == nil {
			o.failf("its bias has shape %v; expected %v", given.Shape, b.Shape)
			return nil
		}
		b = given
	}
	tensors := splitGates(exporter.Cells()[kind], []onnx.Tensor{w, r, b})
	if m := o.im.module; m != nil {
		cell, known := m.Cells[o.node]
		o.module, o.sources = strings.TrimSuffix(cell.Prefix, "."), nil
		for _, t := range tensors {
			t.Name = cell.Name(t.Name)
			if known {
				o.sources = append(o.sources, t)
			}
		}
	}
	return tensors
}
