package pretrained

// smolLM3Family describes SmolLM3, which is Llama without rotary embeddings in some layers (NoPE).
func smolLM3Family() family {
	return family{name: "smollm3", class: "SmolLM3", kind: LanguageModel, prefix: "model.", head: decoderHead, backbone: func(b *builder) {
		b.harmless("pretraining_tp max_window_layers")
		interval := b.sizeOr("no_rope_layer_interval", 4)
		// Despite the name no_rope_layers, a 1 in that list means that the layer does use rotary embeddings.
		rotated := b.perLayer("no_rope_layers", 1.0, 0.0, func(i int) bool { return (i+1)%interval != 0 })
		window := b.slidingWindow(0)
		if !b.flag("use_sliding_window", false) {
			window = 0
		}
		bias := b.flag("attention_bias", false)
		llama{qkvBias: bias, outBias: bias, mlpBias: b.flag("mlp_bias", false), kvHeads: 4, maxLength: 32768, tied: true,
			windows: b.windows(window, func(i int) bool { return !rotated[i] }),
			rope: func(i, width int) fields {
				if !rotated[i] {
					return nil
				}
				return b.rope(b.ropeSection(), b.number("rope_theta", 2e6), width)
			}}.build(b)
	}}
}
