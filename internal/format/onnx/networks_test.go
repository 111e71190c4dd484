package onnx_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/exporter"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/internal/testing/records"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// network is a small model with random weights, and records for it.
type network struct {
	name  string
	in    nn.Input
	model []nn.Node
}

// l returns a layer: kind, field, value, …; name and from are the node's.
func l(s ...any) nn.Node {
	n := nn.Node{Kind: s[0].(string), Path: s[0].(string), Fields: map[string]any{}}
	for i := 1; i < len(s); i += 2 {
		switch field := s[i].(string); field {
		case "name":
			n.Name = s[i+1].(string)
		case "from":
			n.From = s[i+1].([]string)
		default:
			n.Fields[field] = s[i+1]
		}
	}
	return n
}

func numbers(shape ...int) nn.Input { return records.Input(nn.Value{Shape: shape}, nn.Target{}) }

func tokens(vocabulary int, shape ...int) nn.Input {
	return records.Input(nn.Value{Shape: shape, Tokens: vocabulary}, nn.Target{})
}

// networks has every kind of the catalogue that can be exported and imported.
func networks() []network {
	list := slices.Concat(plainNetworks(), imageNetworks(), sequenceNetworks(), paddedNetworks())
	for _, e := range nn.Catalogue() {
		if e.Class == "activation" {
			list = append(list, network{e.Name, numbers(3, 5), []nn.Node{l("tanh"), l(e.Name)}[flag(e.Name != "identity"):]})
		}
	}
	return list
}

// exportOnlyNetworks are not imported, or not as the same layers.
func exportOnlyNetworks() []network {
	qkv := []nn.Node{l("dense", "units", 16, "name", "q"), l("dense", "units", 8, "name", "k", "from", []string{"input"}), l("dense", "units", 8, "name", "v", "from", []string{"input"})}
	return []network{
		{"relative bias", numbers(5, 4), []nn.Node{l("layer_norm", "bias", false, "name", "x"), l("relative_bias", "heads", 2, "buckets", 4, "name", "bias"),
			l("dot_product_attention", "heads", 2, "from", []string{"x", "x", "x", "bias"})}},
		{"patch positions", numbers(2, 3, 5), []nn.Node{l("patch_positions", "grid", 4)}},
		{"one patch", numbers(2, 1, 1), []nn.Node{l("patch_positions", "grid", 1)}},
		{"masked attention", numbers(5, 3), []nn.Node{l("dense", "units", 16, "name", "qkv"), l("dense", "units", 1), l("greater", "value", 0), l("log"),
			l("reshape", "shape", []any{1, 1, 5}, "name", "mask"), l("dot_product_attention", "from", []string{"qkv", "mask"}, "heads", 4, "kv_heads", 2, "causal", true, "mask", true)}},
		{"cross-attention", numbers(5, 8), []nn.Node{l("dense", "units", 12), l("reshape", "shape", []any{4, 5, 3}, "name", "mask"), l("slice", "from", []string{"input"}, "end", 3),
			l("dense", "units", 4, "name", "k"), l("tanh", "name", "v"), l("dot_product_attention", "from", []string{"input", "k", "v", "mask"}, "heads", 4, "kv_heads", 2, "mask", true)}},
		{"fused attention", numbers(5, 12), []nn.Node{l("dot_product_attention", "heads", 2)}},
		{"zero-centered norm", numbers(7, 12), []nn.Node{l("rms_norm", "zero_centered", true)}},
		{"attention in windows", numbers(7, 12), []nn.Node{l("dot_product_attention", "heads", 2, "window", 2, "scale", 0.9),
			l("dense", "units", 6), l("dot_product_attention", "window", 3, "causal", true)}},
		{"grouped attention", numbers(5, 3), append(qkv, l("dot_product_attention", "from", []string{"q", "k", "v"}, "heads", 4, "kv_heads", 2, "causal", true,
			"rope_theta", 10.0, "rope_divisors", []any{1.0, 3.0}))},
		{"partial rope", numbers(5, 18), []nn.Node{l("dot_product_attention", "rope_theta", 10.0, "rope_width", 4, "rope_scale", 1.3)}},
		{"softcap", numbers(4), []nn.Node{l("dense", "units", 4, "softcap", 0.5), l("relu")}},
		{"tabm", numbers(5), []nn.Node{l("piecewise_linear", "dim", 2, "bins", 4, "limit", 0.7), l("ensemble", "members", 3), l("dense", "units", 4), l("ensemble_head", "units", 2)}},
		{"operations", numbers(2, 2), operations(0)},
		{"ids", tokens(5, 2, 3), []nn.Node{l("reshape", "shape", []any{3, 2}), l("embedding", "dim", 2, "column", 3, "name", "one", "tensors", map[string]any{"weight": "input"}),
			l("to_numbers", "from", []string{"input"}), l("divide", "value", 2), l("floor"), l("embedding", "dim", 2, "tokens", 5, "name", "all", "tensors", map[string]any{"weight": "input"}),
			l("parameter", "shape", 2, "from", []string{"input"}, "name", "w"), l("multiply", "from", []string{"one", "w"}, "name", "p"), l("subtract", "from", []string{"all", "p"})}},
		{"padding in reshaped tokens", tokens(5, 2, 3), []nn.Node{l("flatten"), l("embedding", "dim", 4), l("gru", "units", 4, "padding", 0), l("attention", "padding", 0)}},
		{"plain norms", numbers(4, 3), []nn.Node{l("batch_norm", "affine", false, "tensors", map[string]any{"running_mean": "m[0:4]"}), l("group_norm", "groups", 2, "affine", false),
			l("layer_norm", "affine", false), l("tanh"), l("rms_norm", "affine", false, "zero_centered", true)}},
		{"token types", tokens(5, 4, 2), []nn.Node{l("token_types", "dim", 3, "types", 3)}},
		{"one token type", tokens(5, 4), []nn.Node{l("token_types", "dim", 3)}},
		{"lora", numbers(4), []nn.Node{l("dense", "units", 4, "lora_rank", 2, "lora_alpha", 6.0, "name", "a"), l("dense", "units", 4, "tie", "a"),
			l("dense", "units", 4, "tie", "a", "lora_rank", 2), l("dense", "units", 4, "tie", "a", "lora_rank", 2, "lora_alpha", 6.0)}},
	}
}

// operations returns layers with all primitive operations, for values (2, 2) whose first axis is axis.
func operations(axis int) []nn.Node {
	op := func(kind, name string, from string, fields ...any) nn.Node {
		return l(append([]any{kind, "name", name, "from", strings.Fields(from)}, fields...)...)
	}
	return []nn.Node{op("tanh", "x", ""), op("parameter", "w", ""), op("subtract", "d", "x w"), l("abs"), l("add", "value", 0.5), l("sqrt"), op("log", "a", ""),
		op("exp", "all", "d"), op("reduce", "e", "", "kind", "mean", "axis", axis), op("divide", "q", "a e"), op("maximum", "larger", "q x"), op("minimum", "m", "", "value", 0.7),
		op("matmul", "products", "m x", "transposed", true), l("pow", "exponent", 3), op("stop_gradient", "scores", ""), op("matmul", "y", "scores m"),
		op("greater", "above", "x", "value", 0.1), op("where", "z", "above y d"), op("reduce", "top", "", "kind", "max"), op("equal", "tops", "top z"), op("reduce", "one", ""),
		op("gather", "second", "z one"), op("values", "v", "", "of", []any{1, -2}), op("values", "half", "", "of", 0.5), op("multiply", "u", "v half"),
		op("add", "s", "second u", "broadcast", true), op("multiply", "scaled", "s z"),
		l("sin"), l("erf"), l("reshape", "shape", []int{0, 2, 1, 2}[1-axis:]), l("expand", "shape", []int{0, 2, 3, 2}[1-axis:]),
		l("permute", "order", []int{0, axis + 1, axis + 2, axis}[1-axis:], "name", "moved"), op("values", "places", "", "of", []any{1, 2, 0, 0.5, -1}),
		op("gather", "picked", "moved places"), l("cos"), l("pad", "axis", -1, "before", 1), l("reduce", "kind", "logsumexp", "axis", axis)}
}

func plainNetworks() []network {
	return []network{
		{"dense", numbers(7), []nn.Node{l("dense", "units", 5)}},
		{"dense of one number", numbers(), []nn.Node{l("dense", "units", 5)}},
		{"dense without bias", numbers(7), []nn.Node{l("dense", "units", 5, "bias", false), l("relu"), l("dense", "units", 3)}},
		{"dense along a sequence", numbers(4, 6), []nn.Node{l("dense", "units", 5), l("dense", "units", 3, "bias", false)}},
		{"tied", numbers(4), []nn.Node{l("dense", "units", 4, "name", "first"), l("tanh"), l("dense", "units", 4, "tie", "first")}},
		{"named", numbers(6), []nn.Node{l("dense", "units", 4, "name", "first"), l("relu"), l("dense", "units", 2, "name", "head.out")}},
		{"transpose at the end", numbers(2, 6), []nn.Node{l("tanh"), l("transpose")}},
		{"shapes", numbers(2, 6), []nn.Node{l("transpose"), l("reshape", "shape", []any{3, -1}), l("flatten"), l("dense", "units", 3)}},
		{"flatten of one number", numbers(), []nn.Node{l("flatten")}},
		{"dropout", numbers(3, 5), []nn.Node{l("dropout", "rate", 0.25), l("spatial_dropout"), l("gaussian_noise"), l("tanh")}},
		{"slopes", numbers(6), []nn.Node{l("dense", "units", 9), l("leaky_relu", "slope", 0.2), l("dense", "units", 9), l("elu", "alpha", 0.7)}},
		{"sample", numbers(4), []nn.Node{l("dense", "units", 6), l("gaussian_sample"), l("dense", "units", 4)}},
		{"branches", numbers(4), []nn.Node{
			l("dense", "units", 3, "name", "a"), l("dense", "units", 3, "from", []string{"input"}, "name", "b"),
			l("add", "from", []string{"a", "b", "a"}, "name", "sum"), l("multiply", "from", []string{"a", "b"}, "name", "product"),
			l("dot", "from", []string{"sum", "b"}, "name", "dot"), l("concat", "from", []string{"sum", "product", "dot", "input"})}},
		{"concat along the last axis", numbers(2, 3), []nn.Node{l("tanh", "name", "a"), l("concat", "from", []string{"input", "a"}, "axis", -1)}},
		{"group norm of numbers", numbers(6), []nn.Node{l("group_norm", "groups", 2)}},
		{"rms and l2 norm", numbers(3, 6), []nn.Node{l("rms_norm", "epsilon", 0.1), l("l2_norm")}},
		{"batch norm of numbers", numbers(6), []nn.Node{l("batch_norm")}},
	}
}

func imageNetworks() []network {
	return []network{
		{"conv1d", numbers(4, 9), []nn.Node{l("conv1d", "filters", 6, "kernel", 3, "stride", 2, "padding", 2, "dilation", 2, "groups", 2),
			l("conv1d", "filters", 3, "kernel", 5, "dilation", 2, "same", true)}},
		{"conv2d", numbers(3, 9, 8), []nn.Node{
			l("conv2d", "filters", 4, "kernel", []any{3, 5}, "padding", []any{0, 2}, "stride", []any{2, 1}, "bias", false),
			l("conv2d", "filters", 5, "same", true, "dilation", 2)}},
		{"depthwise", numbers(4, 7, 7), []nn.Node{l("conv2d", "filters", 8, "groups", 4, "padding", 1), l("conv2d", "filters", 3, "kernel", 1)}},
		{"conv transpose", numbers(4, 5, 6), []nn.Node{
			l("conv_transpose2d", "filters", 6, "groups", 2),
			l("conv_transpose2d", "filters", 2, "kernel", []any{3, 2}, "stride", []any{3, 2}, "padding", []any{1, 0}, "output_padding", []any{1, 0}, "bias", false),
			l("conv_transpose2d", "filters", 3, "kernel", []any{2, 3}, "stride", 2, "padding", 1, "dilation", []any{2, 3})}},
		{"max pool", numbers(2, 9, 8), []nn.Node{l("max_pool", "size", 3, "stride", 2, "padding", 1), l("max_pool")}},
		{"avg pool", numbers(2, 9, 8), []nn.Node{l("avg_pool", "size", []any{3, 2}, "padding", 1), l("avg_pool", "size", 2, "stride", 1)}},
		{"global pools", numbers(3, 4, 5), []nn.Node{l("global_avg_pool", "name", "mean"), l("global_max_pool", "from", []string{"input"}, "name", "most"),
			l("concat", "from", []string{"mean", "most"})}},
		{"global pool of a sequence", numbers(3, 7), []nn.Node{l("global_max_pool")}},
		{"pad", numbers(2, 3, 4), []nn.Node{l("pad", "before", 1, "after", 2), l("pad", "axis", -1, "after", 1)}},
		{"upsample", numbers(2, 3, 4), []nn.Node{l("upsample", "factor", 3)}},
		{"norms", numbers(6, 4, 3), []nn.Node{l("batch_norm"), l("group_norm", "groups", 3), l("layer_norm", "epsilon", 1e-3)}},
		{"pools with a rest", numbers(2, 9, 8), []nn.Node{l("max_pool", "ceil_mode", true, "size", 3, "stride", 2), l("avg_pool", "padding", 1, "ceil_mode", true, "size", 3, "stride", 2),
			l("avg_pool", "stride", 1, "padding", 1, "count_include_pad", false)}},
		{"shuffled halves", numbers(6, 3, 4), []nn.Node{l("channel_shuffle", "groups", 3, "name", "x"), l("slice", "start", 2, "name", "left"), l("scale", "name", "a"),
			l("slice", "end", 4, "from", []string{"x"}), l("scale", "bias", true, "name", "b"), l("concat", "from", []string{"a", "b"}), l("slice", "axis", -1, "start", 1, "end", 3)}},
		{"scale along an axis", numbers(2, 3, 4), []nn.Node{l("scale", "axis", 1), l("scale", "axis", -1, "bias", true)}},
		{"squeeze and excite", numbers(3, 5, 4), []nn.Node{l("global_avg_pool"), l("dense", "units", 3), l("hard_sigmoid", "slope", 0.2), l("reshape", "shape", []any{-1, 1, 1}, "name", "gate"),
			l("multiply", "from", []string{"input", "gate"}), l("hard_swish")}},
		{"residual", numbers(3, 8, 8), []nn.Node{
			l("conv2d", "filters", 4, "same", true, "bias", false), l("batch_norm"), l("relu", "name", "start"),
			l("conv2d", "filters", 4, "same", true, "bias", false), l("batch_norm", "name", "end"),
			l("add", "from", []string{"start", "end"}), l("relu"), l("global_avg_pool"), l("dense", "units", 5), l("softmax")}},
	}
}

func sequenceNetworks() []network {
	list := []network{
		{"embedding", tokens(9, 5), []nn.Node{l("embedding", "dim", 4), l("positions"), l("positions", "kind", "sinusoidal")}},
		{"larger tables", tokens(9, 5), []nn.Node{l("embedding", "dim", 4, "tokens", 12), l("positions", "size", 9, "offset", 2), l("positions", "kind", "sinusoidal", "offset", 3)}},
		{"class token", numbers(3, 4), []nn.Node{l("class_token"), l("positions")}},
		{"tied embedding", tokens(9, 5), []nn.Node{l("embedding", "dim", 4, "name", "table"), l("dense", "units", 9, "tie", "table")}},
		{"tied blocks", numbers(5, 4), []nn.Node{l("gru", "units", 4, "output", "all", "name", "cell"), l("attention", "heads", 2, "name", "mix"),
			l("gru", "units", 4, "output", "all", "tie", "cell"), l("attention", "heads", 2, "tie", "mix")}},
		{"columns", tokens(9, 2), []nn.Node{l("embedding", "dim", 4, "column", 0, "name", "a"), l("embedding", "dim", 4, "column", 1, "from", []string{"input"}, "name", "b"),
			l("dot", "from", []string{"a", "b"})}},
		{"attention", numbers(5, 6), []nn.Node{l("attention", "heads", 3), l("attention", "heads", 2, "causal", true)}},
		{"attention with padding", tokens(6, 7), []nn.Node{l("embedding", "dim", 4), l("attention", "heads", 2, "padding", 0, "causal", true),
			l("attention", "padding", 0)}},
		{"gpt block", tokens(11, 6), []nn.Node{
			l("embedding", "dim", 8), l("positions", "name", "x"), l("layer_norm"), l("attention", "heads", 2, "causal", true, "name", "seen"),
			l("add", "from", []string{"x", "seen"}, "name", "y"), l("layer_norm"), l("dense", "units", 16), l("gelu"), l("dense", "units", 8, "name", "mlp"),
			l("add", "from", []string{"y", "mlp"}), l("dense", "units", 11, "bias", false)}},
	}
	for _, kind := range []string{"mean", "max", "first", "last"} {
		list = append(list, network{"sequence pool " + kind, numbers(5, 4), []nn.Node{l("sequence_pool", "kind", kind)}})
	}
	for _, kind := range []string{"rnn", "lstm", "gru"} {
		for _, output := range []string{"all", "last"} {
			for _, both := range []bool{false, true} {
				r := func(padding int) nn.Node {
					return l(kind, "units", 3, "output", output, "bidirectional", both, "padding", padding)
				}
				name := fmt.Sprint(kind, " ", output, " ", both)
				list = append(list, network{name, numbers(5, 4), []nn.Node{r(-1)}},
					network{name + " with padding", tokens(4, 5), []nn.Node{l("embedding", "dim", 4), r(0)}})
			}
		}
	}
	return list
}

// paddedNetworks returns networks whose input says that it is padded.
func paddedNetworks() (list []network) {
	add := func(name string, model ...nn.Node) {
		list = append(list, network{"padded " + name, records.Input(nn.Value{Shape: []int{9}, Tokens: 6, Padding: record.PaddedTokens(9)}, nn.Target{}), append([]nn.Node{l("embedding", "dim", 4)}, model...)})
	}
	for _, kind := range []string{"mean", "max", "first", "last"} {
		add(kind, l("attention", "heads", 2, "causal", kind == "last"), l("sequence_pool", "kind", kind))
	}
	add("average", l("lstm", "units", 3, "bidirectional", true), l("transpose"), l("global_avg_pool"))
	add("convolution", l("transpose"), l("conv1d", "filters", 3, "same", true), l("relu"), l("conv1d", "filters", 3, "kernel", 6, "bias", false), l("global_max_pool"))
	add("causal", l("transpose"), l("conv1d", "filters", 3, "causal", true, "dilation", 2), l("global_avg_pool"))
	add("shortened", l("transpose"), l("conv1d", "filters", 4, "stride", 2), l("transpose"), l("attention"), l("gru", "units", 3, "output", "last"))
	return list
}

// built is a network that can be applied.
type built struct {
	plan    *nn.Plan
	trainer *nn.Trainer
	tensors []onnx.Tensor
}

// build makes the network with random weights.
func (n network) build(t testing.TB) built {
	t.Helper()
	return buildPlan(t, "", rows, n.in, n.model).randomized()
}

func (b built) randomized() built {
	for i, tensor := range b.trainer.ParamTensors() {
		randoms := philox.New(1, philox.Init, 0, i, 0)
		for j := range tensor.F32 {
			tensor.F32[j] = randoms.Float32(uint64(j)) - 0.5
			if strings.HasSuffix(tensor.Name, "running_var") {
				tensor.F32[j] += 1
			}
		}
	}
	b.tensors = modelTensors(b.trainer)
	return b
}

// modelTensors are copies of what a model file holds.
func modelTensors(t *nn.Trainer) []onnx.Tensor {
	var out []onnx.Tensor
	for _, p := range t.ParamTensors() {
		out = append(out, onnx.Tensor{Name: p.Name, Shape: p.Shape, F32: slices.Clone(p.F32)})
	}
	return out
}

const rows = 3

// buildPlan fits a model, with a loss that is not used, for the given number of rows.
func buildPlan(t testing.TB, isa string, rows int, in nn.Input, model []nn.Node) built {
	t.Helper()
	shapes := map[string]nn.Value{"input": {Shape: in.AllFeatures()[0].Shape, Tokens: in.AllFeatures()[0].Tokens}}
	last := shapes["input"]
	for _, n := range model {
		var ins []nn.Value
		for _, from := range n.From {
			ins = append(ins, shapes[from])
		}
		if ins == nil {
			ins = []nn.Value{last}
		}
		_, f, err := layer.FitOne(n, shapes["input"], ins...)
		if err != nil {
			t.Fatal(err)
		}
		if last = (nn.Value{Shape: f.Out}); f.Alias {
			last.Tokens = ins[0].Tokens
		}
		shapes[n.Name] = last
	}
	in.Targets = []nn.Target{{Kind: nn.TargetValue, Shape: last.Shape}}
	plan, err := nn.NewPlan(nn.Spec{Model: model, Loss: l("mse"), Optimizer: l("sgd"), Epochs: 1, StepsPerEpoch: 1, Lanes: 1, Exact: true}, in)
	if err != nil {
		t.Fatal(err)
	}
	eng, err := tensor.New(tensor.Config{ISA: isa, Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(eng.Close)
	trainer, err := nn.NewTrainer(eng, plan, rows, 1)
	if err != nil {
		t.Fatal(err)
	}
	return built{plan: plan, trainer: trainer}
}

// batch is random records. Those of tokens end in padding, the last is nothing
// else.
func (n network) batch() *nn.Batch {
	b := &nn.Batch{Inputs: []nn.Column{{}}}
	randoms := philox.New(2, philox.Init, 0, 0, 0)
	each := shapes.Size(n.in.AllFeatures()[0].Shape)
	for i := range rows * each {
		word := randoms.Uint32(uint64(i))
		if n.in.AllFeatures()[0].Tokens == 0 {
			b.Inputs[0].F32 = append(b.Inputs[0].F32, float32(float64(word)/(1<<31)-1))
			continue
		}
		token := int32(0)
		if row, at := i/each, i%each; at < each-row*each/(rows-1) {
			token = 1 + int32(word%uint32(n.in.AllFeatures()[0].Tokens-1))
		}
		b.Inputs[0].I32 = append(b.Inputs[0].I32, token)
	}
	return b
}

// predict applies the network to its batch.
func (n network) predict(t testing.TB, b built) []float32 {
	t.Helper()
	y, err := b.trainer.Predict(n.batch(), rows)
	if err != nil {
		t.Fatal(err)
	}
	return slices.Clone(y)
}

// write exports the network.
func (b built) write(t testing.TB) []byte {
	t.Helper()
	var out bytes.Buffer
	if err := exporter.Write(&out, b.plan, b.tensors, nil); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// fill returns a slice whose element i is at(i).
func fill[T any](n int, at func(int) T) []T {
	s := make([]T, n)
	for i := range s {
		s[i] = at(i)
	}
	return s
}

// flag returns 1 for true and 0 for false.
func flag(on bool) int {
	if on {
		return 1
	}
	return 0
}
