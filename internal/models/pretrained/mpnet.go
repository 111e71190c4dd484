package pretrained

import "fmt"

// mpNetFamily describes MPNet, which is RoBERTa without token types and with a relative position bias that all layers
// share.
func mpNetFamily() family {
	f := robertaFamily("mpnet", "MPNet")
	f.prefix, f.backbone = "mpnet.", mpNet
	return f
}

func mpNet(b *builder) {
	const firstPosition = 2 // Positions always start after row 1, the padding row, regardless of pad_token_id.
	b.only("relative_attention_num_buckets", 32)
	b.Width = b.size("hidden_size")
	epsilon, dropout := b.number("layer_norm_eps", 1e-12), b.rate("hidden_dropout_prob", 0.1)
	heads, inner, activation := b.size("num_attention_heads"), b.size("intermediate_size"), b.activation("hidden_act", "gelu")
	attentionDropout := b.rate("attention_probs_dropout_prob", 0.1)

	b.embedding("embeddings.word_embeddings")
	b.positions("embeddings.position_embeddings", b.sizeOr("max_position_embeddings", 512), firstPosition)
	b.layerNorm("embeddings.LayerNorm", epsilon)
	b.dropout(dropout)
	x := b.last
	bias := b.weighted("relative_bias", "encoder.relative_attention_bias", fields{"heads": heads})
	for i := range b.depth("num_hidden_layers") {
		p := fmt.Sprintf("encoder.layer.%d.", i)
		a := p + "attention.attn"
		b.layer("dot_product_attention", a, fields{"heads": heads, "dropout": attentionDropout},
			b.dense(a+".q", b.Width, true, x), b.dense(a+".k", b.Width, true, x), b.dense(a+".v", b.Width, true, x), bias)
		b.dense(a+".o", b.Width, true)
		b.dropout(dropout)
		b.residual(x)
		x = b.layerNorm(p+"attention.LayerNorm", epsilon)
		b.dense(p+"intermediate.dense", inner, true)
		b.layer(activation, "", nil)
		b.dense(p+"output.dense", b.Width, true)
		b.dropout(dropout)
		b.residual(x)
		x = b.layerNorm(p+"output.LayerNorm", epsilon)
	}
}
