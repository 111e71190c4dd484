package pretrained

import (
	"encoding/json"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// readAdapted returns what testdata/golden_adapters.py recorded, and the options that continue the adapter.
func readAdapted(name string) (*golden, Options) {
	files := os.DirFS("testdata/adapters/" + name)
	base, _, err := BaseOf(files)
	g := &golden{folder: must(Open(hub.Overlay(files, os.DirFS("testdata/"+strings.TrimPrefix(must(base, err), "tiny/")))))}
	must(0, json.Unmarshal(must(os.ReadFile("testdata/adapters/"+name+"/golden.json")), g))
	o, _ := g.folder.AdapterOptions()
	return g, o
}

func TestAdaptersAgreeWithPEFT(t *testing.T) {
	for name, c := range map[string]struct {
		targets   string
		continues bool // PEFT trains the same parameters
	}{
		"attention": {"q_proj v_proj", true}, "rslora": {"down_proj gate_proj k_proj o_proj q_proj up_proj v_proj", true},
		"conv1d": {"1.attn.c_attn 1.mlp.c_proj", true}, "classifier": {"lin1 q_lin", true},
		"pooler": {"intermediate.dense key output.dense query value", false}, "patterns": {"", false},
	} {
		g, o := readAdapted(name)
		if c.targets != "" && o.Targets != c.targets {
			t.Errorf("%s: the targets are %q, want %q", name, o.Targets, c.targets)
		}
		for _, o := range []Options{o, {Mode: Frozen}, {Mode: Full}, {Mode: LoRA, Rank: 5}} {
			b := g.batch()
			got := must(g.trainer(t, "", o).Predict(b, 4))
			if width := len(g.Logits) / 4; g.Labels == nil {
				var last []float32
				for _, end := range b.Inputs[0].Offsets[1:] {
					last = append(last, got[(end-1)*width:end*width]...)
				}
				got = last
			}
			if !slices.EqualFunc(got, g.Logits, func(a, b float32) bool { return math.Abs(float64(a-b)) < 2e-5 }) {
				t.Errorf("%s, %+v: %v, want %v", name, o, got, g.Logits)
			}
		}
		o.LoRADropout = 0
		tr := g.trainer(t, "", o)
		for i, loss := range g.Modes[LoRA].Losses {
			if got := step(t, tr, g.batch()); (c.continues || i == 0) && math.Abs(got-loss) > 1e-4*max(loss, 1) {
				t.Errorf("%s, step %d: loss %v, want %v", name, i, got, loss)
			}
		}
	}
}

func TestLoRADropoutIsDeterministic(t *testing.T) {
	g, o := readAdapted("attention")
	var losses []float64
	for _, isa := range tensor.ISAs() {
		tr := g.trainer(t, isa, o)
		step(t, tr, g.batch())
		losses = append(losses, step(t, tr, g.batch()))
	}
	if without := g.Modes[LoRA].Losses[1]; o.LoRADropout != 0.1 || len(slices.Compact(losses)) != 1 || math.Abs(losses[0]-without) < 1e-4 {
		t.Errorf("with dropout %v the losses are %v, without %v", o.LoRADropout, losses, without)
	}
}

func TestRepetitionPenaltyIsThatOfTransformers(t *testing.T) {
	for _, name := range []string{"attention", "conv1d"} {
		var recorded struct{ Penalized map[json.Number][]int32 }
		must(0, json.Unmarshal(must(os.ReadFile("testdata/adapters/"+name+"/golden.json")), &recorded))
		g, o := readAdapted(name)
		tr := g.trainer(t, "", o)
		params := must(nn.NewParameters(tr.Plan(), tr.ParamTensors()))
		engine := must(tensor.New(tensor.Config{Threads: 1}))
		defer engine.Close()
		for penalty, want := range recorded.Penalized {
			d := must(nn.NewDecoder(params, nn.Choice{RepetitionPenalty: must(penalty.Float64())}, g.IDs[0], len(want)))
			var got []int32
			for range want {
				got = append(got, must(d.Next(engine)))
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s, penalty %s: %v, want %v", name, penalty, got, want)
			}
		}
	}
}

func TestTargetsAreTheEndsOfNames(t *testing.T) {
	config := readGolden(t, "gpt2").folder.Config
	for targets, want := range map[string]string{"all-linear": "c_attn c_fc c_proj", "c_proj": "c_proj", "mlp.c_proj c_fc": "c_fc mlp.c_proj",
		"transformer.h.0.attn.c_attn": "0.attn.c_attn", "proj": `"proj" is not a dense layer of the backbone; use all-linear, or choose from c_attn, c_fc, c_proj`} {
		n, err := Build(config, Options{Output: Tokens, Mode: LoRA, Rank: 1, Targets: targets})
		if err != nil && !strings.HasSuffix(err.Error(), want) || err == nil && strings.Join(n.Targets(), " ") != want {
			t.Errorf("%s: %v, want %s", targets, err, want)
		}
	}
}

func TestAdaptersAreRefusedByName(t *testing.T) {
	const q = "model.layers.0.self_attn.q_proj"
	for _, c := range []struct{ settings, tensors, want string }{
		{`"use_dora": true`, "", "DoRA"}, {`"peft_type": "IA3"`, "", "IA3"}, {`"init_lora_weights": "pissa"`, "", "pissa"},
		{`"task_type": "SEQ_2_SEQ_LM"`, "", "SEQ_2_SEQ_LM"}, {`"layer_replication": [[0, 1]]`, "", "layer_replication"}, {`"lora_bias": true`, "", "lora_bias"},
		{`"r": 2`, "lm_head.weight", "tied weights"}, {`"r": 2`, "model.embed_tokens.weight", "tied weights"},
		{`"r": 2`, "model.embed_tokens.lora_embedding_A", "lora_embedding_A"}, {`"r": 2`, "model.layers.9.mlp.up_proj" + loraA, "layers.9"},
		{`"r": 2`, q + loraA, "only one of the two"}, {`"r": 2`, q + loraA + " " + q + loraB, "have the shapes [1 1] and [1 1]"},
	} {
		var tensors []safetensors.Tensor
		for _, name := range strings.Fields(c.tensors) {
			tensors = append(tensors, safetensors.Tensor{Name: "base_model.model." + name, Shape: []int{1, 1}, F32: []float32{1}})
		}
		var file strings.Builder
		must(0, safetensors.Write(&file, tensors, nil))
		f, err := Open(hub.Overlay(fstest.MapFS{AdapterConfig: {Data: []byte(`{"peft_type": "LORA", ` + c.settings + "}")}, adapterWeights: {Data: []byte(file.String())}},
			os.DirFS("testdata/llama")))
		if err == nil {
			_, _, err = f.Weights(must(Build(f.Config, Options{Output: Tokens, Mode: Full})), []nn.Tensor{{Name: "layers.0.self_attn.q_proj.weight", Shape: []int{16, 16}}})
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func FuzzAdapterConfig(f *testing.F) {
	f.Add(must(os.ReadFile("testdata/adapters/patterns/adapter_config.json")))
	f.Fuzz(func(t *testing.T, text []byte) {
		c, _ := ParseConfig(text)
		if a, err := parseAdapter(c); err == nil {
			if alpha, err := a.alphaOf("model.layers.1.mlp.up_proj", a.rank); err == nil && !(alpha > 0) {
				t.Errorf("alpha is %v", alpha)
			}
		}
	})
}
