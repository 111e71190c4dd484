package pretrained

// invertedResidual describes the block that MobileNetV3 and EfficientNet consist of. A 1 × 1 convolution expands the
// input to inner channels, a depthwise convolution filters them, and another 1 × 1 convolution projects them to filters
// channels. A block whose input already has inner channels omits the expansion.
type invertedResidual struct {
	inner, kernel, stride, filters int
	activation                     string
	excitation                     excitation // the zero value means that the block has none
}

// excitation describes a squeeze-and-excitation module. That is a small MLP which reads the mean of every channel, and
// computes a factor for every channel. units and activation belong to its hidden layer, and gate is its last activation.
type excitation struct {
	units            int
	activation, gate string
}

// invertedResidual appends a block whose layer names begin with the prefix p.
func (b *builder) invertedResidual(p string, block invertedResidual) {
	input, keepsShape := b.last, block.stride == 1 && block.filters == b.Width

	// timm names the layers by their position, so the names depend on whether the block has an expansion.
	depthwiseNorm, projection, projectionNorm := "bn1", "conv_pw", "bn2"
	if block.inner != b.Width {
		depthwiseNorm, projection, projectionNorm = "bn2", "conv_pwl", "bn3"
		b.convNorm(p+"conv_pw", p+"bn1", convolution{block.inner, 1, 1, 1}, input)
		b.layer(block.activation, "", nil)
	}

	b.convNorm(p+"conv_dw", p+depthwiseNorm, convolution{block.inner, block.kernel, block.stride, block.inner}, b.last)
	b.layer(block.activation, "", nil)
	if block.excitation.units > 0 {
		b.excite(p+"se.", block.excitation)
	}

	b.convNorm(p+projection, p+projectionNorm, convolution{block.filters, 1, 1, 1}, b.last)
	if keepsShape {
		b.residual(input)
	}
}

// excite appends a squeeze-and-excitation module whose layer names begin with the prefix p.
func (b *builder) excite(p string, e excitation) {
	features := b.last
	b.layer("global_avg_pool", "", nil)
	b.pointwise(p+"conv_reduce", e.units)
	b.layer(e.activation, "", nil)
	b.pointwise(p+"conv_expand", b.Width)
	b.layer(e.gate, "", nil)

	factors := b.layer("reshape", "", fields{"shape": []any{b.Width, 1, 1}})
	b.layer("multiply", "", nil, features, factors)
}

// scaleChannels multiplies a number of channels by a factor, and rounds the product as timm does. It takes the nearest
// multiple of 8, or the next higher one if the nearest would lose more than 10 % of the channels.
func scaleChannels(channels int, factor float64) int {
	exact := float64(float64(channels) * factor)
	rounded := int(exact+4) / 8 * 8
	if float64(rounded) < 0.9*exact {
		rounded += 8
	}
	return rounded
}
