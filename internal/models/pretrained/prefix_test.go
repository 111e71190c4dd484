package pretrained

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// prefixGolden holds what testdata/golden_prefix.py recorded of a model.
type prefixGolden struct {
	IDs             [][]int32 `json:"input_ids"`
	Prefix          int
	Start, Gradient map[string][]float32 // of LoRA
}

// languagePlan returns the network and the plan of a language model that shares the given prefix.
func languagePlan(f *Folder, o Options, prefix []int32) (*Network, *nn.Plan) {
	o.Output, o.Rank, o.Alpha = Tokens, 2, 4
	n := must(Build(f.Config, o))
	text := nn.Feature{Name: "text", Value: nn.Value{Shape: []int{72}, Tokens: n.Vocabulary, Variable: true}}
	next := nn.Target{Kind: nn.TargetClass, Classes: n.Vocabulary, Shape: text.Shape, Along: "text"}
	spec := nn.Spec{Model: n.Layers, Loss: nn.Node{Kind: "cross_entropy"}, Optimizer: nn.Node{Kind: "adamw"},
		Lanes: 2, GlobalBatch: 4, Exact: true, Steps: 1, Prefix: prefix}
	return n, must(nn.NewPlan(spec, nn.Input{Features: []nn.Feature{text}, Targets: []nn.Target{next}}))
}

// gradientError returns the largest difference between lockstep's and PyTorch's gradient in any tensor, relative to the
// largest element of PyTorch's gradient.
func gradientError(t *testing.T, name string, mode Mode, share bool) float64 {
	t.Helper()
	var want prefixGolden
	if err := json.Unmarshal(must(os.ReadFile(filepath.Join("testdata", "prefix", name+".json"))), &want); err != nil {
		t.Fatal(err)
	}
	b := (&golden{IDs: want.IDs}).batch()
	for _, from := range b.Inputs[0].Offsets[:b.Len()] {
		clear(b.Targets[0].Mask[from:][:want.Prefix])
	}
	var prefix []int32
	if share {
		prefix = want.IDs[0][:want.Prefix]
	}

	folder := must(Open(os.DirFS(filepath.Join("testdata", name))))
	network, plan := languagePlan(folder, Options{Mode: mode}, prefix)
	if share && plan.Cost(nil).Prefix.Bytes == 0 {
		t.Fatalf("%s: %v", name, plan.Warnings())
	}
	weightsOf := func(f *Folder) []nn.Tensor {
		all, _, err := f.Weights(network, plan.Tensors())
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	start := weightsOf(folder)
	for _, w := range plan.Tensors() {
		if w.F32 = want.Start[w.Name]; w.F32 != nil {
			start = append(start, w)
		}
	}
	if mode == Full { // The gradient is stored like the weights, so the same code translates its names and layouts.
		files := fstest.MapFS{
			"config.json":       {Data: must(os.ReadFile(filepath.Join("testdata", name, "config.json")))},
			"model.safetensors": {Data: must(os.ReadFile(filepath.Join("testdata", "prefix", name+".safetensors")))},
		}
		for _, g := range weightsOf(must(Open(files))) {
			want.Gradient[g.Name] = g.F32
		}
	}

	engine := must(tensor.New(tensor.Config{Threads: 1}))
	defer engine.Close()
	tr := must(nn.NewTrainer(engine, must(plan.StartFrom(start)), 4, 2))
	tr.Init()
	largest, difference := 0.0, 0.0
	for _, got := range must(tr.Inspect(b)).Gradients {
		if len(want.Gradient[got.Name]) != len(got.F32) {
			t.Fatalf("%s: PyTorch has no gradient like that of %s", name, got.Name)
		}
		for i, g := range want.Gradient[got.Name] {
			largest, difference = max(largest, math.Abs(float64(g))), max(difference, math.Abs(float64(g-got.F32[i])))
		}
	}
	return difference / largest
}

func TestASharedPrefixGivesPyTorchsGradient(t *testing.T) {
	for _, name := range []string{"gpt2", "llama3", "qwen2", "qwen2-yarn", "qwen3", "mistral", "smollm3", "gemma3", "gemma4", "gemma4-e", "gemma4-unified", "phi4-mini"} {
		for _, mode := range []Mode{Full, LoRA} {
			whole, shared := gradientError(t, name, mode, false), gradientError(t, name, mode, true)
			t.Logf("%s, %s: %.2g with whole records, %.2g with the prefix", name, mode, whole, shared)
			if !(shared < 1e-4) || shared > 2*whole+1e-6 {
				t.Errorf("%s, %s: the gradient is off by %.2g, and by %.2g without sharing", name, mode, shared, whole)
			}
		}
	}
}

func TestDropoutAndLinearAttentionShareNoPrefix(t *testing.T) {
	for _, c := range []struct {
		name    string
		options Options
		want    string
	}{
		{"gpt2", Options{Mode: Full, Dropout: true}, "draws random numbers"},
		{"llama3", Options{Mode: LoRA, LoRADropout: 0.1}, "draws random numbers"},
		{"qwen3.5-text", Options{Mode: LoRA}, "does not support a shared prefix"},
	} {
		_, plan := languagePlan(readGolden(t, c.name).folder, c.options, []int32{1, 2})
		if got := fmt.Sprint(plan.Warnings()); !strings.Contains(got, c.want) {
			t.Errorf("%s: the obstacle is %q, want %q", c.name, got, c.want)
		}
	}
}
