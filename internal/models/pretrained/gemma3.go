package pretrained

import (
	"fmt"
	"math"
)

// gemma3Family describes the text model of Gemma 3. It differs from Llama in three ways: it scales the embeddings, it
// also has a norm after each attention and MLP, and it alternates between sliding-window and full attention.
// EmbeddingGemma is the same model with bidirectional attention.
func gemma3Family() family {
	return family{name: "gemma3_text", class: "Gemma3Text", kind: LanguageModel, prefix: "model.", head: decoderHead,
		multimodal: "gemma3", textDefaults: fields{"vocab_size": 262208.0, "num_attention_heads": 8.0}, backbone: func(b *builder) {
			b.only("final_logit_softcapping")
			b.only("attn_logit_softcapping")
			// hidden_act is unused, because transformers reads hidden_activation instead.
			b.harmless("cache_implementation hidden_act")
			pattern, bias := b.sizeOr("sliding_window_pattern", 6), b.flag("attention_bias", false)
			window := b.sizeOr("sliding_window", 4096)
			// With bidirectional attention, half of the window lies on each side of the token.
			if b.flag("use_bidirectional_attention", false) {
				window = window/2 + 1
			}
			windows := b.windows(window, func(i int) bool { return (i+1)%pattern != 0 })
			l := llama{qkvBias: bias, outBias: bias, headNorm: true, centeredNorms: true, windows: windows,
				rope:      func(i, width int) fields { return gemma3Rope(b, windows[i] > 0, width) },
				headWidth: 256, kvHeads: 4, maxLength: 131072, tied: true}
			activation := b.activation("hidden_activation", "gelu_pytorch_tanh")

			l.embed(b)
			b.layer("multiply", "", fields{"value": math.Sqrt(float64(b.Width))})
			for i := range windows {
				p, x := fmt.Sprintf("layers.%d.", i), b.last
				l.attention(b, i, p+"self_attn", l.norm(b, p+"input_layernorm"))
				l.norm(b, p+"post_attention_layernorm")
				x = b.residual(x)
				l.mlp(b, p+"mlp", activation, l.norm(b, p+"pre_feedforward_layernorm"))
				l.norm(b, p+"post_feedforward_layernorm")
				b.residual(x)
			}
			l.norm(b, "norm")
		}}
}

// gemma3Rope returns an attention layer's settings for rotary embeddings and for the scale of its attention scores. The
// configuration's rope_scaling applies only to layers with full attention.
func gemma3Rope(b *builder, sliding bool, width int) fields {
	full := b.section("rope_scaling")
	theta := b.number("rope_theta", 1e6)
	if byType := b.section("rope_parameters").section(fullAttention); len(full.config) == 0 {
		full = byType
	} else {
		theta = byType.number("rope_theta", theta)
	}
	f := b.rope(full, theta, width)
	if local := b.rope(b.section("rope_parameters").section(slidingAttention), b.number("rope_local_base_freq", 1e4), width); sliding {
		f = local
	}
	scale := 1 / math.Sqrt(float64(b.sizeOr("query_pre_attn_scalar", 256)))
	if yarn, ok := f["scale"].(float64); ok {
		scale *= yarn * math.Sqrt(float64(width))
	}
	f["scale"] = scale
	return f
}
