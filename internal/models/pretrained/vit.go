package pretrained

import "fmt"

func viTFamily() family {
	return family{name: "vit", class: "ViT", pooler: true, kind: ImageModel, prefix: "vit.", backbone: viT, head: imageHead("classifier")}
}

func viT(b *builder) {
	b.Width, b.ImageSize = b.size("hidden_size"), b.sizeOr("image_size", 224)
	epsilon, dropout, attentionDropout := b.number("layer_norm_eps", 1e-12), b.rate("hidden_dropout_prob", 0), b.rate("attention_probs_dropout_prob", 0)
	heads, inner, activation := b.size("num_attention_heads"), b.size("intermediate_size"), b.activation("hidden_act", "gelu")
	patch, bias := b.sizeOr("patch_size", 16), b.flag("qkv_bias", true)
	b.only("head_dim", b.Width/heads)
	b.harmless("encoder_stride pooler_act pooler_output_size") // These keys only affect heads that lockstep does not build.

	b.weighted("conv2d", "embeddings.patch_embeddings.projection", fields{"filters": b.Width, "kernel": patch, "stride": patch})
	b.layer("reshape", "", fields{"shape": []any{b.Width, (b.ImageSize / patch) * (b.ImageSize / patch)}})
	b.layer("transpose", "", nil)
	b.weighted("class_token", "embeddings.cls_token", fields{})
	b.source(func(s *Source) { s.Bare = true })
	b.weighted("positions", "embeddings.position_embeddings", fields{})
	b.source(func(s *Source) { s.Bare = true })
	b.dropout(dropout)
	for i := range b.depth("num_hidden_layers") {
		p, x := fmt.Sprintf("encoder.layer.%d.", i), b.last
		a, h := p+"attention.attention", b.layerNorm(p+"layernorm_before", epsilon)
		b.layer("dot_product_attention", a, fields{"heads": heads, "dropout": attentionDropout},
			b.dense(a+".query", b.Width, bias, h), b.dense(a+".key", b.Width, bias, h), b.dense(a+".value", b.Width, bias, h))
		b.dense(p+"attention.output.dense", b.Width, true)
		b.dropout(dropout)
		x = b.residual(x)
		b.layerNorm(p+"layernorm_after", epsilon)
		b.dense(p+"intermediate.dense", inner, true)
		b.layer(activation, "", nil)
		b.dense(p+"output.dense", b.Width, true)
		b.dropout(dropout)
		b.residual(x)
	}
	b.layerNorm("layernorm", epsilon)
}
