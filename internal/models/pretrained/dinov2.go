package pretrained

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
)

// dinoV2Family describes DINOv2, which is a ViT with LayerScale. It accepts images of any size by resizing its position
// embeddings.
func dinoV2Family() family {
	return family{name: "dinov2", class: "Dinov2", kind: ImageModel, prefix: "dinov2.", backbone: dinoV2,
		head: func(b *builder) { // The classifier reads the class token concatenated with the mean of the patch tokens.
			hidden := b.last
			b.pool("first")
			first := b.last
			b.layer("slice", "patches", fields{"start": 1}, hidden)
			b.layer("concat", "", nil, first, b.layer("sequence_pool", "", fields{"kind": "mean"}))
			b.classifier("classifier", fields{"init": "zeros"})
		}}
}

func dinoV2(b *builder) {
	b.only("use_swiglu_ffn", false)
	b.harmless("layerscale_value use_mask_token") // These keys only affect pretraining.
	// These keys only affect the class Dinov2Backbone of transformers.
	b.harmless("apply_layernorm reshape_hidden_states out_features out_indices stage_names")
	if rate := b.rate("drop_path_rate", 0); rate > 0 {
		b.fail("drop_path_rate: %v is not implemented; use %s", rate, remedy.Set("model.dropout", false))
	}
	b.Width = b.size("hidden_size")
	epsilon, dropout, attentionDropout := b.number("layer_norm_eps", 1e-6), b.rate("hidden_dropout_prob", 0), b.rate("attention_probs_dropout_prob", 0)
	heads, inner, activation := b.size("num_attention_heads"), int(float64(b.Width)*b.number("mlp_ratio", 4)), b.activation("hidden_act", "gelu")
	patch, bias := b.sizeOr("patch_size", 14), b.flag("qkv_bias", true)
	b.only("head_dim", b.Width/heads)
	addScaled := func(name, x string) string {
		b.weighted("scale", name+".lambda1", fields{"axis": -1})
		b.source(func(s *Source) { s.sole = true })
		return b.residual(x)
	}

	patches := b.weighted("conv2d", "embeddings.patch_embeddings.projection", fields{"filters": b.Width, "kernel": patch, "stride": patch})
	b.layer("reshape", "", fields{"shape": []any{b.Width, -1}})
	b.layer("transpose", "", nil)
	tokens := b.weighted("class_token", "embeddings.cls_token", fields{})
	b.source(func(s *Source) { s.Bare = true })
	b.weighted("patch_positions", "embeddings.position_embeddings", fields{"grid": b.sizeOr("image_size", 224) / patch}, patches)
	b.source(func(s *Source) { s.Bare = true })
	b.residual(tokens)
	b.dropout(dropout)
	for i := range b.depth("num_hidden_layers") {
		p, x := fmt.Sprintf("encoder.layer.%d.", i), b.last
		a, h := p+"attention.attention", b.layerNorm(p+"norm1", epsilon)
		b.layer("dot_product_attention", a, fields{"heads": heads, "dropout": attentionDropout},
			b.dense(a+".query", b.Width, bias, h), b.dense(a+".key", b.Width, bias, h), b.dense(a+".value", b.Width, bias, h))
		b.dense(p+"attention.output.dense", b.Width, true)
		b.dropout(dropout)
		x = addScaled(p+"layer_scale1", x)
		b.layerNorm(p+"norm2", epsilon)
		b.dense(p+"mlp.fc1", inner, true)
		b.layer(activation, "", nil)
		b.dense(p+"mlp.fc2", b.Width, true)
		addScaled(p+"layer_scale2", x)
	}
	b.layerNorm("layernorm", epsilon)
}
