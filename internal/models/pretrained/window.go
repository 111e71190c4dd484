package pretrained

import "slices"

// These are values of the list layer_types in config.json.
const (
	fullAttention    = "full_attention"
	slidingAttention = "sliding_attention"
)

// perLayer converts a configuration list with one entry per layer to booleans. The second and third arguments are the
// entries that mean true and false, and no other entries are allowed. If the list is absent, the callback provides the
// result for each layer.
func (b *builder) perLayer(key string, yes, no any, def func(layer int) bool) []bool {
	list, is := valueOf(b.values, key, []any(nil), "a list"), make([]bool, b.depth("num_hidden_layers"))
	if list != nil && (len(list) < len(is) || slices.ContainsFunc(list, func(x any) bool { return x != yes && x != no })) {
		b.fail("%s is %v, but it must be a list that has either %v or %v for each of the %d layers", key, list, yes, no, len(is))
		return is
	}
	for i := range is {
		is[i] = list == nil && def(i) || list != nil && list[i] == yes
	}
	return is
}

// slidingLayers returns, for each layer, whether it uses sliding-window attention. If the configuration has no
// layer_types, def provides the result for each layer.
func (b *builder) slidingLayers(def func(layer int) bool) []bool {
	return b.perLayer("layer_types", slidingAttention, fullAttention, def)
}

// slidingWindow returns the size of the sliding attention window, or 0 if there is none. For this key, null is not the
// same as a missing value: null disables the window, whereas a missing key selects the default def.
func (b *builder) slidingWindow(def int) int {
	const key = "sliding_window"
	if value, given := b.config[key]; value == nil && (given || def == 0) {
		return 0
	}
	return b.sizeOr(key, def)
}

// windows returns the attention window size of each layer, which is 0 for a layer with full attention. The first
// argument is the window size of the sliding-window layers, or 0 if the configuration disables the window. If the
// configuration has no layer_types, the callback decides which layers use a sliding window.
func (b *builder) windows(size int, sliding func(layer int) bool) []int {
	layers := b.slidingLayers(func(i int) bool { return size > 0 && sliding(i) })
	if size == 0 && slices.Contains(layers, true) {
		b.fail("the file contradicts itself: layer_types has %s, but sliding_window or use_sliding_window turns the window off", slidingAttention)
	}
	sizes := make([]int, len(layers))
	for i, slides := range layers {
		if slides {
			sizes[i] = size
		}
	}
	return sizes
}
