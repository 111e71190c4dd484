package pretrained

import (
	"cmp"
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/base/detmath"
)

func llamaFamily() family {
	return family{name: "llama", class: "Llama", kind: LanguageModel, prefix: "model.", head: decoderHead, backbone: func(b *builder) {
		b.only("rope_interleaved", false)
		b.harmless("pretraining_tp is_llama_config")
		bias := b.flag("attention_bias", false)
		llama{qkvBias: bias, outBias: bias, mlpBias: b.flag("mlp_bias", false)}.build(b)
	}}
}

// qwen2Family is Llama with biases for queries, keys and values.
func qwen2Family() family {
	return family{name: "qwen2", class: "Qwen2", kind: LanguageModel, prefix: "model.", head: decoderHead, backbone: func(b *builder) {
		b.only("use_sliding_window", false)
		b.only("use_mrope", false)
		b.harmless("sliding_window max_window_layers layer_types") // without use_sliding_window
		llama{qkvBias: true}.build(b)
	}}
}

// llama is the decoder of Llama, with what its relatives change.
type llama struct {
	qkvBias, outBias, mlpBias bool
	headWidth                 int // if the configuration has none; 0 divides the width among the heads
	// prepare, if not nil, appends layers to the queries or keys of an attention: which is "q" or "k".
	prepare func(attention, which string, headWidth int, epsilon float64) string
}

func (l llama) build(b *builder) {
	b.Width, b.MaxLength, b.tiedHead = b.size("hidden_size"), b.sizeOr("max_position_embeddings", 2048), b.flag("tie_word_embeddings", false)
	heads, inner, activation := b.size("num_attention_heads"), b.size("intermediate_size"), b.activation("hidden_act", "silu")
	kvHeads, width := b.sizeOr("num_key_value_heads", heads), b.sizeOr("head_dim", cmp.Or(l.headWidth, b.Width/heads, 1))
	attention := rope(b, width)
	attention["heads"], attention["kv_heads"], attention["causal"], attention["dropout"] = heads, kvHeads, true, b.rate("attention_dropout", 0)
	epsilon := b.number("rms_norm_eps", 1e-6)
	norm := func(name string) string { return b.weighted("rms_norm", name, fields{"epsilon": epsilon}) }

	b.embedding("embed_tokens")
	for i := range b.depth("num_hidden_layers") {
		p, x := fmt.Sprintf("layers.%d.", i), b.last
		h := norm(p + "input_layernorm")
		project := func(which string, heads int) string {
			y := b.dense(p+"self_attn."+which+"_proj", heads*width, l.qkvBias, h)
			if which != "v" && l.prepare != nil {
				return l.prepare(p+"self_attn.", which, width, epsilon)
			}
			return y
		}
		b.layer("dot_product_attention", p+"self_attn", attention, project("q", heads), project("k", kvHeads), project("v", kvHeads))
		b.dense(p+"self_attn.o_proj", b.Width, l.outBias)
		x = b.residual(x)
		h = norm(p + "post_attention_layernorm")
		b.dense(p+"mlp.gate_proj", inner, l.mlpBias)
		gate := b.layer(activation, "", nil)
		b.layer("multiply", "", nil, gate, b.dense(p+"mlp.up_proj", inner, l.mlpBias, h))
		b.dense(p+"mlp.down_proj", b.Width, l.mlpBias)
		b.residual(x)
	}
	norm("norm")
}

// rope returns the fields of rotary embeddings for heads of a width. Configurations describe them
// in rope_parameters or, before transformers 5, in rope_theta and rope_scaling.
func rope(b *builder, width int) fields {
	r := b.section("rope_scaling")
	if len(r.config) == 0 {
		r = b.section("rope_parameters")
	}
	b.only("partial_rotary_factor", 1)
	r.only("partial_rotary_factor", 1)
	theta, factor := r.number("rope_theta", b.number("rope_theta", 10000)), r.number("factor", 1)
	kind := r.text("rope_type", r.text("type", "default"))
	if kind == "default" {
		return fields{"rope_theta": theta}
	}
	if kind != "linear" && kind != "llama3" || theta < 1 {
		b.fail("rope_type: %s with rope_theta %v is not implemented; lockstep supports default, linear and llama3", kind, theta)
		return fields{}
	}
	// Llama 3 slows down only those frequencies that turn less than high times in the original context.
	low, high, context := r.number("low_freq_factor", 1), r.number("high_freq_factor", 4), r.number("original_max_position_embeddings", 8192)
	divisors := make([]any, width/2)
	for i := range divisors {
		turns := context * detmath.Exp(-detmath.Log(theta)*float64(2*i)/float64(width)) / (2 * math.Pi)
		unchanged := min(max((turns-low)/(high-low), 0), 1)
		if kind == "linear" {
			unchanged = 0
		}
		divisors[i] = 1 / ((1-unchanged)/factor + unchanged)
	}
	return fields{"rope_theta": theta, "rope_divisors": divisors}
}
