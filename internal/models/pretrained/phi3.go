package pretrained

import (
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
)

// phi3Family describes Phi-3, Phi-4 and Phi-4-mini. These are Llama models with fused projections, whose rotary
// embeddings may cover only part of each head.
func phi3Family() family {
	return family{name: "phi3", class: "Phi3", kind: LanguageModel, prefix: "model.", head: decoderHead, publishedWithCode: true, backbone: func(b *builder) {
		// transformers does not use these keys in its computation.
		b.harmless("attention_bias mlp_bias lm_head_bias full_attn_mod interpolate_factor")
		llama{maxLength: 4096}.embed(b)
		heads, inner, activation := b.size("num_attention_heads"), b.size("intermediate_size"), b.activation("hidden_act", "silu")
		kvHeads, width := b.sizeOr("num_key_value_heads", heads), b.sizeOr("head_dim", max(b.Width/heads, 1))
		norm := func(name string) { b.weighted("rms_norm", name, fields{"epsilon": b.number("rms_norm_eps", 1e-5)}) }
		b.harmless("embd_pdrop") // transformers does not apply this dropout.
		dropout, attention := b.rate("resid_pdrop", 0), phi3Rope(b, width)
		attention["heads"], attention["kv_heads"], attention["causal"] = heads, kvHeads, true
		attention["window"], attention["dropout"] = b.slidingWindow(0), b.rate("attention_dropout", 0)
		for i := range b.depth("num_hidden_layers") {
			p, x := fmt.Sprintf("layers.%d.", i), b.last
			norm(p + "input_layernorm")
			b.dense(p+"self_attn.qkv_proj", (heads+2*kvHeads)*width, false)
			b.layer("dot_product_attention", p+"self_attn", attention)
			b.dense(p+"self_attn.o_proj", b.Width, false)
			b.dropout(dropout)
			x = b.residual(x)
			norm(p + "post_attention_layernorm")
			both := b.dense(p+"mlp.gate_up_proj", 2*inner, false)
			b.layer("slice", "", fields{"axis": -1, "end": inner})
			b.layer("multiply", "", nil, b.layer(activation, "", nil), b.layer("slice", "", fields{"axis": -1, "start": inner}, both))
			b.dense(p+"mlp.down_proj", b.Width, false)
			b.dropout(dropout)
			b.residual(x)
		}
		norm("norm")
	}}
}

// phi3Rope returns an attention layer's settings for rotary embeddings.
//
// With LongRoPE, it also limits b.MaxLength to the original context length. Longer inputs are not supported because
// transformers then switches to a second set of frequencies, which changes the rotation of every position in the batch.
func phi3Rope(b *builder, width int) fields {
	const original = "original_max_position_embeddings"
	r := b.ropeSection()
	rotated := int(float64(width) * min(max(r.number("partial_rotary_factor", b.number("partial_rotary_factor", 1)), 0), 1))
	f := fields{"rope_theta": r.number("rope_theta", b.number("rope_theta", 10000)), "rope_width": rotated}
	context := b.sizeOr(original, 4096) // Like transformers, prefer the top-level value to the one in the rope section.
	r.harmless(original, "long_factor")
	switch kind := r.text("rope_type", r.text("type", "default")); kind {
	case "default":
	case "longrope", "su", "yarn": // "su" and "yarn" are earlier names of LongRoPE.
		growth := detmath.Log(max(r.number("factor", float64(b.MaxLength)/float64(context)), 1)) / detmath.Log(float64(max(context, 2)))
		f["rope_scale"], f["rope_divisors"] = r.number("attention_factor", math.Sqrt(1+growth)), valueOf(r, "short_factor", []any{}, "a list")
		b.MaxLength = min(b.MaxLength, context)
	default:
		b.fail("rope_type: %s is not implemented for phi3; lockstep supports default and longrope", kind)
	}
	return f
}
