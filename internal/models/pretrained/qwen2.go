package pretrained

// qwen2Family describes Qwen2, which is Llama with biases in the query, key and value projections.
func qwen2Family() family {
	return family{name: "qwen2", class: "Qwen2", kind: LanguageModel, prefix: "model.", head: decoderHead, backbone: func(b *builder) {
		b.only("use_mrope", false)
		llama{qkvBias: true, windows: qwenWindows(b)}.build(b)
	}}
}

// qwenWindows returns the sliding window size of each layer, or nil if the model uses no sliding window. By default,
// only layers from index max_window_layers onward have a window.
func qwenWindows(b *builder) []int {
	if !b.flag("use_sliding_window", false) {
		b.harmless("sliding_window max_window_layers layer_types")
		return nil
	}
	first := b.number("max_window_layers", 28)
	return b.windows(b.slidingWindow(4096), func(i int) bool { return float64(i) >= first })
}
