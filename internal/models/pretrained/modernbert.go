package pretrained

import "fmt"

// modernBERTFamily describes ModernBERT, an encoder with rotary embeddings and gated MLPs. Most of its layers use
// sliding-window attention.
func modernBERTFamily() family {
	return family{name: "modernbert", class: "ModernBert", kind: TextEncoder, prefix: "model.", backbone: modernBERT, tokenHead: modernBERTHead,
		head: func(b *builder) {
			b.only("classifier_pooling", "cls", "mean")
			b.pool(map[string]string{"cls": "first", "mean": "mean"}[b.text("classifier_pooling", "cls")])
			modernBERTHead(b)
		}}
}

// modernBERTHead appends ModernBERT's classification head. Its hidden layer is also part of the pretraining head, so
// that layer is loaded from the model's files even if the rest of the head is newly initialized.
func modernBERTHead(b *builder) {
	outside := func(s *Source) { s.Prefix, s.Optional = "", b.options.Output == Head }
	b.weighted("dense", "head.dense", fields{"units": b.Width, "bias": b.flag("classifier_bias", false), "init": "normal"})
	b.source(outside)
	b.layer(b.activation("classifier_activation", "gelu"), "", nil)
	modernBERTNorm(b, "head.norm")
	b.source(outside)
	b.dropout(b.rate("classifier_dropout", 0))
	b.classifier("classifier", nil)
}

func modernBERTNorm(b *builder, name string) string {
	return b.weighted("layer_norm", name, fields{"epsilon": b.number("norm_eps", 1e-5), "bias": b.flag("norm_bias", false)})
}

func modernBERT(b *builder) {
	b.only("rope_scaling")
	// transformers does not use these keys in its computation.
	b.harmless("layer_norm_eps position_embedding_type cls_token_id initializer_cutoff_factor")
	b.harmless("decoder_bias sparse_prediction sparse_pred_ignore_index deterministic_flash_attn reference_compile repad_logits_with_grad")
	b.Width, b.MaxLength = b.size("hidden_size"), b.sizeOr("max_position_embeddings", 8192)
	heads, inner, activation := b.size("num_attention_heads"), b.size("intermediate_size"), b.activation("hidden_activation", "gelu")
	attentionBias, mlpBias, attentionDropout := b.flag("attention_bias", false), b.flag("mlp_bias", false), b.rate("attention_dropout", 0)
	ropes, every := b.section("rope_parameters"), b.sizeOr("global_attn_every_n_layers", 3)
	global := b.rope(ropes.section(fullAttention), b.number("global_rope_theta", 160000), b.Width/heads)
	local := b.rope(ropes.section(slidingAttention), b.number("local_rope_theta", 10000), b.Width/heads)
	local["window"] = b.sizeOr("local_attention", 128)/2 + 1

	b.embedding("embeddings.tok_embeddings")
	modernBERTNorm(b, "embeddings.norm")
	b.dropout(b.rate("embedding_dropout", 0))
	for i, slides := range b.slidingLayers(func(i int) bool { return i%every != 0 }) {
		p, x, attention := fmt.Sprintf("layers.%d.", i), b.last, global
		if slides {
			attention = local
		}
		attention["heads"], attention["dropout"] = heads, attentionDropout
		if i > 0 {
			modernBERTNorm(b, p+"attn_norm")
		}
		b.dense(p+"attn.Wqkv", 3*b.Width, attentionBias)
		b.layer("dot_product_attention", p+"attn", attention)
		b.dense(p+"attn.Wo", b.Width, attentionBias)
		b.dropout(attentionDropout)
		x = b.residual(x)
		modernBERTNorm(b, p+"mlp_norm")
		both := b.dense(p+"mlp.Wi", 2*inner, mlpBias)
		b.layer("slice", "", fields{"axis": -1, "end": inner})
		b.layer("multiply", "", nil, b.layer(activation, "", nil), b.layer("slice", "", fields{"axis": -1, "start": inner}, both))
		b.dropout(b.rate("mlp_dropout", 0))
		b.dense(p+"mlp.Wo", b.Width, mlpBias)
		b.residual(x)
	}
	modernBERTNorm(b, "final_norm")
}
