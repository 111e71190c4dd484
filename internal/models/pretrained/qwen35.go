package pretrained

import (
	"fmt"
	"math"
)

// qwen35Family describes the dense text model of Qwen3.5. Most of its layers use linear attention. The others use the
// same attention as Qwen3, with a gate on the output.
func qwen35Family() family {
	return family{name: "qwen3_5_text", multimodal: "qwen3_5", class: "Qwen3_5Text", kind: LanguageModel, prefix: "model.", head: decoderHead, backbone: func(b *builder) {
		b.only("attn_output_gate", true)
		b.neutral("output_gate_type", "swish", "silu")
		b.neutral("mlp_only_layers", []any{})
		// The mtp keys configure multi-token prediction, which transformers does not implement either.
		b.harmless("mamba_ssm_dtype mtp_num_hidden_layers mtp_use_dedicated_embeddings")
		l, interval, activation := llama{centeredNorms: true, maxLength: 32768}, b.sizeOr("full_attention_interval", 4), b.activation("hidden_act", "silu")
		l.embed(b)
		for i, linear := range b.perLayer("layer_types", "linear_attention", fullAttention, func(i int) bool { return (i+1)%interval != 0 }) {
			p, x := fmt.Sprintf("layers.%d.", i), b.last
			l.norm(b, p+"input_layernorm")
			if linear {
				gatedDeltaNet(b, p+"linear_attn", activation)
			} else {
				gatedAttention(b, l, p+"self_attn")
			}
			x = b.residual(x)
			l.mlp(b, p+"mlp", activation, l.norm(b, p+"post_attention_layernorm"))
			b.residual(x)
		}
		l.norm(b, "norm")
	}}
}

// gatedDeltaNet appends a Gated DeltaNet linear attention block, including its projections.
func gatedDeltaNet(b *builder, name, activation string) {
	heads, width := b.sizeOr("linear_num_value_heads", 32), b.sizeOr("linear_value_head_dim", 128)
	x, keyHeads, keyWidth := b.last, b.sizeOr("linear_num_key_heads", 16), b.sizeOr("linear_key_head_dim", 128)
	b.dense(name+".in_proj_qkv", 2*keyHeads*keyWidth+heads*width, false)
	b.weighted("causal_conv", name+".conv1d", fields{"kernel": b.sizeOr("linear_conv_kernel_dim", 4)})
	b.weighted("gated_delta_rule", name, fields{"heads": heads, "key_heads": keyHeads, "key_width": keyWidth},
		b.layer(activation, "", nil), b.dense(name+".in_proj_a", heads, false, x), b.dense(name+".in_proj_b", heads, false, x))
	splitHeads(b, width)
	llama{}.norm(b, name+".norm")
	y := joinHeads(b)
	b.dense(name+".in_proj_z", heads*width, false, x)
	b.layer("multiply", "", nil, y, b.layer("silu", "", nil))
	b.dense(name+".out_proj", b.Width, false)
}

// gatedAttention appends gated full attention, including its projections. For each head, q_proj outputs the query
// followed by the gate.
func gatedAttention(b *builder, l llama, name string) {
	heads, kvHeads, width := b.size("num_attention_heads"), b.sizeOr("num_key_value_heads", 4), b.sizeOr("head_dim", 256)
	x, bias, f := b.last, b.flag("attention_bias", false), qwen35Rope(b, width)
	f["heads"], f["kv_heads"], f["causal"], f["dropout"] = heads, kvHeads, true, b.rate("attention_dropout", 0)
	b.dense(name+".q_proj", 2*heads*width, bias)
	both := splitHeads(b, 2*width)
	b.layer("slice", "", fields{"axis": -1, "end": width})
	l.norm(b, name+".q_norm")
	q := joinHeads(b)
	b.dense(name+".k_proj", kvHeads*width, bias, x)
	splitHeads(b, width)
	l.norm(b, name+".k_norm")
	y := b.layer("dot_product_attention", name, f, q, joinHeads(b), b.dense(name+".v_proj", kvHeads*width, bias, x))
	b.layer("slice", "", fields{"axis": -1, "start": width}, both)
	joinHeads(b)
	b.layer("multiply", "", nil, y, b.layer("sigmoid", "", nil))
	b.dense(name+".o_proj", b.Width, bias)
}

// qwen35Rope returns an attention layer's settings for rotary embeddings that cover only the first part of each head.
func qwen35Rope(b *builder, width int) fields {
	r := b.ropeSection()
	// Multimodal RoPE has three position axes. For text they all equal the token's index, so these keys have no effect.
	r.harmless("mrope_section mrope_interleaved")
	rotated := int(float64(width) * min(max(r.number("partial_rotary_factor", b.number("partial_rotary_factor", 0.25)), 0), 1))
	f := b.scaledRope(r, b.number("rope_theta", 10000), rotated)
	if yarn, ok := f["scale"].(float64); ok { // YaRN's attention factor must scale only the rotated part of each head.
		f["rope_scale"] = math.Sqrt(yarn * math.Sqrt(float64(rotated)))
		delete(f, "scale")
	}
	f["rope_width"] = rotated
	return f
}
