package pretrained

import (
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Published files are older than those of testdata: they omit defaults, and have other keys for the same settings.
func TestPublishedShapes(t *testing.T) {
	ones := strings.Repeat("1, ", 47) + "1"
	for _, c := range []struct {
		config  string
		weights int // in millions
		context int
	}{
		{`{"model_type": "gemma3", "vision_config": {}, "text_config": {"hidden_size": 2560, "intermediate_size": 10240, "num_hidden_layers": 34,
			"rope_scaling": {"factor": 8, "rope_type": "linear"}, "sliding_window": 1024}}`, 3880, 131072},
		{`{"model_type": "gemma4", "text_config": {"hidden_size": 1536, "intermediate_size": 6144, "num_hidden_layers": 35, "num_attention_heads": 8,
			"num_key_value_heads": 1, "global_head_dim": 512, "vocab_size": 262144, "num_kv_shared_layers": 20, "use_double_wide_mlp": true, "final_logit_softcapping": 30,
			"layer_types": [` + strings.Repeat(`, "sliding_attention", "sliding_attention", "sliding_attention", "sliding_attention", "full_attention"`, 7)[1:] + `]}}`, 4628, 131072},
		{`{"model_type": "phi3", "auto_map": {"AutoConfig": "a.B"}, "hidden_size": 3072, "intermediate_size": 8192, "num_hidden_layers": 32, "num_attention_heads": 24,
			"num_key_value_heads": 8, "vocab_size": 200064, "tie_word_embeddings": true, "partial_rotary_factor": 0.75, "max_position_embeddings": 131072, "sliding_window": 262144,
			"original_max_position_embeddings": 4096, "rope_scaling": {"type": "longrope", "short_factor": [` + ones + `], "long_factor": [` + ones + `]}}`, 3836, 4096},
	} {
		f := must(Open(fstest.MapFS{"config.json": {Data: []byte(c.config)}}))
		n := must(Build(f.Config, Options{Output: Tokens, Mode: LoRA, Rank: 8}))
		text := nn.Feature{Name: "text", Value: nn.Value{Shape: []int{512}, Tokens: n.Vocabulary, Variable: true}}
		plan := must(nn.NewPlan(nn.Spec{Model: n.Layers, Loss: nn.Node{Kind: "cross_entropy"}, Lanes: 1, Exact: true, Steps: 1, Optimizer: nn.Node{Kind: "adamw"}},
			nn.Input{Features: []nn.Feature{text}, Targets: []nn.Target{{Kind: nn.TargetClass, Classes: n.Vocabulary, Shape: text.Shape, Along: "text"}}}))
		weights := 0
		for _, w := range plan.Tensors() {
			if !strings.Contains(w.Name, "lora_") {
				weights += w.Shape[0] * append(w.Shape, 1)[1]
			}
		}
		if weights/1e6 != c.weights || n.MaxLength != c.context || len(f.Unapplied()) > 0 {
			t.Errorf("%s: %d weights, context %d, not applied: %v", n.Family, weights, n.MaxLength, f.Unapplied())
		}
	}
}

func TestMultimodalFolderNamesWhatIsLeftOut(t *testing.T) {
	f := must(Open(os.DirFS("testdata/gemma3-multimodal")))
	n := must(Build(f.Config, Options{Output: Tokens, Mode: Full}))
	if _, err := f.Twins(n, 3); err != nil || !slices.Equal(f.LeftOut, []string{"vision"}) { // Twins reads the embeddings by their name in the file
		t.Errorf("left out: %v; %v", f.LeftOut, err)
	}
}
