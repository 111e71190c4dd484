package onnx_test

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/onnx/exporter"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/onnxtest"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// namedNetwork reads named inputs. Without outputs, its last layer predicts two numbers.
type namedNetwork struct {
	name     string
	features []nn.Feature
	model    []nn.Node
	outputs  []string
}

func variable(name string, tokens int, shape ...int) nn.Feature {
	return nn.Feature{Name: name, Value: nn.Value{Shape: shape, Tokens: tokens, Variable: true}}
}

func (n namedNetwork) build(t *testing.T) built {
	t.Helper()
	spec := nn.Spec{Model: n.model, Optimizer: l("sgd"), Epochs: 1, StepsPerEpoch: 1, Lanes: 1, Exact: true}
	in := nn.Input{Features: n.features, Targets: []nn.Target{{Name: "y", Kind: nn.TargetValue, Shape: []int{2}}}}
	for _, name := range n.outputs {
		spec.Outputs = append(spec.Outputs, nn.Output{From: name, Target: "y", Loss: l("mse")})
	}
	if n.outputs == nil {
		spec.Loss = l("mse")
	}
	plan, err := nn.NewPlan(spec, in)
	if err != nil {
		t.Fatal(n.name, err)
	}
	eng, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(eng.Close)
	trainer, err := nn.NewTrainer(eng, plan, rows, 1)
	if err != nil {
		t.Fatal(err)
	}
	return built{plan: plan, trainer: trainer}.randomized()
}

// predict returns all outputs, one after the other.
func (n namedNetwork) predict(t *testing.T, b built, x *nn.Batch) (y []float32) {
	t.Helper()
	params, err := nn.NewParameters(b.plan, b.trainer.ParamTensors())
	if err != nil {
		t.Fatal(err)
	}
	eng, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer eng.Close()
	exec, err := nn.NewExecutor(eng, params, rows, 1)
	if err == nil {
		_, err = exec.Predict(x, rows)
	}
	if err != nil {
		t.Fatal(n.name, err)
	}
	for i := range b.plan.Outputs() {
		y = append(y, exec.Output(i).F32...)
	}
	return y
}

// batch returns random records, packed for lockstep and padded with other random values for the graph.
func (n namedNetwork) batch(b built, left bool) (*nn.Batch, []onnxtest.Input) {
	batch, randoms, drawn := &nn.Batch{}, philox.New(3, philox.Init, 0, 0, 0), uint64(0)
	var inputs []onnxtest.Input
	for i, f := range n.features {
		steps, width, lengths := 1, shapes.Size(f.Shape), []int{1, 1, 1}
		if f.Variable {
			steps, width, lengths = 5+i, shapes.Size(f.Shape[1:]), []int{2, 5 + i, 0}
		}
		column, x, mask := nn.Column{}, onnxtest.Input{Dims: append([]int{rows}, f.Shape...)}, onnxtest.Input{Dims: []int{rows, steps}}
		for at := range rows * steps {
			n, position := lengths[at/steps], at%steps
			isReal := !left && position < n || left && position >= steps-n
			mask.I64 = append(mask.I64, int32(flag(isReal)))
			for range width {
				if drawn++; f.Tokens > 0 {
					x.I64 = append(x.I64, int32(randoms.Uint32(drawn)%uint32(f.Tokens)))
				} else {
					x.F32 = append(x.F32, randoms.Float32(drawn)-0.5)
				}
			}
			if isReal && f.Tokens > 0 {
				column.I32 = append(column.I32, x.I64[at*width:]...)
			} else if isReal {
				column.F32 = append(column.F32, x.F32[at*width:]...)
			}
		}
		switch {
		case !f.Variable:
			inputs = append(inputs, x)
		case f.Tokens > 0 && width == 2:
			part := func(c int) onnxtest.Input {
				return onnxtest.Input{Dims: mask.Dims, I64: fill(rows*steps, func(at int) int32 { return x.I64[2*at+c] })}
			}
			inputs = append(inputs, part(0), mask, part(1))
		default:
			x.Dims[1] = steps
			inputs = append(inputs, x, mask)
		}
		if f.Variable {
			column.Offsets = []int{0, lengths[0], lengths[0] + lengths[1], lengths[0] + lengths[1]}
		}
		batch.Inputs = append(batch.Inputs, column)
	}
	ports, _ := exporter.Ports(b.plan)
	for i := range inputs {
		inputs[i].Name = ports[i].Name
	}
	return batch, inputs
}

func mixedNetwork() namedNetwork {
	return namedNetwork{"mixed", []nn.Feature{variable("title", 7, 9, 2), {Name: "price", Value: nn.Value{Shape: []int{3}}}, variable("clicks", 0, 9, 3)}, []nn.Node{
		l("embedding", "dim", 4, "column", 1, "from", []string{"title"}), l("sequence_pool", "name", "a"),
		l("sequence_pool", "kind", "last", "from", []string{"clicks"}, "name", "b"), l("concat", "from", []string{"a", "b", "price"}),
		l("dense", "units", 2, "name", "early"), l("tanh"), l("dense", "units", 2, "name", "late")}, []string{"late", "early"}}
}

func namedNetworks(t *testing.T) []namedNetwork {
	list := []namedNetwork{mixedNetwork()}
	for _, shape := range [][]int{{2, 9, 9}, {1, 1, 9}} {
		list = append(list, namedNetwork{name: fmt.Sprint("mask of ", shape[1], " rows"), features: []nn.Feature{variable("text", 7, 9), {Name: "mask", Value: nn.Value{Shape: shape}}},
			model: []nn.Node{l("embedding", "dim", 12, "from", []string{"text"}, "name", "qkv"),
				l("dot_product_attention", "from", []string{"qkv", "mask"}, "heads", 2, "mask", true), l("sequence_pool"), l("dense", "units", 2)}})
	}
	for _, shape := range [][]int{{9}, {9, 2}} {
		list = append(list, namedNetwork{name: fmt.Sprint("skipped token in ", len(shape), " axes"), features: []nn.Feature{variable("text", 3, shape...)},
			model: []nn.Node{l("embedding", "dim", 4, "column", 0, "name", "x"), l("positions", "offset", 2, "skip_token", 1, "deviation", 1, "from", []string{"x", "text"}),
				l("tanh"), l("sequence_pool"), l("dense", "units", 2)}})
	}
	add := func(name string, model ...nn.Node) {
		list = append(list, namedNetwork{name: name, features: []nn.Feature{variable("text", 7, 9)},
			model: slices.Concat([]nn.Node{l("embedding", "dim", 4)}, model, []nn.Node{l("dense", "units", 2)})})
	}
	for _, kind := range []string{"mean", "max", "first", "last"} {
		add(kind, l("positions", "kind", "sinusoidal"), l("attention", "heads", 2, "causal", kind == "last"), l("sequence_pool", "kind", kind))
	}
	add("convolution", l("conv1d", "filters", 3, "same", true, "dilation", 2), l("scale", "axis", -1, "bias", true, "name", "a"), l("softmax", "name", "b"),
		l("concat", "from", []string{"a", "b"}, "axis", 1), l("sequence_pool"))
	add("groups", l("conv1d", "filters", 6, "same", true, "groups", 2), l("conv1d", "filters", 6, "same", true, "groups", 6), l("sequence_pool"))
	add("transposed", l("transpose"), l("conv1d", "filters", 3, "same", true), l("relu", "name", "x"), l("global_max_pool", "name", "a"),
		l("global_avg_pool", "from", []string{"x"}, "name", "b"), l("transpose", "from", []string{"x"}), l("sequence_pool", "name", "c"), l("concat", "from", []string{"a", "b", "c"}))
	add("window", l("dense", "units", 6), l("dot_product_attention", "window", 2), l("sequence_pool"))
	add("causal", l("conv1d", "filters", 3, "causal", true, "dilation", 2), l("sequence_pool"))
	add("shortened", l("conv1d", "filters", 4, "padding", 3, "name", "x"), l("conv1d", "filters", 4, "stride", 2, "name", "a"),
		l("conv1d", "filters", 4, "kernel", 5, "padding", 1, "stride", 2, "from", []string{"x"}, "name", "b"), l("add", "from", []string{"a", "b"}),
		l("positions"), l("attention"), l("conv1d", "filters", 3, "kernel", 5), l("gru", "units", 3, "output", "last"))
	add("heads", l("reshape", "shape", []any{0, -1, 2}), l("rms_norm"), l("slice", "axis", 1, "start", 1), l("reshape", "shape", []any{-1, 2}), l("sequence_pool"))
	add("operations", slices.Concat([]nn.Node{l("reshape", "shape", []any{0, 2, 2})}, operations(1), []nn.Node{l("reshape", "shape", []any{0, -1}), l("sequence_pool")})...)
	add("recurrent", l("lstm", "units", 3, "bidirectional", true, "output", "all"), l("gru", "units", 3, "bidirectional", true, "output", "last"))
	for _, name := range []string{"bert", "distilbert", "roberta", "xlm-roberta", "mpnet", "modernbert", "dinov2", "gpt2", "llama3", "qwen2", "qwen3", "qwen2-yarn", "smollm3", "gemma3",
		"gemma4", "gemma4-e", "phi4-mini", "embeddinggemma", "vit", "resnet", "timm-resnext", "timm-mobilenetv3", "timm-convnext"} {
		folder, err := pretrained.Open(os.DirFS("../../models/pretrained/testdata/" + name))
		if err != nil {
			t.Fatal(err)
		}
		mode := pretrained.LoRA
		if name == "resnet" || strings.HasPrefix(name, "timm-") {
			mode = pretrained.Full
		}
		net, err := pretrained.Build(folder.Config, pretrained.Options{Output: pretrained.Head, Mode: mode, Rank: 2, Alpha: 4, Dropout: true})
		if err != nil {
			t.Fatal(err)
		}
		x := variable("text", net.Vocabulary, 16)
		if name == "bert" {
			x.Shape = []int{16, 2}
		} else if net.Kind == pretrained.ImageModel {
			side := 24
			if name == "timm-convnext" { // ConvNeXt does not pad when it downsamples, so it needs at least 32 pixels.
				side = 32
			}
			x = nn.Feature{Name: "image", Value: nn.Value{Shape: []int{3, side, side}}}
		}
		list = append(list, namedNetwork{name: name, features: []nn.Feature{x}, model: net.Layers})
	}
	return list
}

// Padding, on either side, changes nothing. One record of each batch is empty.
func TestNamedInputsInOnnxruntime(t *testing.T) {
	o, ours := onnxtest.New(t), map[string][]float32{}
	for _, n := range namedNetworks(t) {
		b := n.build(t)
		for _, left := range []bool{false, n.name != "recurrent" && n.name != "shortened"} {
			name := fmt.Sprint(n.name, " left ", left)
			batch, inputs := n.batch(b, left)
			ours[name] = n.predict(t, b, batch)
			o.Add(t, name, b.write(t), inputs...)
		}
	}
	theirs := o.Run(t)
	for name, y := range ours {
		if d := onnxtest.Difference(y, theirs[name]); !(d <= onnxtest.Tolerance) {
			t.Errorf("%s: differs by %v\nours   %v\ntheirs %v", name, d, y, theirs[name])
		}
	}
}

func TestPorts(t *testing.T) {
	text := namedNetwork{features: []nn.Feature{variable("text", 7, 9)}, model: []nn.Node{l("embedding", "dim", 2), l("sequence_pool")}}
	for want, n := range map[string]namedNetwork{
		"[{input_ids [N T] true} {attention_mask [N T] true}] [{output [N 2] false}]": text,
		"[{title_input_ids [N title_T] true} {title_attention_mask [N title_T] true} {title_token_type_ids [N title_T] true} {price [N 3] false} " +
			"{clicks [N clicks_T 3] false} {clicks_attention_mask [N clicks_T] true}] [{late [N 2] false} {early [N 2] false}]": mixedNetwork(),
	} {
		if got := fmt.Sprint(exporter.Ports(n.build(t).plan)); got != want {
			t.Errorf("ports %s, want %s", got, want)
		}
	}
}

func TestPortNamesMustDiffer(t *testing.T) {
	n := mixedNetwork()
	n.model[4].Name, n.outputs[1] = "title_input_ids", "title_input_ids"
	b := n.build(t)
	if err := exporter.Write(&bytes.Buffer{}, b.plan, b.tensors, nil); !strings.Contains(cmp.Or(err, os.ErrInvalid).Error(), `would be named "title_input_ids"`) {
		t.Errorf("error %v", err)
	}
}

func packedNetwork() namedNetwork {
	return namedNetwork{name: "packed", features: []nn.Feature{{Name: "x", Value: nn.Value{Shape: []int{4, 4}}}, variable("length", 1, 4)}, model: []nn.Node{
		l("reshape", "from", []string{"x"}, "shape", []any{1, 4, 4}, "name", "mask"), l("pack", "from", []string{"length", "x"}), l("dense", "units", 6, "name", "qkv"),
		l("dot_product_attention", "from", []string{"qkv", "mask"}, "mask", true), l("exp", "name", "y"), l("unpack", "from", []string{"length", "y"}), l("flatten"), l("dense", "units", 2)}}
}

func TestPackingInOnnxruntime(t *testing.T) {
	o, n := onnxtest.New(t), packedNetwork()
	b, x := n.build(t), fill(rows*16, func(at int) float32 { return float32(at%7) / 7 })
	ours := n.predict(t, b, &nn.Batch{Inputs: []nn.Column{{F32: x}, {I32: make([]int32, 7), Offsets: []int{0, 2, 6, 7}}}})
	o.Add(t, n.name, b.write(t), onnxtest.Input{Name: "x", Dims: []int{rows, 4, 4}, F32: x}, onnxtest.Input{Name: "length", Dims: []int{rows, 1}, I64: []int32{2, 4, 1}})
	if theirs := o.Run(t)[n.name]; !(onnxtest.Difference(ours, theirs) <= onnxtest.Tolerance) {
		t.Errorf("ours %v, theirs %v", ours, theirs)
	}
}
