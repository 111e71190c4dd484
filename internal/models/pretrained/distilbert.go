package pretrained

import "fmt"

func distilBERTFamily() family {
	return family{name: "distilbert", class: "DistilBert", kind: TextEncoder, prefix: "distilbert.", backbone: distilBERT,
		tokenHead: func(b *builder) { linearTokenHead(b, b.rate("dropout", 0.1)) },
		head: func(b *builder) {
			b.pool("first")
			b.hiddenHead("pre_classifier", false)
			b.layer("relu", "", nil)
			b.dropout(b.rate("seq_classif_dropout", 0.2))
			b.classifier("classifier", nil)
		}}
}

func distilBERT(b *builder) {
	const epsilon = 1e-12
	b.only("sinusoidal_pos_embds", false)
	b.harmless("qa_dropout tie_weights_")
	b.Width = b.size("dim")
	heads, inner, activation := b.size("n_heads"), b.size("hidden_dim"), b.activation("activation", "gelu")
	dropout, attentionDropout := b.rate("dropout", 0.1), b.rate("attention_dropout", 0.1)

	b.embedding("embeddings.word_embeddings")
	b.positions("embeddings.position_embeddings", b.sizeOr("max_position_embeddings", 512), 0)
	b.layerNorm("embeddings.LayerNorm", epsilon)
	b.dropout(dropout)
	for i := range b.depth("n_layers") {
		p, x := fmt.Sprintf("transformer.layer.%d.", i), b.last
		b.layer("dot_product_attention", p+"attention", fields{"heads": heads, "dropout": attentionDropout},
			b.dense(p+"attention.q_lin", b.Width, true, x), b.dense(p+"attention.k_lin", b.Width, true, x), b.dense(p+"attention.v_lin", b.Width, true, x))
		b.dense(p+"attention.out_lin", b.Width, true)
		b.residual(x)
		x = b.layerNorm(p+"sa_layer_norm", epsilon)
		b.dense(p+"ffn.lin1", inner, true)
		b.layer(activation, "", nil)
		b.dense(p+"ffn.lin2", b.Width, true)
		b.dropout(dropout)
		b.residual(x)
		b.layerNorm(p+"output_layer_norm", epsilon)
	}
}
