package pretrained

import (
	"fmt"
	"math"
)

// efficientNetFamilies returns the EfficientNet architectures for which timm publishes weights. The tf_ variants are not
// supported, because they pad asymmetrically and use another epsilon.
func efficientNetFamilies() []family {
	return []family{
		efficientNetFamily("efficientnet_b0", 1, 1),
		efficientNetFamily("efficientnet_b1", 1, 1.1),
		efficientNetFamily("efficientnet_b2", 1.1, 1.2),
		efficientNetFamily("efficientnet_b3", 1.2, 1.4),
		efficientNetFamily("efficientnet_b4", 1.4, 1.8),
		efficientNetFamily("efficientnet_b5", 1.6, 2.2),
	}
}

// efficientNetFamily describes one size of EfficientNet. width multiplies the channels of EfficientNet-B0, and depth
// multiplies the number of blocks in each of its stages.
func efficientNetFamily(name string, width, depth float64) family {
	stages := []struct{ blocks, expansion, kernel, stride, filters int }{
		{1, 1, 3, 1, 16},
		{2, 6, 3, 2, 24},
		{2, 6, 5, 2, 40},
		{3, 6, 3, 2, 80},
		{3, 6, 5, 1, 112},
		{4, 6, 5, 2, 192},
		{1, 6, 3, 1, 320},
	}
	return timmFamily(name, "classifier", func(b *builder) {
		b.timmArgs()
		b.convNorm("conv_stem", "bn1", convolution{scaleChannels(32, width), 3, 2, 1}, b.input)
		b.layer("silu", "", nil)

		for stage, s := range stages {
			for i := range int(math.Ceil(float64(s.blocks) * depth)) {
				block := invertedResidual{inner: b.Width * s.expansion, kernel: s.kernel, stride: 1, filters: scaleChannels(s.filters, width),
					activation: "silu", excitation: excitation{b.Width / 4, "silu", "sigmoid"}}
				if i == 0 {
					block.stride = s.stride
				}
				b.invertedResidual(fmt.Sprintf("blocks.%d.%d.", stage, i), block)
			}
		}

		b.convNorm("conv_head", "bn2", convolution{scaleChannels(1280, width), 1, 1, 1}, b.last)
		b.layer("silu", "", nil)
	})
}
