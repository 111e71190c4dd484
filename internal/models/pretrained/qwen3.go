package pretrained

// qwen3Family describes Qwen3, which is Llama with an RMSNorm on each query and key head.
func qwen3Family() family {
	return family{name: "qwen3", class: "Qwen3", kind: LanguageModel, prefix: "model.", head: decoderHead, backbone: func(b *builder) {
		bias := b.flag("attention_bias", false)
		llama{qkvBias: bias, outBias: bias, headNorm: true, windows: qwenWindows(b), headWidth: 128, maxLength: 32768}.build(b)
	}}
}
