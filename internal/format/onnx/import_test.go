package onnx_test

import (
	"bytes"
	"errors"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/importer"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/onnxtest"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// foreign is a graph as another program may write it, and the layers it is.
type foreign struct {
	name      string
	in        nn.Input
	opset     int64
	constants []onnx.Tensor
	nodes     []*pb.NodeProto // of which the last gives the output
	model     []nn.Node
}

// op returns an operator: its kind, its inputs and its output.
func op(kind, inputs, output string, attributes ...*pb.AttributeProto) *pb.NodeProto {
	return &pb.NodeProto{OpType: kind, Name: output, Input: strings.Split(inputs, " "), Output: []string{output}, Attribute: attributes}
}

// w returns a constant with random numbers.
func w(name string, shape ...int) onnx.Tensor {
	randoms := philox.New(3, philox.Init, 0, len(name), len(shape))
	return onnx.Tensor{Name: name, Shape: shape, F32: fill(shapes.Size(shape), func(i int) float32 { return randoms.Float32(uint64(i)) - 0.3 })}
}

func list(name string, v ...int64) onnx.Tensor {
	return onnx.Tensor{Name: name, Shape: []int{len(v)}, I64: v}
}

func number(name string, v float32) onnx.Tensor {
	return onnx.Tensor{Name: name, Shape: []int{}, F32: []float32{v}}
}

// file returns the graph as bytes.
func (f foreign) file(t testing.TB) []byte { return f.fileFor(t, 0, "") }

// fileFor returns the graph as a producer writes it for a batch size, or for any if that is 0.
func (f foreign) fileFor(t testing.TB, batch int, producer string) []byte {
	t.Helper()
	kind, opset := pb.TensorProto_FLOAT, f.opset
	if f.in.AllFeatures()[0].Tokens > 0 {
		kind = pb.TensorProto_INT64
	}
	if opset == 0 {
		opset = 17
	}
	g := &pb.GraphProto{Name: "g", Node: f.nodes, Input: []*pb.ValueInfoProto{input(kind, batch, f.in.AllFeatures()[0].Shape)},
		Output: []*pb.ValueInfoProto{{Name: f.nodes[len(f.nodes)-1].Output[0], Type: &pb.TypeProto{TensorType: &pb.TypeProto_Tensor{ElemType: int32(pb.TensorProto_FLOAT)}}}}}
	for _, c := range f.constants {
		g.Initializer = append(g.Initializer, onnx.Encode(c))
	}
	text, err := proto.Marshal(&pb.ModelProto{IrVersion: 8, ProducerName: producer, OpsetImport: []*pb.OperatorSetIdProto{{Version: opset}}, Graph: g})
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func foreignGraphs() []foreign {
	return []foreign{
		{"bias added later", numbers(2, 6, 5), 0, []onnx.Tensor{w("k", 4, 2, 3, 3), w("b", 4, 1, 1), w("m", 16, 3), w("c", 1, 3)}, []*pb.NodeProto{
			op("Conv", "x k", "conv", onnx.AttrText("auto_pad", "SAME_UPPER"), onnx.AttrInts("kernel_shape", 3, 3), onnx.AttrInts("strides", 2, 2)),
			op("Add", "conv b", "biased"), op("MaxPool", "biased", "p", onnx.AttrInts("kernel_shape", 2, 2)), op("Flatten", "p", "f"),
			op("MatMul", "f m", "dense"), op("Add", "c dense", "y")},
			[]nn.Node{l("pad", "axis", int64(1), "after", int64(1)), l("conv2d", "filters", int64(4), "stride", int64(2), "padding", []any{int64(0), int64(1)}, "name", "conv"),
				l("max_pool", "size", int64(2), "stride", int64(1)), l("flatten"), l("dense", "units", int64(3), "name", "dense")}},
		{"pads of one side", numbers(2, 5, 5), 0, []onnx.Tensor{w("k", 3, 2, 2, 2)}, []*pb.NodeProto{
			op("Conv", "x k", "y", onnx.AttrText("auto_pad", "SAME_LOWER"))},
			[]nn.Node{l("pad", "axis", int64(1), "before", int64(1)), l("pad", "axis", int64(2), "before", int64(1)),
				l("conv2d", "filters", int64(3), "kernel", int64(2), "bias", false, "name", "y")}},
		{"old bounds", numbers(6), 7, nil, []*pb.NodeProto{
			op("Clip", "x", "a", onnx.AttrFloat("min", -0.5), onnx.AttrFloat("max", 0.25)), op("Dropout", "a", "b", onnx.AttrFloat("ratio", 0.25)), op("Clip", "b", "c", onnx.AttrFloat("min", 0)),
			op("Softmax", "c", "y")},
			[]nn.Node{l("clip", "min", -0.5, "max", 0.25), l("dropout", "rate", 0.25), l("relu"), l("softmax")}},
		{"slopes", numbers(6), 6, nil, []*pb.NodeProto{
			op("LeakyRelu", "x", "a", onnx.AttrFloat("alpha", 0.2)), op("Elu", "a", "b", onnx.AttrFloat("alpha", 0.7)), op("LeakyRelu", "b", "c"), op("Elu", "c", "y")},
			[]nn.Node{l("leaky_relu", "slope", 0.2), l("elu", "alpha", 0.7), l("leaky_relu"), l("elu")}},
		{"mean over axes", numbers(3, 4, 5), 0, []onnx.Tensor{w("m", 3, 2), number("lo", 0), number("hi", 6)}, []*pb.NodeProto{
			op("Clip", "x lo hi", "c"), op("ReduceMean", "c", "mean", onnx.AttrInts("axes", -2, -1), onnx.AttrInt("keepdims", 0)), op("Gemm", "mean m", "y")},
			[]nn.Node{l("clip"), l("global_avg_pool"), l("dense", "units", int64(2), "bias", false, "name", "y")}},
		{"shapes that undo each other", numbers(3, 4, 5), 0, []onnx.Tensor{list("axes", 3), list("s", 0, -1), list("two", 2, 3)}, []*pb.NodeProto{
			op("GlobalAveragePool", "x", "p"), op("Squeeze", "p two", "a"), op("Unsqueeze", "a two", "b"), op("Reshape", "b s", "c"), op("Tanh", "c", "y")},
			[]nn.Node{l("global_avg_pool"), l("tanh")}},
		{"constants that are computed", numbers(4), 0, []onnx.Tensor{w("m", 3, 2, 2), list("s", -1, 4)}, []*pb.NodeProto{
			op("Reshape", "m s", "flat"), {OpType: "Constant", Output: []string{"b"}, Attribute: []*pb.AttributeProto{{Name: "value", Type: pb.AttributeProto_TENSOR, T: onnx.Encode(w("", 3))}}},
			op("Identity", "flat", "same"), op("Transpose", "same", "transposed", onnx.AttrInts("perm", 1, 0)), op("MatMul", "x transposed", "h"), op("Add", "h b", "y")},
			[]nn.Node{l("dense", "units", int64(3), "name", "h")}},
		{"a sum of branches", numbers(4), 0, nil, []*pb.NodeProto{
			op("Relu", "x", "a"), op("Tanh", "x", "b"), op("Sum", "a b x", "s"), op("Mul", "s b", "m"), op("Concat", "m x", "y", onnx.AttrInt("axis", -1))},
			[]nn.Node{l("relu", "name", "relu_0"), l("tanh", "from", []string{"input"}, "name", "tanh_1"), l("add", "from", []string{"relu_0", "tanh_1", "input"}, "name", "add_2"),
				l("multiply", "from", []string{"add_2", "tanh_1"}, "name", "multiply_3"), l("concat", "from", []string{"multiply_3", "input"})}},
		{"vectors for positions", tokens(7, 3), 0, []onnx.Tensor{w("table", 7, 4), w("where", 1, 3, 4)}, []*pb.NodeProto{
			op("Gather", "table x", "e"), op("Add", "e where", "y")},
			[]nn.Node{l("embedding", "dim", int64(4), "name", "e"), l("positions", "lr_factor", int64(0), "name", "y")}},
		{"zeros and enlarged", numbers(1, 2, 3), 0, []onnx.Tensor{list("pads", 0, 1, 0, 0, 0, 0, 0, 2), {Name: "scales", Shape: []int{4}, F32: []float32{1, 1, 2, 2}}}, []*pb.NodeProto{
			op("Pad", "x pads", "p"), op("Resize", "p  scales", "y", onnx.AttrText("coordinate_transformation_mode", "asymmetric"), onnx.AttrText("nearest_mode", "floor"))},
			[]nn.Node{l("pad", "before", int64(1)), l("pad", "axis", int64(2), "after", int64(2)), l("upsample", "factor", int64(2))}},
		{"halves", numbers(4), 0, []onnx.Tensor{list("a", 0), list("b", 2), list("c", 1<<40), list("axis", 1)}, []*pb.NodeProto{
			op("Slice", "x a b axis", "l"), op("Slice", "x b c axis", "r"), op("Mul", "l r", "y")},
			[]nn.Node{l("slice", "end", int64(2), "name", "slice_0"), l("slice", "start", int64(2), "from", []string{"input"}, "name", "slice_1"), l("multiply", "from", []string{"slice_0", "slice_1"})}},
		{"every second pixel", numbers(2, 5, 4), 0, []onnx.Tensor{list("from", 0, 1), list("to", 5, 4), list("axes", 2, 3), list("steps", 2, 2)}, []*pb.NodeProto{op("Slice", "x from to axes steps", "y")},
			[]nn.Node{l("slice", "axis", int64(2), "start", int64(1)), l("max_pool", "size", int64(1), "stride", int64(2))}},
		{"split", numbers(5, 2), 0, []onnx.Tensor{list("sizes", 2, 1, 2)}, []*pb.NodeProto{{OpType: "Split", Input: []string{"x", "sizes"}, Output: []string{"a", "b", "c"}, Attribute: []*pb.AttributeProto{onnx.AttrInt("axis", 1)}},
			op("Mul", "a c", "y")},
			[]nn.Node{l("slice", "end", int64(2), "name", "slice_0"), l("slice", "start", int64(3), "from", []string{"input"}, "name", "slice_1"), l("multiply", "from", []string{"slice_0", "slice_1"})}},
		{"shuffled channels", numbers(6, 2, 2), 0, []onnx.Tensor{list("three", -1, 3, 2, 2, 2), list("back", -1, 6, 2, 2)}, []*pb.NodeProto{
			op("Reshape", "x three", "r", onnx.AttrInt("allowzero", 1)), op("Transpose", "r", "t", onnx.AttrInts("perm", 0, 2, 1, 3, 4)), op("Reshape", "t back", "y")},
			[]nn.Node{l("channel_shuffle", "groups", int64(3))}},
		{"channels last", numbers(2, 3, 4), 0, []onnx.Tensor{w("m", 2, 5), w("b", 5), w("g", 5)}, []*pb.NodeProto{
			op("Transpose", "x", "t", onnx.AttrInts("perm", 0, 2, 3, 1)), op("MatMul", "t m", "d"), op("Add", "d b", "e"), op("LayerNormalization", "e g b", "n"),
			op("Transpose", "n", "u", onnx.AttrInts("perm", 0, 3, 1, 2)), op("GlobalMaxPool", "u", "p"), op("Flatten", "p", "y")},
			[]nn.Node{l("reshape", "shape", []any{int64(2), int64(12)}), l("transpose"), l("dense", "units", int64(5), "name", "d"), l("layer_norm", "name", "n"), l("transpose"),
				l("reshape", "shape", []any{int64(5), int64(3), int64(4)}), l("global_max_pool")}},
		{"arithmetic with constants", numbers(3, 2), 0, []onnx.Tensor{w("each", 3, 1), w("last", 2), number("two", 2)}, []*pb.NodeProto{
			op("Div", "x two", "a"), op("Sub", "a two", "b"), op("Mul", "b each", "c"), op("Add", "c each", "d"), op("Add", "d last", "y")},
			[]nn.Node{l("scale", "lr_factor", int64(0), "name", "a"), l("scale", "lr_factor", int64(0), "bias", true, "name", "b"), l("scale", "lr_factor", int64(0), "bias", true, "name", "c"),
				l("scale", "lr_factor", int64(0), "axis", int64(1), "bias", true, "name", "y")}},
		{"pools of one-sided padding", numbers(2, 6, 6), 0, nil, []*pb.NodeProto{
			op("MaxPool", "x", "m", onnx.AttrInts("kernel_shape", 3, 3), onnx.AttrInts("strides", 2, 2), onnx.AttrText("auto_pad", "SAME_UPPER")),
			op("AveragePool", "m", "y", onnx.AttrInts("kernel_shape", 2, 2), onnx.AttrInts("strides", 2, 2), onnx.AttrInts("pads", 0, 0, 1, 1))},
			[]nn.Node{l("max_pool", "size", int64(3), "stride", int64(2), "ceil_mode", true), l("avg_pool", "size", int64(2), "ceil_mode", true)}},
		{"shapes that are computed", numbers(4, 3), 0, []onnx.Tensor{list("0", 0), list("1", 1), list("12", 12), number("axis", 0)}, []*pb.NodeProto{
			op("Shape", "x", "s"), op("Gather", "s 0", "n", onnx.AttrInt("axis", 0)), op("Concat", "n 12", "to", onnx.AttrInt("axis", 0)), op("Reshape", "x to", "f"), op("Relu", "f", "y")},
			[]nn.Node{l("relu"), l("flatten")}},
		{"activations as arithmetic", numbers(4), 0, []onnx.Tensor{number("root", math.Sqrt2), number("half", 0.5), number("one", 1), number("three", 3), number("six", 6), number("zero", 0)}, []*pb.NodeProto{
			op("Div", "x root", "a"), op("Erf", "a", "b"), op("Add", "b one", "c"), op("Mul", "half c", "d"), op("Mul", "x d", "gelu"),
			op("Sigmoid", "gelu", "e"), op("Mul", "gelu e", "silu"), op("Add", "silu three", "f"), op("Clip", "f zero six", "g"), op("Mul", "silu g", "h"), op("Div", "h six", "swish"),
			op("Exp", "swish", "i"), op("Add", "i one", "j"), op("Log", "j", "plus"), op("Sigmoid", "plus", "k"), op("Mul", "k k", "y")},
			[]nn.Node{l("gelu"), l("silu"), l("hard_swish"), l("softplus"), l("sigmoid", "name", "sigmoid_4"), l("multiply", "from", []string{"sigmoid_4", "sigmoid_4"})}},
		{"layer norm as arithmetic", numbers(2, 4), 13, []onnx.Tensor{number("two", 2), number("e", 1e-6), w("g.weight", 4), w("g.bias", 4)}, []*pb.NodeProto{
			op("ReduceMean", "x", "r", onnx.AttrInts("axes", -1)), op("Sub", "x r", "d"), op("Pow", "d two", "p"), op("ReduceMean", "p", "v", onnx.AttrInts("axes", -1)), op("Add", "v e", "a"),
			op("Sqrt", "a", "s"), op("Div", "d s", "q"), op("Mul", "q g.weight", "m"), op("Add", "m g.bias", "y")},
			[]nn.Node{l("layer_norm", "epsilon", 1e-6, "name", "g")}},
		{"a sequence of pieces", numbers(5), 0, []onnx.Tensor{{Name: "two", Shape: []int{}, I64: []int64{2}}, {Name: "zero", Shape: []int{}, I64: []int64{0}}, {Name: "one", Shape: []int{}, I64: []int64{1}}, number("half", 0.5)}, []*pb.NodeProto{
			op("SplitToSequence", "x two", "s", onnx.AttrInt("axis", 1)), op("SequenceAt", "s zero", "a"), op("SequenceAt", "s one", "b"), op("CastLike", "one a", "c"), op("Add", "a c", "d"), op("Mul", "d b", "y")},
			[]nn.Node{l("slice", "end", int64(2), "name", "slice_0"), l("slice", "start", int64(2), "end", int64(4), "from", []string{"input"}, "name", "slice_1"),
				l("scale", "from", []string{"slice_0"}, "bias", true, "lr_factor", int64(0), "name", "d"), l("multiply", "from", []string{"d", "slice_1"})}},
		{"pools of a sequence", numbers(2, 9), 0, nil, []*pb.NodeProto{
			op("MaxPool", "x", "m", onnx.AttrInts("kernel_shape", 3), onnx.AttrInts("strides", 2), onnx.AttrInts("pads", 1, 1)), op("AveragePool", "m", "a", onnx.AttrInts("kernel_shape", 2)), op("LogSoftmax", "a", "y")},
			[]nn.Node{l("reshape", "shape", []any{int64(2), int64(1), int64(9)}), l("max_pool", "size", []any{int64(1), int64(3)}, "stride", []any{int64(1), int64(2)}, "padding", []any{int64(0), int64(1)}),
				l("avg_pool", "size", []any{int64(1), int64(2)}, "stride", int64(1)), l("reshape", "shape", []any{int64(2), int64(4)}), l("log_softmax")}},
		{"repeated pixels", numbers(1, 3, 2), 0, []onnx.Tensor{{Name: "three", Shape: []int{4}, F32: []float32{1, 1, 3, 3}}, list("sizes", rows, 1, 18, 12)}, []*pb.NodeProto{
			op("Resize", "x  three", "a"), op("Resize", "a   sizes", "y", onnx.AttrText("nearest_mode", "floor"), onnx.AttrText("coordinate_transformation_mode", "asymmetric"))},
			[]nn.Node{l("upsample", "factor", int64(3)), l("upsample", "factor", int64(2))}},
		{"the last state, of an activation", numbers(4, 2), 0, []onnx.Tensor{w("W", 1, 3, 2), w("R", 1, 3, 3), list("one", 1), list("last", -1), list("end", 9), list("zero", 0)}, []*pb.NodeProto{
			op("Transpose", "x", "t", onnx.AttrInts("perm", 1, 0, 2)), op("RNN", "t W R", "s", onnx.AttrInt("hidden_size", 3)), op("Squeeze", "s one", "all"), op("Relu", "all", "r"),
			op("Slice", "r last end zero", "l"), op("Squeeze", "l zero", "y")},
			[]nn.Node{l("rnn", "units", int64(3), "name", "s"), l("relu"), l("slice", "start", int64(3)), l("flatten")}},
		{"records of one number", numbers(), 0, []onnx.Tensor{number("two", 2), list("one", 1), w("m", 1, 3)}, []*pb.NodeProto{
			op("Mul", "x two", "a"), op("Unsqueeze", "a one", "b"), op("MatMul", "b m", "y")},
			[]nn.Node{l("flatten"), l("scale", "lr_factor", int64(0), "name", "a"), l("dense", "units", int64(3), "bias", false, "name", "y")}},
		{"sums", numbers(3, 4), 0, []onnx.Tensor{list("first", 1), list("last", -1)}, []*pb.NodeProto{
			op("ReduceSum", "x first", "s", onnx.AttrInt("keepdims", 0)), op("ReduceSum", "s last", "y")},
			[]nn.Node{l("transpose"), l("global_avg_pool"), l("scale", "lr_factor", int64(0), "name", "s"), l("reshape", "shape", []any{int64(1), int64(4)}),
				l("global_avg_pool"), l("scale", "lr_factor", int64(0), "name", "y")}},
		{"maximum of a tiled value", numbers(2, 3), 20, []onnx.Tensor{list("times", 1, 2, 1), list("last", 2)}, []*pb.NodeProto{
			op("Gelu", "x", "g"), op("Tile", "g times", "t"), op("ReduceMax", "t last", "y", onnx.AttrInt("keepdims", 0))},
			[]nn.Node{l("gelu", "name", "gelu_0"), l("concat", "from", []string{"gelu_0", "gelu_0"}), l("global_max_pool")}},
		{"old upsampling", numbers(1, 2, 2), 9, []onnx.Tensor{{Name: "scales", Shape: []int{4}, F32: []float32{1, 1, 2, 2}}}, []*pb.NodeProto{op("Upsample", "x scales", "y")},
			[]nn.Node{l("upsample", "factor", int64(2))}},
		{"norm of instances", numbers(3, 4), 0, []onnx.Tensor{w("g", 3), w("b", 3)}, []*pb.NodeProto{op("InstanceNormalization", "x g b", "y", onnx.AttrFloat("epsilon", 0.01))},
			[]nn.Node{l("group_norm", "groups", int64(3), "epsilon", 0.01, "name", "y")}},
		{"transposed filters", numbers(2, 3, 3), 0, []onnx.Tensor{w("k", 2, 3, 2, 2), w("b", 3)}, []*pb.NodeProto{
			op("ConvTranspose", "x k b", "t"), op("AveragePool", "t", "y", onnx.AttrInts("kernel_shape", 2, 2), onnx.AttrInts("strides", 2, 2))},
			[]nn.Node{l("conv_transpose2d", "filters", int64(3), "kernel", int64(2), "stride", int64(1), "padding", int64(0), "name", "t"), l("avg_pool", "size", int64(2))}},
	}
}

// A graph that another program wrote is the layers that one would write, and
// gives what onnxruntime gives.
func TestForeignGraphs(t *testing.T) {
	for _, f := range foreignGraphs() {
		t.Run(f.name, func(t *testing.T) {
			n, _ := imported(t, f.file(t))
			want := slices.Clone(f.model)
			for i := range want {
				want[i].Path = ""
				if len(want[i].Fields) == 0 {
					want[i].Fields = nil
				}
			}
			for i := range n.Model {
				if len(n.Model[i].Fields) == 0 {
					n.Model[i].Fields = nil
				}
			}
			if diff := cmp.Diff(want, n.Model); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestForeignGraphsInOnnxruntime(t *testing.T) {
	o := onnxtest.New(t)
	ours := map[string][]float32{}
	for _, f := range foreignGraphs() {
		_, b := imported(t, f.file(t))
		n := network{f.name, f.in, f.model}
		ours[f.name] = n.predict(t, b)
		dims := append([]int{rows}, f.in.AllFeatures()[0].Shape...)
		if f.in.AllFeatures()[0].Tokens > 0 {
			o.Tokens(t, f.name, f.file(t), n.batch().Inputs[0].I32, dims...)
		} else {
			o.Numbers(t, f.name, f.file(t), n.batch().Inputs[0].F32, dims...)
		}
	}
	theirs := o.Run(t)
	for name, y := range ours {
		if d := onnxtest.Difference(y, theirs[name]); !(d <= onnxtest.Tolerance) {
			t.Errorf("%s: differs by %v\nours   %v\ntheirs %v", name, d, y, theirs[name])
		}
	}
}

// Before version 7 an attribute reference where the axes of a constant belong, and that of a
// dense layer's bias was not optional. onnxruntime does not run such files.
func TestBroadcastOfVersion6(t *testing.T) {
	f := foreign{in: numbers(3, 2), opset: 6, constants: []onnx.Tensor{w("each", 3), w("m", 6, 4), w("b", 4)}, nodes: []*pb.NodeProto{
		op("Mul", "x each", "a", onnx.AttrInt("broadcast", 1), onnx.AttrInt("axis", 1)), op("Flatten", "a", "f"), op("Gemm", "f m b", "y", onnx.AttrInt("broadcast", 1))}}
	now := f
	now.opset, now.constants = 17, []onnx.Tensor{w("each", 3), w("m", 6, 4), w("b", 4), list("last", 1)}
	now.nodes = []*pb.NodeProto{op("Unsqueeze", "each last", "column"), op("Mul", "x column", "a"), op("Flatten", "a", "f"), op("Gemm", "f m b", "y")}
	want, _ := imported(t, now.file(t))
	got, _ := imported(t, f.file(t))
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-version 17 +version 6):\n%s", diff)
	}
}

// What is not one of our layers is refused, with the name of the node.
func TestNetworkRefuses(t *testing.T) {
	image, vector := numbers(2, 4, 4), numbers(4)
	for want, f := range map[string]foreign{
		`node "y" (Sin): lockstep has no layer for this operator`: {in: vector, nodes: []*pb.NodeProto{op("Sin", "x", "y")}},
		`input "z" is not the output of an earlier layer`:         {in: vector, nodes: []*pb.NodeProto{op("Relu", "z", "y")}},
		`input 0 is a constant of type STRING, which is not supported`: {in: vector, nodes: []*pb.NodeProto{
			{OpType: "Constant", Output: []string{"c"}, Attribute: []*pb.AttributeProto{{Name: "value", Type: pb.AttributeProto_TENSOR, T: &pb.TensorProto{Dims: []int64{2, 2}, DataType: int32(pb.TensorProto_STRING)}}}},
			op("Transpose", "c", "t"), op("MatMul", "x t", "y")}},
		`its alpha is -0.2; a negative one`:                             {in: vector, nodes: []*pb.NodeProto{op("LeakyRelu", "x", "y", onnx.AttrFloat("alpha", -0.2))}},
		`attribute "surprise" is not supported`:                         {in: vector, nodes: []*pb.NodeProto{op("Relu", "x", "y", onnx.AttrInt("surprise", 1))}},
		`"kernel_shape" is of type INT, not INTS`:                       {in: image, nodes: []*pb.NodeProto{op("MaxPool", "x", "y", onnx.AttrInt("kernel_shape", 2))}},
		`its padding before ([0 0]) and after ([1 1]) must be equal`:    {in: image, nodes: []*pb.NodeProto{op("MaxPool", "x", "y", onnx.AttrInts("kernel_shape", 2, 2), onnx.AttrInts("pads", 0, 0, 1, 1))}},
		`its weight has shape [3 4]; expected [3 5]`:                    {in: numbers(5), constants: []onnx.Tensor{w("m", 4, 3)}, nodes: []*pb.NodeProto{op("MatMul", "x m", "y")}},
		`its target shape [4] does not fit an input of shape (N, 4)`:    {in: vector, constants: []onnx.Tensor{list("s", 4)}, nodes: []*pb.NodeProto{op("Reshape", "x s", "y")}},
		`its target shape [-1 3] does not fit an input of shape (N, 4)`: {in: vector, constants: []onnx.Tensor{list("s", -1, 3)}, nodes: []*pb.NodeProto{op("Reshape", "x s", "y")}},
		`"r" has shape (124), whose first axis is not the batch axis`:   {in: vector, constants: []onnx.Tensor{list("s", -1)}, nodes: []*pb.NodeProto{op("Reshape", "x s", "r"), op("Softmax", "r", "y")}},
		`its perm [0 1 3 2] is not supported`:                           {in: image, nodes: []*pb.NodeProto{op("Transpose", "x", "y", onnx.AttrInts("perm", 0, 1, 3, 2))}},
		`cannot apply its constant of shape [4 4]`:                      {in: image, constants: []onnx.Tensor{w("b", 4, 4)}, nodes: []*pb.NodeProto{op("Mul", "x b", "y")}},
		`[1 1 3 3] (mode nearest, coordinates asymmetric, rounding round_prefer_floor)`: {in: image, constants: []onnx.Tensor{{Name: "three", Shape: []int{4}, F32: []float32{1, 1, 3, 3}}},
			nodes: []*pb.NodeProto{op("Resize", "x  three", "y", onnx.AttrText("coordinate_transformation_mode", "asymmetric"))}},
		`it uses the approximation "tanh"`:                              {in: vector, nodes: []*pb.NodeProto{op("Gelu", "x", "y", onnx.AttrText("approximate", "tanh"))}},
		`slicing the batch axis is not supported`:                       {in: vector, constants: []onnx.Tensor{list("a", 0), list("b", 1)}, nodes: []*pb.NodeProto{op("Slice", "x a b", "y")}},
		`input 1 must be a constant`:                                    {in: vector, nodes: []*pb.NodeProto{op("MatMul", "x x", "y")}},
		`all of its inputs are constants`:                               {in: vector, constants: []onnx.Tensor{w("b", 4)}, nodes: []*pb.NodeProto{op("Sin", "b", "c"), op("Add", "x c", "y")}},
		`no Gather node uses`:                                           {in: tokens(5, 3), nodes: []*pb.NodeProto{op("Identity", "x", "y")}},
		`"y" only repeats the graph's input`:                            {in: vector, nodes: []*pb.NodeProto{op("Identity", "x", "y")}},
		`(LSTM): its input is (N, 3, 4); expected (steps, N, features)`: {in: numbers(3, 4), nodes: []*pb.NodeProto{op("LSTM", "x", "y", onnx.AttrInt("hidden_size", 3))}},
	} {
		t.Run(want, func(t *testing.T) {
			m, err := onnx.Read(bytes.NewReader(f.file(t)), onnx.Beside("testdata/none"))
			if err != nil {
				t.Fatal(err)
			}
			if _, err = importer.Import(m, nil); !errors.Is(err, onnx.ErrFormat) || !strings.Contains(err.Error(), want) {
				t.Errorf("error %v, want ErrFormat with %q", err, want)
			}
		})
	}
}

// Whatever is in a file, reading it ends with a network that fits itself, or with
// ErrFormat.
func FuzzNetwork(f *testing.F) {
	for _, n := range networks() {
		f.Add(n.build(f).write(f))
	}
	for _, n := range foreignGraphs() {
		f.Add(n.file(f))
	}
	programs, err := filepath.Glob("testdata/[pm]*/*.onnx") // programs and modules
	if err != nil || len(programs) == 0 {
		f.Fatalf("no programs: %v", err)
	}
	for _, name := range programs {
		text, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		m, err := onnx.Read(bytes.NewReader(text), onnx.Beside("testdata/none"))
		if err == nil {
			_, err = importer.Import(m, nil)
		}
		if err != nil && !errors.Is(err, onnx.ErrFormat) {
			t.Errorf("error %v is not ErrFormat", err)
		}
	})
}

// input describes the input x, with a dynamic batch axis if batch is 0.
func input(kind pb.TensorProto_DataType, batch int, record []int) *pb.ValueInfoProto {
	shape := &pb.TensorShapeProto{}
	for _, d := range append([]int{batch}, record...) {
		shape.Dim = append(shape.Dim, &pb.TensorShapeProto_Dimension{Value: &pb.TensorShapeProto_Dimension_DimValue{DimValue: int64(d)}})
	}
	if batch == 0 {
		shape.Dim[0].Value = &pb.TensorShapeProto_Dimension_DimParam{DimParam: "N"}
	}
	return &pb.ValueInfoProto{Name: "x", Type: &pb.TypeProto{TensorType: &pb.TypeProto_Tensor{ElemType: int32(kind), Shape: shape}}}
}
