package pretrained

import "fmt"

func bertFamily() family {
	return family{name: "bert", class: "Bert", pooler: true, kind: TextEncoder, prefix: "bert.",
		backbone: func(b *builder) { bert(b, 0) },
		head: func(b *builder) {
			b.pool("first")
			b.hiddenHead("pooler.dense", true)
			b.layer("tanh", "", nil)
			b.dropout(bertHeadDropout(b))
			b.classifier("classifier", nil)
		}}
}

// robertaFamily describes RoBERTa. It differs from BERT in its classification head, and in position IDs that start
// after the ID of the padding token.
func robertaFamily(name, class string) family {
	return family{name: name, class: class, pooler: true, kind: TextEncoder, prefix: "roberta.", skipsPadding: true,
		backbone: func(b *builder) { bert(b, int(b.number("pad_token_id", 1))+1) },
		head: func(b *builder) {
			b.pool("first")
			b.dropout(bertHeadDropout(b))
			b.hiddenHead("classifier.dense", false)
			b.layer("tanh", "", nil)
			b.dropout(bertHeadDropout(b))
			b.classifier("classifier.out_proj", nil)
		}}
}

func bertHeadDropout(b *builder) float64 {
	return b.rate("classifier_dropout", b.number("hidden_dropout_prob", 0.1))
}

func bert(b *builder, firstPosition int) {
	b.only("position_embedding_type", "absolute")
	b.only("is_decoder", false)
	// These keys come from the original BERT release, and are never read.
	b.harmless("directionality pooler_fc_size pooler_num_attention_heads pooler_num_fc_layers pooler_size_per_head pooler_type")
	b.only("add_cross_attention", false)
	b.Width = b.size("hidden_size")
	epsilon, dropout := b.number("layer_norm_eps", 1e-12), b.rate("hidden_dropout_prob", 0.1)
	heads, inner, activation := b.size("num_attention_heads"), b.size("intermediate_size"), b.activation("hidden_act", "gelu")
	attentionDropout := b.rate("attention_probs_dropout_prob", 0.1)

	words := b.embedding("embeddings.word_embeddings")
	b.weighted("token_types", "embeddings.token_type_embeddings", fields{"dim": b.Width, "types": b.sizeOr("type_vocab_size", 2)}, b.input)
	b.residual(words)
	b.positions("embeddings.position_embeddings", b.sizeOr("max_position_embeddings", 512), firstPosition)
	b.layerNorm("embeddings.LayerNorm", epsilon)
	b.dropout(dropout)
	for i := range b.depth("num_hidden_layers") {
		p, x := fmt.Sprintf("encoder.layer.%d.", i), b.last
		b.layer("dot_product_attention", p+"attention.self", fields{"heads": heads, "dropout": attentionDropout},
			b.dense(p+"attention.self.query", b.Width, true, x), b.dense(p+"attention.self.key", b.Width, true, x), b.dense(p+"attention.self.value", b.Width, true, x))
		b.dense(p+"attention.output.dense", b.Width, true)
		b.dropout(dropout)
		b.residual(x)
		x = b.layerNorm(p+"attention.output.LayerNorm", epsilon)
		b.dense(p+"intermediate.dense", inner, true)
		b.layer(activation, "", nil)
		b.dense(p+"output.dense", b.Width, true)
		b.dropout(dropout)
		b.residual(x)
		b.layerNorm(p+"output.LayerNorm", epsilon)
	}
}
