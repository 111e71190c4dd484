package pretrained

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// attentions returns the fields of each attention of a model with three layers and heads of width 16.
func attentions(settings string) (all []fields) {
	c := must(ParseConfig([]byte(`{"vocab_size": 9, "hidden_size": 128, "head_dim": 16, "num_attention_heads": 8, "intermediate_size": 4,
		"num_hidden_layers": 3, "max_position_embeddings": 65536, ` + settings + "}")))
	for _, l := range must(Build(c, Options{Output: Tokens, Mode: Full})).Layers {
		if l.Kind == "dot_product_attention" {
			all = append(all, l.Fields)
		}
	}
	return all
}

// The numbers are those of ROPE_INIT_FUNCTIONS["yarn"] of transformers 5: frequencies 1 to 4, and the attention factor.
func TestYaRNFollowsTransformers(t *testing.T) {
	for settings, want := range map[string][]float64{
		`"factor": 4, "original_max_position_embeddings": 32768`: {0.1778279, 0.03162278, 0.00421756, 0.0005, 1.138629},
		`"factor": 4`: {0.1778279, 0.03162278, 0.005623413, 0.00075, 1.138629},
		`"factor": 2, "original_max_position_embeddings": 4`:                           {0.08891397, 0.01581139, 0.002811707, 0.0005, 1.069315},
		`"original_max_position_embeddings": 4096, "mscale": 1, "mscale_all_dim": 0.5`: {0.1778279, 0.02174066, 0.00210878, 6.25e-05, 1.121751},
		`"factor": 8, "original_max_position_embeddings": 4096, "truncate": false, "beta_fast": 16, "beta_slow": 2, "attention_factor": 1.5`: {
			0.1778279, 0.03162278, 0.002136701, 0.000125, 1.5},
	} {
		for _, family := range []string{"llama", "qwen2", "qwen3", "mistral", "smollm3"} {
			f := attentions(fmt.Sprintf(`"model_type": %q, "rope_theta": 1e6, "rope_scaling": {"type": "yarn", %s}`, family, settings))[0]
			var got []float64
			for i, divisor := range f["rope_divisors"].([]any)[1:5] {
				got = append(got, math.Pow(1e6, -float64(i+1)/8)/divisor.(float64))
			}
			if diff := cmp.Diff(want, append(got, math.Sqrt(4*f["scale"].(float64))), cmpopts.EquateApprox(1e-5, 0)); diff != "" {
				t.Errorf("%s, %s:\n%s", family, settings, diff)
			}
		}
	}
}

// The golden models are in the form of transformers 5.
func TestConfigurationsOfTransformers4And5Agree(t *testing.T) {
	const types = `"layer_types": ["sliding_attention", "full_attention", "sliding_attention"]`
	for _, c := range []struct{ both, v4, v5, windows string }{
		{`"model_type": "gemma3_text", "sliding_window": 5`,
			`"sliding_window_pattern": 2, "rope_theta": 500, "rope_local_base_freq": 20, "rope_scaling": {"rope_type": "linear", "factor": 8}`,
			types + `, "rope_parameters": {"full_attention": {"rope_type": "linear", "factor": 8, "rope_theta": 500}, "sliding_attention": {"rope_theta": 20}}`,
			"[5 <nil> 5]"},
		{`"model_type": "qwen3", "use_sliding_window": true, "sliding_window": 5`,
			`"max_window_layers": 2, "rope_theta": 500, "rope_scaling": {"type": "yarn", "factor": 4}`,
			`"layer_types": ["full_attention", "full_attention", "sliding_attention"], "rope_parameters": {"rope_type": "yarn", "factor": 4, "rope_theta": 500}`,
			"[<nil> <nil> 5]"},
		{`"model_type": "qwen2", "use_sliding_window": false`, `"sliding_window": 5, "max_window_layers": 0`, `"sliding_window": null`, "[<nil> <nil> <nil>]"},
		{`"model_type": "smollm3", "use_sliding_window": true, "sliding_window": 5, "no_rope_layers": [0, 1, 0]`,
			`"rope_scaling": null`, types + `, "rope_parameters": {"rope_theta": 2e6}`, "[5 <nil> 5]"},
		{`"model_type": "mistral", "sliding_window": null`, `"rope_theta": 500`, `"rope_parameters": {"rope_theta": 500}`, "[<nil> <nil> <nil>]"},
		{`"model_type": "mistral"`, `"rope_scaling": null`, `"sliding_window": 4096`, "[4096 4096 4096]"},
	} {
		v4, v5 := attentions(c.both+", "+c.v4), attentions(c.both+", "+c.v5)
		if diff := cmp.Diff(v4, v5); diff != "" {
			t.Errorf("%s (-4 +5):\n%s", c.both, diff)
		}
		if got := fmt.Sprint([]any{v4[0]["window"], v4[1]["window"], v4[2]["window"]}); got != c.windows {
			t.Errorf("%s: windows %s, want %s", c.both, got, c.windows)
		}
	}
}

func TestHugeHeadsAreRefusedBeforeTheirFrequenciesAreListed(t *testing.T) {
	c := must(ParseConfig([]byte(`{"model_type": "llama", "vocab_size": 9, "hidden_size": 8, "head_dim": 16777216, "num_attention_heads": 1,
		"intermediate_size": 4, "num_hidden_layers": 256, "rope_scaling": {"rope_type": "linear", "factor": 2}}`)))
	if _, err := Build(c, Options{Output: Tokens, Mode: Full}); err == nil || !strings.Contains(err.Error(), "an attention head has the width 16777216") {
		t.Error(err)
	}
}
