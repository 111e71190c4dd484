package onnx_test

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/importer"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

func graphOf(in nn.Input, constants []onnx.Tensor, nodes ...*pb.NodeProto) foreign {
	return foreign{in: in, constants: constants, nodes: nodes}
}

func matrix(name string, rows int, values ...float32) onnx.Tensor {
	return onnx.Tensor{Name: name, Shape: []int{rows, len(values) / rows}, F32: values}
}

// Each graph resembles a pattern that the importer fuses or folds, but must keep its own result.
func TestFusionsKeepResults(t *testing.T) {
	eye, bias := matrix("eye", 2, 1, 0, 0, 1), onnx.Tensor{Name: "b", Shape: []int{2}, F32: []float32{1, 2}}
	for name, c := range map[string]struct {
		graph   foreign
		x, want []float32
	}{
		"Clip after Softplus": {graphOf(numbers(2), []onnx.Tensor{number("lo", 1e-4), number("hi", 20)}, op("Softplus", "x", "s"), op("Clip", "s lo hi", "y")),
			[]float32{50, -30}, []float32{20, 1e-4}},
		"Clip after SiLU": {graphOf(numbers(2), []onnx.Tensor{number("lo", -10), number("hi", 10)}, op("Sigmoid", "x", "s"), op("Mul", "x s", "m"), op("Clip", "m lo hi", "y")),
			[]float32{50, 0}, []float32{10, 0}},
		"Clip before SiLU": {graphOf(numbers(2), []onnx.Tensor{number("lo", -10), number("hi", 40)}, op("Clip", "x lo hi", "c"), op("Sigmoid", "x", "s"), op("Mul", "c s", "y")),
			[]float32{50, 0}, []float32{40, 0}},
		"product read under another name": {graphOf(numbers(2), []onnx.Tensor{eye, bias}, op("MatMul", "x eye", "p"), op("Identity", "p", "q"), op("Add", "q b", "r"), op("Mul", "r p", "y")),
			[]float32{3, 4}, []float32{12, 24}},
		"product of a dot read again": {graphOf(numbers(2), []onnx.Tensor{list("last", -1)}, op("Mul", "x x", "p"), op("ReduceSum", "p last", "s", onnx.AttrInt("keepdims", 1)), op("Mul", "p s", "y")),
			[]float32{1, 2}, []float32{5, 20}},
		"value read only for its shape": {graphOf(numbers(2), nil, op("Tanh", "x", "t"), op("Relu", "x", "r"), op("Shape", "t", "s"), op("Reshape", "r s", "y")),
			[]float32{-1, 2}, []float32{0, 2}},
		"squeezed batch of one": {graphOf(numbers(2), []onnx.Tensor{eye, bias, list("0", 0)}, op("Relu", "x", "r"), op("Squeeze", "r 0", "s"), op("MatMul", "s eye", "p"), op("Add", "p b", "y")),
			[]float32{3, 4}, []float32{4, 6}},
	} {
		t.Run(name, func(t *testing.T) {
			_, b := imported(t, c.graph.fileFor(t, 1, ""))
			got, err := b.trainer.Predict(&nn.Batch{Inputs: []nn.Column{{F32: c.x}}}, 1)
			if err != nil || !slices.Equal(got, c.want) {
				t.Errorf("gives %v, %v; want %v", got, err, c.want)
			}
		})
	}
}

// What holds only for some inputs or batch sizes is refused.
func TestFusionsRefuse(t *testing.T) {
	batch := []*pb.NodeProto{op("Shape", "x", "s"), op("Gather", "s 0", "n")}
	lists := []onnx.Tensor{list("0", 0), list("1", 1), list("2", 2), list("100", 100), list("fixed", 31, -1), w("table", 1, 3), number("two", 2), w("g", 4)}
	unnamed := op("Div", "x z", "y")
	unnamed.Name = ""
	for want, f := range map[string]foreign{
		`the node with output "y" (Div)`:                                          graphOf(numbers(4), []onnx.Tensor{number("z", 0)}, unnamed),
		`"y" (Div): input 1 depends on the batch size`:                            graphOf(numbers(4), lists, append(batch, op("Cast", "n", "f", onnx.AttrInt("to", 1)), op("Div", "x f", "y"))...),
		`"y" (Slice): its bounds depend on the batch`:                             graphOf(numbers(4), lists, append(batch, op("Slice", "x 0 n 1", "y"))...),
		`"y" (Slice): slicing the batch axis is not supported`:                    graphOf(numbers(4), lists, op("Relu", "x", "r"), op("Slice", "r 0 100 0", "y")),
		`"y" (Slice): it takes no elements`:                                       graphOf(numbers(4), lists, op("Slice", "x 0 0 1", "y")),
		`"y" (Reshape): its target shape [31 -1] works only for some batch sizes`: graphOf(numbers(31), lists, op("Relu", "x", "r"), op("Reshape", "r fixed", "y")),
		`"y" (Squeeze): it removes the batch axis`:                                graphOf(numbers(4), lists, op("Relu", "x", "r"), op("Squeeze", "r 0", "y")),
		`"y" (Transpose): the first axis of the output`:                           graphOf(numbers(4), nil, op("Relu", "x", "r"), op("Transpose", "r", "y")),
		`"y" (Softmax): its axis is -1; only the last`:                            graphOf(numbers(), nil, op("Softmax", "x", "y")),
		`"y" (Div): it divides by zero`:                                           graphOf(numbers(4), []onnx.Tensor{number("z", 0)}, op("Div", "x z", "y")),
		`"y" (Relu): its output "y" is already defined`:                           graphOf(numbers(4), nil, op("Tanh", "x", "y"), op("Relu", "y", "y")),
		`"half" (Div): lockstep cannot apply its constant of shape [1]`:           graphOf(tokens(1, 3), lists, op("Div", "x 2", "half"), op("Gather", "table half", "y")),
		`"d" (Sub): input 1 must be a constant`: graphOf(numbers(4), lists, op("ReduceMean", "x", "r", onnx.AttrInts("axes", -1)), op("Sub", "x r", "d"), op("Pow", "two d", "p"),
			op("ReduceMean", "p", "v", onnx.AttrInts("axes", -1)), op("Add", "v two", "a"), op("Sqrt", "a", "s"), op("Div", "d s", "q"), op("Mul", "q g", "m"), op("Add", "m g", "y")),
	} {
		m, err := onnx.Read(bytes.NewReader(f.file(t)), onnx.Beside("testdata/none"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := importer.Import(m, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

// A Scaler subtracts before it multiplies, so a large offset costs no precision.
func TestScalerWithLargeOffset(t *testing.T) {
	floats := func(name string, v float32) *pb.AttributeProto {
		return &pb.AttributeProto{Name: name, Type: pb.AttributeProto_FLOATS, Floats: []float32{v}}
	}
	scaler := op("Scaler", "x", "y", floats("offset", 1e7), floats("scale", 0.3))
	scaler.Domain = "ai.onnx.ml"
	_, b := imported(t, graphOf(numbers(1), nil, scaler).file(t))
	if y, err := b.trainer.Predict(&nn.Batch{Inputs: []nn.Column{{F32: []float32{1e7 + 1}}}}, 1); err != nil || math.Abs(float64(y[0])-0.3) > 1e-6 {
		t.Errorf("gives %v, %v; want 0.3", y, err)
	}
}

// Buffers stay fixed in training; parameters are trained.
func TestOnlyParametersAreTrained(t *testing.T) {
	f := graphOf(numbers(2), []onnx.Tensor{w("mean", 2), w("std", 2), w("a.weight", 2, 2), w("a.bias", 2), w("block.layer_scale", 2), w("shift", 2), w("o.weight", 2, 3), w("y_mean", 3)},
		op("Sub", "x mean", "centered"), op("Div", "centered std", "normalized"), op("MatMul", "normalized a.weight", "p"), op("Add", "p a.bias", "hidden"),
		op("Mul", "hidden block.layer_scale", "scaled"), op("Add", "scaled shift", "shifted"), op("MatMul", "shifted o.weight", "q"), op("Add", "q y_mean", "y"))
	n, _ := imported(t, f.fileFor(t, 0, "pytorch"))
	var trained []string
	for _, layer := range n.Model {
		if layer.Fields["lr_factor"] != int64(0) {
			trained = append(trained, layer.Name)
		}
	}
	if diff := cmp.Diff([][]string{{"a", "scaled", "o"}, {"centered", "normalized", "shifted", "y"}}, [][]string{trained, n.Frozen}); diff != "" {
		t.Errorf("trained and frozen layers (-want +got):\n%s", diff)
	}
}

// Layers that read the same weights are tied; what cannot be tied is reported.
func TestSharedWeights(t *testing.T) {
	zeros := onnx.Tensor{Name: "zeros", Shape: []int{2}, F32: []float32{0, 0}}
	constants := []onnx.Tensor{w("m", 2, 2), w("other", 2, 2), w("b", 2), w("bias", 2), zeros}
	for name, c := range map[string]struct {
		first, second string
		tie           any
		untied        int
	}{
		"the same layer":           {"x m b", "a m b", "a", 0},
		"a bias of its own":        {"x m", "a m b", "a", 0},
		"different biases":         {"x m b", "a m bias", nil, 1},
		"transposed":               {"x m", "a mT", nil, 1},
		"merged initial values":    {"x m zeros", "a other zeros", nil, 0},
		"equal values, by PyTorch": {"x m", "a copy", nil, 0},
	} {
		f := graphOf(numbers(2), constants, op("Transpose", "m", "mT"), op("Identity", "m", "copy"), op("Gemm", c.first, "a"), op("Gemm", c.second, "y"))
		if n, _ := imported(t, f.fileFor(t, 0, "pytorch")); n.Model[1].Fields["tie"] != c.tie || len(n.Untied) != c.untied {
			t.Errorf("%s: tied to %v, not tied %v; want %v and %d", name, n.Model[1].Fields["tie"], n.Untied, c.tie, c.untied)
		}
	}
}
