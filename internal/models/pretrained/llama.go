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

// llama builds the Llama decoder. Its fields are the options in which related architectures differ from Llama.
type llama struct {
	qkvBias, outBias, mlpBias bool
	headNorm                  bool  // normalizes each head of the queries and keys
	centeredNorms             bool  // norms multiply by 1 + weight
	wideMLP                   bool  // makes the MLP twice as wide as intermediate_size
	windows                   []int // each layer's sliding window; 0 or nil means full attention
	// rope, if not nil, returns the attention settings that configure the rotary embeddings of the given layer. If it
	// is nil, all layers use the same settings from the configuration.
	rope func(layer, headWidth int) fields

	// These are the defaults for values that config.json omits. Zero selects Llama's default.
	headWidth, kvHeads, maxLength int
	tied                          bool
}

// build appends the layers of the decoder. Each block has self-attention and an MLP, each with a norm before it.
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

// embed sets the network's width and maximum length, and appends the token embedding layer.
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

// attention appends the self-attention of decoder layer i, including its projections. x is the name of its input layer.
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
		b.dense(name+"."+which+"_proj", heads*width, l.qkvBias, x)
		if l.headNorm && which != "v" {
			splitHeads(b, width)
			l.norm(b, name+"."+which+"_norm")
			joinHeads(b)
		}
		return b.last
	}
	b.layer("dot_product_attention", name, f, project("q", heads), project("k", kvHeads), project("v", kvHeads))
	b.dense(name+".o_proj", b.Width, l.outBias)
}

// splitHeads reshapes the output of the most recent layer into attention heads of the given width. joinHeads reverses
// that.
func splitHeads(b *builder, width int) string {
	return b.layer("reshape", "", fields{"shape": []any{0, -1, width}})
}

func joinHeads(b *builder) string { return b.layer("reshape", "", fields{"shape": []any{0, -1}}) }

// mlp appends a gated MLP. Its input x must be the most recent layer.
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
