package pretrained

import "fmt"

func gpt2Family() family {
	return family{name: "gpt2", class: "GPT2", kind: LanguageModel, prefix: "transformer.", backbone: gpt2, head: decoderHead}
}

func gpt2(b *builder) {
	b.only("scale_attn_weights", true)
	b.only("scale_attn_by_inverse_layer_idx", false)
	b.only("add_cross_attention", false)
	b.harmless("n_ctx n_special predict_special_tokens reorder_and_upcast_attn")
	// These keys only affect the head for multiple choice, which lockstep does not build.
	b.harmless("summary_type summary_use_proj summary_activation summary_proj_to_labels summary_first_dropout")
	b.Width, b.transposed, b.tiedHead = b.size("n_embd"), true, b.flag("tie_word_embeddings", true)
	heads, inner, activation := b.size("n_head"), b.sizeOr("n_inner", 4*b.Width), b.activation("activation_function", "gelu_new")
	epsilon, dropout, attentionDropout := b.number("layer_norm_epsilon", 1e-5), b.rate("resid_pdrop", 0.1), b.rate("attn_pdrop", 0.1)

	b.embedding("wte")
	b.positions("wpe", b.sizeOr("n_positions", 1024), 0)
	b.dropout(b.rate("embd_pdrop", 0.1))
	for i := range b.depth("n_layer") {
		p, x := fmt.Sprintf("h.%d.", i), b.last
		b.layerNorm(p+"ln_1", epsilon)
		b.dense(p+"attn.c_attn", 3*b.Width, true)
		b.layer("dot_product_attention", p+"attn", fields{"heads": heads, "causal": true, "dropout": attentionDropout})
		b.dense(p+"attn.c_proj", b.Width, true)
		b.dropout(dropout)
		x = b.residual(x)
		b.layerNorm(p+"ln_2", epsilon)
		b.dense(p+"mlp.c_fc", inner, true)
		b.layer(activation, "", nil)
		b.dense(p+"mlp.c_proj", b.Width, true)
		b.dropout(dropout)
		b.residual(x)
	}
	b.layerNorm("ln_f", epsilon)
}
