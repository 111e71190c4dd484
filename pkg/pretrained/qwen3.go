package pretrained

// qwen3Family is Llama with a norm of every head of the queries and keys.
func qwen3Family() family {
	return family{name: "qwen3", class: "Qwen3", kind: LanguageModel, prefix: "model.", head: decoderHead, backbone: func(b *builder) {
		b.only("use_sliding_window", false)
		b.harmless("sliding_window max_window_layers layer_types") // without use_sliding_window
		bias := b.flag("attention_bias", false)
		llama{qkvBias: bias, outBias: bias, headWidth: 128, prepare: func(attention, which string, width int, epsilon float64) string {
			b.layer("reshape", "", fields{"shape": []any{0, -1, width}})
			b.weighted("rms_norm", attention+which+"_norm", fields{"epsilon": epsilon})
			return b.layer("reshape", "", fields{"shape": []any{0, -1}})
		}}.build(b)
	}}
}
