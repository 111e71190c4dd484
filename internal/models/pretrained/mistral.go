package pretrained

// mistralFamily describes Mistral, which is Llama with sliding-window attention. Later Mistral models turn the window
// off.
func mistralFamily() family {
	return family{name: "mistral", class: "Mistral", kind: LanguageModel, prefix: "model.", head: decoderHead, backbone: func(b *builder) {
		// If the configuration has layer_types, transformers loads the model as a Ministral. That class differs only in
		// choosing the window per layer.
		windows := b.windows(b.slidingWindow(4096), func(int) bool { return true })
		llama{windows: windows, kvHeads: 8, maxLength: 131072}.build(b)
	}}
}
