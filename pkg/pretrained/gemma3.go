package pretrained

import (
	"fmt"
	"math"
)

// gemma3Family is the text model of Gemma 3. Unlike Llama it scales the embeddings, has a norm behind
// every attention and MLP too, and alternates between sliding windows and full attention.
// EmbeddingGemma is the same with bidirectional attention.
func gemma3Family() family {
	return family{name: "gemma3_text", class: "Gemma3Text", kind: LanguageModel, prefix: "model.", head: decoderHead,
		multimodal: "gemma3", textDefaults: fields{"vocab_size": 262208.0, "num_attention_heads": 8.0}, backbone: func(b *builder) {
			b.only("final_logit_softcapping")
			b.only("attn_logit_softcapping")
			b.harmless("cache_implementation hidden_act") // transformers reads hidden_activation
			pattern, bias := b.sizeOr("sliding_window_pattern", 6), b.flag("attention_bias", false)
			window := b.sizeOr("sliding_window", 4096)
			if b.flag("use_bidirectional_attention", false) { // half of it lies on each side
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

// gemma3Rope returns the rotary embeddings of a layer, and the scale of its scores. rope_scaling applies
// only to full attention.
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
