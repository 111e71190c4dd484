package pretrained

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// widened returns a golden model with LoRA, random weights, and layers that are wide enough for int8.
func widened(t *testing.T, name string) (*golden, *nn.Plan) {
	g := readGolden(t, name)
	c := g.folder.Config
	c["hidden_size"], c["intermediate_size"], c["head_dim"] = 64.0, 64.0, 32.0
	if name == "phi4-mini" { // its frequencies depend on the width of a head
		c["head_dim"] = 8.0
	}
	n := must(Build(c, Options{Output: Tokens, Mode: LoRA, Rank: 2}))
	text := nn.Feature{Name: "text", Value: nn.Value{Shape: []int{n.MaxLength}, Tokens: n.Vocabulary, Variable: true}}
	plan := must(nn.NewPlan(nn.Spec{Model: n.Layers, Loss: nn.Node{Kind: "cross_entropy"}, Lanes: 2, Exact: true, Steps: 5,
		Optimizer: nn.Node{Kind: "adamw", Fields: fields{"lr": 0.01}}},
		nn.Input{Features: []nn.Feature{text}, Targets: []nn.Target{{Kind: nn.TargetClass, Classes: n.Vocabulary, Shape: text.Shape, Along: "text"}}}))
	return g, must(plan.StartFrom(randomMatrices(plan)))
}

func TestLoRAInInt8FollowsFloat32(t *testing.T) {
	engine := must(tensor.New(tensor.Config{Threads: 1}))
	defer engine.Close()
	for _, name := range []string{"qwen3", "mistral", "smollm3", "gemma3", "gemma4-e", "phi4-mini", "qwen3.5"} {
		g, plan := widened(t, name)
		var first, last [2]float64
		for i, p := range []*nn.Plan{plan, must(plan.WithInt8(true))} {
			tr := must(nn.NewTrainer(engine, p, 4, 2))
			tr.Init()
			first[i] = step(t, tr, g.batch())
			for range 4 {
				last[i] = step(t, tr, g.batch())
			}
		}
		if first[0] == first[1] || math.Abs(first[1]/first[0]-1) > 0.01 || math.Abs(last[1]/last[0]-1) > 0.05 || last[1] > 0.95*first[1] {
			t.Errorf("%s: the losses in float32 and int8 go from %v to %v", name, first, last)
		}
	}
}

// Prompts of many lengths share a prefix, and the caches of the longer answers have to grow.
func TestBatchesAnswerAsOneByOne(t *testing.T) {
	engine := must(tensor.New(tensor.Config{Threads: 1}))
	defer engine.Close()
	for _, name := range tier.Sample(t, tier.CI, 4, []string{"qwen3", "gemma4-e", "phi4-mini", "qwen3.5"}) {
		g, plan := widened(t, name)
		var prompts []nn.Prompt
		for i := range 8 {
			prompts = append(prompts, nn.Prompt{Tokens: slices.Concat(g.IDs[2][:3], g.IDs[2][i:][:1+8*i]), Limit: 58 - 8*i})
		}
		for _, int8 := range []bool{false, true} {
			p := must(plan.WithInt8(int8))
			params := must(nn.InitialParameters(engine, p))
			for _, memory := range []float64{0, 1 << 30} { // for one text at a time, and for all
				for i, got := range must(nn.DecodeAll(t.Context(), engine, params, prompts, nil, memory)) {
					d, want := must(nn.NewDecoder(params, nn.Choice{}, prompts[i].Tokens, prompts[i].Limit)), []int32{}
					for range prompts[i].Limit {
						want = append(want, must(d.Next(engine)))
					}
					if !slices.Equal(got, want) {
						t.Errorf("%s, int8 %v, prompt %d: %v in a batch, %v alone", name, int8, i, got, want)
					}
				}
			}
		}
	}
}

func randomMatrices(plan *nn.Plan) (matrices []nn.Tensor) {
	random := rand.New(rand.NewPCG(1, 1))
	for _, w := range plan.Tensors() {
		if len(w.Shape) == 2 && !strings.Contains(w.Name, "lora_") {
			w.F32 = make([]float32, w.Shape[0]*w.Shape[1])
			for i := range w.F32 {
				w.F32[i] = (random.Float32() - 0.5) / 4
			}
			matrices = append(matrices, w)
		}
	}
	return matrices
}
