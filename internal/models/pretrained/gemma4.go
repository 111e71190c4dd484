package pretrained

import (
	"fmt"
	"maps"
	"math"
)

// gemma4Family describes a dense text model of Gemma 4. variant is "" or "_unified". The unified variant has no
// per-layer embeddings.
//
// Gemma 4 differs from Gemma 3 in four ways. Layers with full attention have wider heads. The last layers may reuse the
// keys and values of earlier layers. Each layer may read its own additional embedding of each token. The logits are
// soft-capped.
func gemma4Family(variant, class string) family {
	return family{name: "gemma4" + variant + "_text", multimodal: "gemma4" + variant, class: class, kind: LanguageModel, prefix: "model.", head: decoderHead,
		backbone: func(b *builder) {
			if b.flag("enable_moe_block", false) {
				b.fail("this Gemma 4 is a mixture of experts (enable_moe_block), which lockstep does not support; choose a dense one, such as E2B or E4B")
			}
			b.harmless("num_experts top_k_experts moe_intermediate_size expert_intermediate_size")
			b.only("use_bidirectional_attention", "vision")
			g := &gemma4{builder: b, activation: b.activation("hidden_activation", "gelu_pytorch_tanh"), shared: map[bool][2]string{}}
			b.harmless("hidden_size_per_layer_input vocab_size_per_layer_input")
			if variant == "" && b.config["hidden_size_per_layer_input"] != 0.0 {
				g.perLayerWidth = b.sizeOr("hidden_size_per_layer_input", 256)
			}
			g.build()
		}}
}

type gemma4 struct {
	*builder
	activation    string
	perLayerWidth int // the width of the per-layer embeddings; 0 if there are none
	// shared holds the names of the two layers that most recently computed attention keys and values, so that later
	// layers can reuse them. shared[true] is for sliding-window attention, and shared[false] is for full attention.
	shared map[bool][2]string
}

func (g *gemma4) build() {
	l := llama{maxLength: 131072, tied: true}
	l.embed(g.builder)
	g.softcap = g.number("final_logit_softcapping", 0)
	x := g.times(math.Sqrt(float64(g.Width)))
	slides := g.slidingLayers(func(i int) bool { return (i+1)%6 != 0 })
	slides[len(slides)-1] = false // As in transformers, the last layer always has full attention.
	perLayer, firstShared := g.perLayerEmbeddings(x, len(slides)), float64(len(slides))-g.number("num_kv_shared_layers", 0)
	for i := range slides {
		p, reuses := fmt.Sprintf("layers.%d.", i), float64(i) >= firstShared
		g.attention(i, p+"self_attn", g.norm(p+"input_layernorm", x), slides[i], reuses)
		g.norm(p + "post_attention_layernorm")
		x = g.residual(x)
		l.wideMLP = g.flag("use_double_wide_mlp", false) && reuses
		l.mlp(g.builder, p+"mlp", g.activation, g.norm(p+"pre_feedforward_layernorm"))
		g.norm(p + "post_feedforward_layernorm")
		x = g.residual(x)
		if perLayer != "" {
			g.dense(p+"per_layer_input_gate", g.perLayerWidth, false)
			gate := g.layer(g.activation, "", nil)
			g.layer("multiply", "", nil, gate, g.layer("slice", "", fields{"axis": -1, "start": i * g.perLayerWidth, "end": (i + 1) * g.perLayerWidth}, perLayer))
			g.dense(p+"per_layer_projection", g.Width, false)
			g.norm(p + "post_per_layer_input_norm")
			x = g.residual(x)
		}
		// layer_scalar is a buffer in transformers, so it is never trained.
		scalar := g.weighted("parameter", p+"layer_scalar", fields{"shape": []any{1}, "initial": 1.0, "lr_factor": 0.0})
		g.source(func(s *Source) { s.sole = true })
		x = g.layer("multiply", "", nil, x, scalar)
	}
	g.norm("norm")
}

func (g *gemma4) times(factor float64) string {
	return g.layer("multiply", "", fields{"value": factor})
}

func (g *gemma4) norm(name string, from ...string) string {
	return g.weighted("rms_norm", name, fields{"epsilon": g.number("rms_norm_eps", 1e-6)}, from...)
}

// normParts splits x into parts of the given width, such as attention heads, and applies RMSNorm to each part. If name
// is empty, the norm has no learned weight.
func (g *gemma4) normParts(name, x string, width int) string {
	x = g.layer("reshape", "", fields{"shape": []any{0, -1, width}}, x)
	if name != "" {
		g.norm(name)
	} else {
		g.layer("multiply", "", nil, x, x)
		g.layer("reduce", "", fields{"kind": "mean"})
		g.layer("add", "", fields{"value": g.number("rms_norm_eps", 1e-6)})
		g.layer("divide", "", nil, x, g.layer("sqrt", "", nil))
	}
	return g.layer("reshape", "", fields{"shape": []any{0, -1}})
}

// perLayerEmbeddings appends the layers that compute the per-layer embeddings, concatenated for all decoder layers. It
// returns the name of the result, or "" if the model has no such embeddings. x is the layer with the scaled token
// embeddings.
func (g *gemma4) perLayerEmbeddings(x string, layers int) string {
	if g.perLayerWidth == 0 {
		return ""
	}
	all := layers * g.perLayerWidth
	g.weighted("embedding", "embed_tokens_per_layer", fields{"dim": all, "tokens": g.sizeOr("vocab_size_per_layer_input", 262144), "column": 0}, g.input)
	own := g.times(math.Sqrt(float64(g.perLayerWidth)))
	g.dense("per_layer_model_projection", all, false, x)
	g.normParts("per_layer_projection_norm", g.times(1/math.Sqrt(float64(g.Width))), g.perLayerWidth)
	g.residual(own)
	return g.times(math.Sqrt(0.5))
}

// attention appends the self-attention of decoder layer i, with input x. If reuses is true, the layer does not compute
// keys and values of its own. It reuses the most recent keys and values of the same attention type (sliding-window or
// full).
func (g *gemma4) attention(i int, name, x string, slides, reuses bool) {
	heads, bias, keysAreValues := g.size("num_attention_heads"), g.flag("attention_bias", false), g.flag("attention_k_eq_v", false) && !slides
	width, kvHeads := g.headSizes(i, slides, keysAreValues)
	f := fields{"heads": heads, "kv_heads": kvHeads, "causal": true, "scale": 1.0, "dropout": g.rate("attention_dropout", 0)}
	maps.Copy(f, g.rotary(slides, width))
	if slides {
		f["window"] = g.sizeOr("sliding_window", 512)
	}
	q := g.normParts(name+".q_norm", g.dense(name+".q_proj", heads*width, bias, x), width)
	if !reuses {
		v := g.dense(name+".k_proj", kvHeads*width, bias, x)
		k := g.normParts(name+".k_norm", v, width)
		if !keysAreValues {
			v = g.dense(name+".v_proj", kvHeads*width, bias, x)
		}
		g.shared[slides] = [2]string{k, g.normParts("", v, width)}
	} else if g.shared[slides][0] == "" {
		g.fail("num_kv_shared_layers is too large: each type of attention needs at least one earlier layer that computes its own keys and values")
	}
	g.layer("dot_product_attention", name, f, q, g.shared[slides][0], g.shared[slides][1])
	g.dense(name+".o_proj", g.Width, bias)
}

// headSizes returns the head width and the number of key/value heads of layer i. For layers with full attention, newer
// versions of transformers store these sizes in per_layer_config.
func (g *gemma4) headSizes(i int, slides, keysAreValues bool) (width, kvHeads int) {
	width, kvHeads = g.sizeOr("head_dim", 256), g.sizeOr("num_key_value_heads", 4)
	g.harmless("global_head_dim num_global_key_value_heads")
	layers := g.section("per_layer_config")
	if _, listed := g.config["per_layer_config"]; !listed && !slides {
		width = g.sizeOr("global_head_dim", 512)
		if keysAreValues {
			kvHeads = g.sizeOr("num_global_key_value_heads", kvHeads)
		}
	}
	for digits := range 4 { // The keys are layer numbers, which may be padded with leading zeros.
		own := layers.section(fmt.Sprintf("%0*d", digits, i))
		width, kvHeads = own.sizeOr("head_dim", width), own.sizeOr("num_key_value_heads", kvHeads)
	}
	return width, kvHeads
}

// rotary returns an attention layer's settings for rotary embeddings. With the type "proportional", only the highest
// frequencies rotate, and the others are set to zero.
func (g *gemma4) rotary(slides bool, width int) fields {
	if slides {
		return g.rope(g.section("rope_parameters").section(slidingAttention), 1e4, width)
	}
	r := g.section("rope_parameters").section(fullAttention)
	if r.config == nil {
		r.config = fields{"rope_type": "proportional", "partial_rotary_factor": 0.25}
	}
	if r.text("rope_type", "") != "proportional" {
		return g.rope(r, 1e6, width)
	}
	const stopped = 1e300 // stopped is a divisor so large that it turns any frequency into exactly 0 in float32.
	divisors, turning := make([]any, min(width, maxScaledWidth)/2), math.Floor(r.number("partial_rotary_factor", 1)*float64(width)/2)
	for i := range divisors {
		divisors[i] = r.number("factor", 1)
		if float64(i) >= turning {
			divisors[i] = stopped
		}
	}
	return fields{"rope_theta": r.number("rope_theta", 1e6), "rope_divisors": divisors}
}
