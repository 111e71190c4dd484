package pretrained

import (
	"cmp"
	"fmt"
	"maps"
)

func llamaFamily() family {
	return family{name: "llama", class: "Llama", kind: LanguageModel, prefix: "model.", head: decoderHead, backbone: func(b *builder) {
		b.only("rope_interleaved", false)
		b.harmless("pretraining_tp is_llama_config")
		bias := b.flag("attention_bias", false)
		llama{qkvBias: bias, outBias: bias, mlpBias: b.flag("mlp_bias", false)}.build(b)
	}}
}

// llama is the decoder of Llama, with what its relatives change.
type llama struct {
	qkvBias, outBias, mlpBias bool
	headNorm                  bool  // every head of the queries and keys is normalized
	centeredNorms             bool  // norms multiply by 1 + weight
	wideMLP                   bool  // twice intermediate_size
	windows                   []int // of each layer; 0 or nil means none
	// rope, if not nil, returns the attention fields of a layer instead of those of the rotary embeddings
	// that all layers share.
	rope func(layer, headWidth int) fields

	// What holds if the configuration does not say it. Zero stands for Llama's value.
	headWidth, kvHeads, maxLength int
	tied                          bool
}

// build appends Llama's layers: each has an attention and an MLP, with a norm before them.
func (l llama) build(b *builder) {
	l.embed(b)
	activation := b.activation("hidden_act", "silu")
	for i := range b.depth("num_hidden_layers") {
		p, x := fmt.Sprintf("layers.%d.", i), b.last
		l.attention(b, i, p+"self_attn", l.norm(b, p+"input_layernorm"))
		x = b.residual(x)
		l.mlp(b, p+"mlp", activation, l.norm(b, p+"post_attention_layernorm"))
		b.residual(x)
	}
	l.norm(b, "norm")
}

// embed sets the sizes of the network, and appends the table of tokens.
func (l llama) embed(b *builder) {
	b.Width, b.MaxLength = b.size("hidden_size"), b.sizeOr("max_position_embeddings", cmp.Or(l.maxLength, 2048))
	b.tiedHead = b.flag("tie_word_embeddings", l.tied)
	b.embedding("embed_tokens")
}

func (l llama) norm(b *builder, name string) string {
	f := fields{"epsilon": b.number("rms_norm_eps", 1e-6)}
	if l.centeredNorms {
		f["zero_centered"] = true
	}
	return b.weighted("rms_norm", name, f)
}

// attention appends the self-attention of layer i to x, with its projections.
func (l llama) attention(b *builder, i int, name, x string) {
	heads := b.size("num_attention_heads")
	kvHeads, width := b.sizeOr("num_key_value_heads", cmp.Or(l.kvHeads, heads)), b.sizeOr("head_dim", cmp.Or(l.headWidth, b.Width/heads, 1))
	f := fields{"heads": heads, "kv_heads": kvHeads, "causal": b.Kind == LanguageModel, "dropout": b.rate("attention_dropout", 0)}
	if l.rope != nil {
		maps.Copy(f, l.rope(i, width))
	} else {
		maps.Copy(f, b.rope(b.ropeSection(), b.number("rope_theta", 10000), width))
	}
	if l.windows != nil && l.windows[i] > 0 {
		f["window"] = l.windows[i]
	}
	project := func(which string, heads int) string {
		if b.dense(name+"."+which+"_proj", heads*width, l.qkvBias, x); l.headNorm && which != "v" {
			splitHeads(b, width)
			l.norm(b, name+"."+which+"_norm")
			joinHeads(b)
		}
		return b.last
	}
	b.layer("dot_product_attention", name, f, project("q", heads), project("k", kvHeads), project("v", kvHeads))
	b.dense(name+".o_proj", b.Width, l.outBias)
}

// splitHeads gives the last layer an axis of heads of a width; joinHeads removes it.
func splitHeads(b *builder, width int) string {
	return b.layer("reshape", "", fields{"shape": []any{0, -1, width}})
}

func joinHeads(b *builder) string { return b.layer("reshape", "", fields{"shape": []any{0, -1}}) }

// mlp appends the gated MLP to x, which is the last layer.
func (l llama) mlp(b *builder, name, activation, x string) {
	inner := b.size("intermediate_size")
	if l.wideMLP {
		inner *= 2
	}
	b.dense(name+".gate_proj", inner, l.mlpBias)
	gate := b.layer(activation, "", nil)
	b.layer("multiply", "", nil, gate, b.dense(name+".up_proj", inner, l.mlpBias, x))
	b.dense(name+".down_proj", b.Width, l.mlpBias)
}
