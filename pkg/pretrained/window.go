package pretrained

import "slices"

// These are values of the list layer_types in config.json.
const (
	fullAttention    = "full_attention"
	slidingAttention = "sliding_attention"
)

// perLayer reads a configuration list that holds either the value yes or the value no for each layer. It returns true
// for each layer whose value is yes. If the list is absent, def provides the result for each layer.
func (b *builder) perLayer(key string, yes, no any, def func(layer int) bool) []bool {
	list, is := valueOf(b.values, key, []any(nil), "a list"), make([]bool, b.depth("num_hidden_layers"))
	if list != nil && (len(list) < len(is) || slices.ContainsFunc(list, func(x any) bool { return x != yes && x != no })) {
		b.fail("%s is %v; expected %v or %v for each of the %d layers", key, list, yes, no, len(is))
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

// slidingWindow returns the size of the sliding attention window, or 0 if there is none. Unlike for other keys, null
// and absent differ here: null disables the window, and an absent key means def.
func (b *builder) slidingWindow(def int) int {
	const key = "sliding_window"
	if value, given := b.config[key]; value == nil && (given || def == 0) {
		return 0
	}
	return b.sizeOr(key, def)
}

// windows returns the attention window of each layer: size for layers with sliding-window attention, and 0 for the
// others. size is 0 if the configuration disables the window. sliding selects the layers if the configuration has no
// layer_types.
func (b *builder) windows(size int, sliding func(layer int) bool) []int {
	layers := b.slidingLayers(func(i int) bool { return size > 0 && sliding(i) })
	if size == 0 && slices.Contains(layers, true) {
		b.fail("layer_types has %s, but sliding_window or use_sliding_window turns the window off", slidingAttention)
	}
	sizes := make([]int, len(layers))
	for i, slides := range layers {
		if slides {
			sizes[i] = size
		}
	}
	return sizes
}
