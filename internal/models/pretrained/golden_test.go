package pretrained

import (
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/internal/format/hfconfig"
	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

func textModels() []string {
	return []string{"bert", "distilbert", "roberta", "xlm-roberta", "mpnet", "modernbert", "gpt2", "llama", "llama3", "qwen2", "qwen3", "qwen2-yarn", "mistral", "smollm3", "gemma3",
		"gemma3-multimodal", "gemma4", "gemma4-e", "gemma4-unified", "embeddinggemma", "phi4-mini", "qwen3.5", "qwen3.5-text"}
}

func languageModels() []string {
	return []string{"gpt2", "llama3", "qwen2", "qwen3", "qwen2-yarn", "mistral", "smollm3", "gemma3", "gemma4", "gemma4-e", "phi4-mini", "qwen3.5", "qwen3.5-text"}
}

// golden holds what testdata/golden.py recorded of a model.
type golden struct {
	IDs    [][]int32 `json:"input_ids"`
	Types  [][]int32 `json:"token_type_ids"`
	Labels []int32
	Logits []float32 // of a language model: at the last position
	// Generated continues the first text, with the scores of every token.
	Generated struct {
		Tokens []int32
		Logits []float32
	}
	Modes map[Mode]struct {
		Losses []float64
		Start  map[string][]float32
	}
	folder *Folder
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func readGolden(t *testing.T, name string) *golden {
	t.Helper()
	dir := filepath.Join("testdata", name)
	g := &golden{folder: must(Open(os.DirFS(dir)))}
	if err := json.Unmarshal(must(os.ReadFile(filepath.Join(dir, "golden.json"))), g); err != nil {
		t.Fatal(err)
	}
	return g
}

// batch returns the records in two lanes of unequal numbers of tokens.
func (g *golden) batch() *nn.Batch {
	x, y := nn.Column{Offsets: []int{0}}, nn.Column{I32: g.Labels}
	for r, ids := range g.IDs {
		for i, id := range ids {
			if x.I32 = append(x.I32, id); g.Types != nil {
				x.I32 = append(x.I32, g.Types[r][i])
			}
			if g.Labels == nil {
				y.I32, y.Mask = append(y.I32, ids[(i+1)%len(ids)]), append(y.Mask, 0)
			}
			if g.Labels == nil && i+1 < len(ids) && i+1 >= len(ids)/2 {
				y.Mask[len(y.Mask)-1] = 1
			}
		}
		x.Offsets = append(x.Offsets, x.Offsets[r]+len(ids))
	}
	return &nn.Batch{Lanes: []int{0, 1}, Rows: []int{0, 2, 4}, Inputs: []nn.Column{x}, Targets: []nn.Column{y}}
}

func (g *golden) trainer(t *testing.T, isa string, o Options) *nn.Trainer {
	t.Helper()
	if o.Output = Labels; o.Rank == 0 {
		o.Rank, o.Alpha = 2, 4
	}
	target := nn.Target{Kind: nn.TargetClass, Classes: 3}
	if g.Labels == nil {
		o.Output = Tokens
	}
	if g.folder.Pooling != "" { // the embedding serves as the logits
		o.Output, o.Pooling, o.Normalize = Embedding, g.folder.Pooling, g.folder.Normalize
	}
	n := must(Build(g.folder.Config, o))
	text := nn.Feature{Name: "text", Value: nn.Value{Shape: []int{n.MaxLength}, Tokens: n.Vocabulary, Variable: true}}
	if g.Types != nil {
		text.Shape = append(text.Shape, 2)
	}
	if g.Labels == nil {
		target = nn.Target{Kind: nn.TargetClass, Classes: n.Vocabulary, Shape: text.Shape, Along: "text"}
	}
	plan := must(nn.NewPlan(nn.Spec{Model: n.Layers, Loss: nn.Node{Kind: "cross_entropy"}, Lanes: 2, Exact: true, Steps: 10,
		Optimizer: nn.Node{Kind: "adamw", Fields: fields{"lr": 0.01, "epsilon": 1e-6, "weight_decay": 0.0}}},
		nn.Input{Features: []nn.Feature{text}, Targets: []nn.Target{target}}))
	start, _, err := g.folder.Weights(n, plan.Tensors())
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range plan.Tensors() {
		if w.F32 = g.Modes[o.Mode].Start[w.Name]; w.F32 != nil {
			start = append(start, w)
		}
	}
	engine := must(tensor.New(tensor.Config{Threads: 1, ISA: isa}))
	t.Cleanup(engine.Close)
	tr := must(nn.NewTrainer(engine, must(plan.StartFrom(start)), 4, 2))
	tr.Init()
	return tr
}

// step trains on a batch and returns its loss.
func step(t *testing.T, tr *nn.Trainer, b *nn.Batch) float64 {
	t.Helper()
	for {
		if err := tr.Gradient(b, nil); err != nil {
			t.Fatal(err)
		}
		if o := must(tr.Commit()); !o.Repeat {
			return o.Loss
		}
	}
}

func TestOutputsAreThoseOfTransformers(t *testing.T) {
	for _, name := range textModels() {
		g := readGolden(t, name)
		b := g.batch()
		got := must(g.trainer(t, "", Options{Name: "backbone", From: "text", Mode: Frozen, Dropout: true}).Predict(b, 4))
		if width := len(g.Logits) / 4; g.Labels == nil {
			var last []float32
			for _, end := range b.Inputs[0].Offsets[1:] {
				last = append(last, got[(end-1)*width:end*width]...)
			}
			got = last
		}
		if !slices.EqualFunc(got, g.Logits, func(a, b float32) bool { return math.Abs(float64(a-b)) < 1e-5 }) {
			t.Errorf("%s: %v, want %v", name, got, g.Logits)
		}
	}
}

// The configuration in a model of release 0.6 lacks the key. Only the last two records have a <pad>.
func TestStoredConfigurationsCountAPaddingToken(t *testing.T) {
	for _, name := range []string{"roberta", "xlm-roberta", "mpnet"} {
		g := readGolden(t, name)
		now := must(g.trainer(t, "", Options{Mode: Frozen}).Predict(g.batch(), 4))
		delete(g.folder.Config, hfconfig.SkipsPadding)
		then := must(g.trainer(t, "", Options{Mode: Frozen}).Predict(g.batch(), 4))
		if !slices.Equal(now[:6], then[:6]) || slices.Equal(now[6:], then[6:]) {
			t.Errorf("%s: %v, and without the key %v", name, now, then)
		}
	}
}

// The lanes have different numbers of answer tokens, so a mean per lane would give other losses.
func TestTrainingFollowsPyTorch(t *testing.T) {
	for _, name := range textModels() {
		g := readGolden(t, name)
		for mode, want := range g.Modes {
			tr := g.trainer(t, "", Options{Mode: mode})
			for i, loss := range want.Losses {
				if got := step(t, tr, g.batch()); math.Abs(got-loss) > 1e-4*max(loss, 1) {
					t.Errorf("%s, %s, step %d: loss %v, want %v", name, mode, i, got, loss)
					break
				}
			}
		}
	}
}

func TestInstructionSetsAgreeAndStepsAllocateNothing(t *testing.T) {
	for _, name := range tier.Sample(t, tier.CI, 5, []string{"bert", "mpnet", "modernbert", "gpt2", "qwen2", "qwen3", "gemma3", "gemma4-e", "phi4-mini", "qwen3.5"}) {
		g := readGolden(t, name)
		for _, mode := range []Mode{Full, LoRA} {
			var first []nn.Tensor
			for _, isa := range tensor.ISAs() {
				tr, b := g.trainer(t, isa, Options{Mode: mode, Dropout: true}), g.batch()
				step(t, tr, b)
				step(t, tr, b)
				if first == nil {
					first = tr.State()
				}
				if !slices.EqualFunc(first, tr.State(), func(a, b nn.Tensor) bool { return slices.Equal(a.F32, b.F32) }) {
					t.Errorf("%s, %s: %s gives other bits", name, mode, isa)
				}
				other := g.trainer(t, isa, Options{Mode: mode, Dropout: true}) // the number of its steps varies
				if n := alloctest.PerRun(2, func() { step(t, other, b) }); n > 0 {
					t.Errorf("%s, %s: a step allocates %v times", name, mode, n)
				}
			}
		}
	}
}

func TestKVCacheGivesTheBitsOfAFullPass(t *testing.T) {
	for _, name := range languageModels() {
		g := readGolden(t, name)
		tr, b := g.trainer(t, "", Options{Mode: Frozen}), g.batch()
		const vocabulary = 40
		want := slices.Clone(must(tr.Predict(b, 4))[b.Inputs[0].Offsets[2]*vocabulary:])
		cache, text := must(tr.Plan().NewKVCache()), g.IDs[2]
		for _, n := range slices.Concat([]int{1, 1, 20}, slices.Repeat([]int{1}, 45), []int{3}) {
			got := must(tr.Executor().Extend(cache, text[cache.Length:][:n]))
			if !slices.Equal(got, want[(cache.Length-1)*vocabulary:][:vocabulary]) {
				t.Fatalf("%s: other scores after %d tokens", name, cache.Length)
			}
		}
		if _, err := tr.Executor().Extend(cache, text); err == nil {
			t.Errorf("%s: the cache took more than its capacity", name)
		}
	}
}

func TestGenerationFollowsTransformers(t *testing.T) {
	for _, name := range languageModels() {
		g := readGolden(t, name)
		tr := g.trainer(t, "", Options{Mode: Frozen})
		cache, unread := must(tr.Plan().NewKVCache()), g.IDs[0]
		var scores []float32
		for i, want := range g.Generated.Tokens {
			y := must(tr.Executor().Extend(cache, unread))
			if scores, unread = append(scores, y...), []int32{want}; y[want] != slices.Max(y) {
				t.Errorf("%s: token %d is not the likeliest", name, i)
			}
		}
		if diff := cmp.Diff(g.Generated.Logits, scores, cmpopts.EquateApprox(0, 1e-4)); diff != "" || len(scores) == 0 {
			t.Errorf("%s: %d scores differ from those of transformers:\n%s", name, len(scores), diff)
		}
	}
}

// A decoder reads its text in chunks, and chooses what full passes would.
func TestDecoderFollowsFullPasses(t *testing.T) {
	for _, name := range languageModels() {
		g := readGolden(t, name)
		tr, text := g.trainer(t, "", Options{Mode: Frozen}), slices.Clone(g.IDs[2][:66])
		engine := must(tensor.New(tensor.Config{Threads: 1}))
		defer engine.Close()
		d := must(nn.NewDecoder(must(nn.NewParameters(tr.Plan(), tr.ParamTensors())), nn.Choice{}, text, 4))
		for range 4 {
			y := must(tr.Predict(&nn.Batch{Inputs: []nn.Column{{I32: text, Offsets: []int{0, len(text)}}}}, 1))
			y = y[len(y)-len(y)/len(text):]
			if text = append(text, must(d.Next(engine))); y[text[len(text)-1]] != slices.Max(y) {
				t.Fatalf("%s: token %d is not the likeliest", name, len(text))
			}
		}
		if _, err := d.Next(engine); err == nil {
			t.Errorf("%s: the decoder has more room than it was asked for", name)
		}
	}
}

func TestRefusalsNameTheirCause(t *testing.T) {
	llama := string(must(os.ReadFile("testdata/llama/config.json")))
	with := func(setting string) fstest.MapFS {
		return fstest.MapFS{"config.json": {Data: []byte(strings.TrimRight(llama, "}\n") + "," + setting + "}")}, "tf_model.h5": {}}
	}
	for want, files := range map[string]fstest.MapFS{
		`"mamba" is not supported`:          with(`"model_type": "mamba"`),
		"rope_type: longrope":               with(`"rope_scaling": {"type": "longrope"}`),
		"the activation mish":               with(`"hidden_act": "mish"`),
		"quantization_config":               with(`"quantization_config": {"bits": 4}`),
		"hidden_size is missing":            with(`"hidden_size": null`),
		"num_hidden_layers is 1000000":      with(`"num_hidden_layers": 1000000`),
		"for each of the 2 layers":          with(`"model_type": "qwen2", "use_sliding_window": true, "layer_types": ["full_attention"]`),
		"layer_types is [[] chunked]":       with(`"model_type": "mistral", "layer_types": [[], "chunked"]`),
		"turns the window off":              with(`"model_type": "smollm3", "layer_types": ["full_attention", "sliding_attention"]`),
		"final_logit_softcapping: 30":       with(`"model_type": "gemma3_text", "final_logit_softcapping": 30`),
		"is not a language model":           with(`"model_type": "gemma3_text", "use_bidirectional_attention": true`),
		"Gemma 4 is a mixture":              with(`"model_type": "gemma4", "text_config": {"enable_moe_block": true}`),
		"num_kv_shared_layers is too large": with(`"model_type": "gemma4_text", "num_kv_shared_layers": 1`),
		"embeddings is -2":                  with(`"rope_scaling": {"type": "yarn", "factor": -2}`),
		`"llava" is a vision-language`:      with(`"model_type": "llava", "vision_config": {}`),
		`"t5" is a sequence-to-seq`:         with(`"model_type": "t5"`),
		`"new" is a sequence-to-seq`:        with(`"model_type": "new", "is_encoder_decoder": true`),
		`"whisper" is an audio model`:       with(`"model_type": "whisper", "is_encoder_decoder": true`),
		`"qwen3_5_moe" is a mixture`:        with(`"model_type": "qwen3_5_moe", "vision_config": {}`),
		`"qwen3_moe" is a mixture`:          with(`"model_type": "qwen3_moe"`),
		"a dense language model: gpt2":      with(`"model_type": "new", "num_local_experts": 8`),
		`"detr" is not supported`:           with(`"model_type": "detr", "is_encoder_decoder": true, "num_queries": 100`),
		"neither model.safetensors":         with(`"unknown": 1`),
		"config.json is missing":            {},
	} {
		f, err := Open(files)
		if err == nil {
			_, err = Build(f.Config, Options{Output: Tokens, Mode: Full})
		}
		if err == nil {
			_, err = f.WeightFiles()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}
