package pretrained

import "fmt"

// mobileNetV3Families returns the MobileNetV3 architectures of timm. The number in each name is the width multiplier as
// a percentage. The tf_ variants are not supported, because they pad asymmetrically and use another epsilon.
func mobileNetV3Families() []family {
	// The columns are blocks, expansion, kernel, stride, filters, activation, and whether there is squeeze-and-excitation.
	large := [][]mobileNetBlocks{
		{{1, 1, 3, 1, 16, "relu", false}},
		{{1, 4, 3, 2, 24, "relu", false}, {1, 3, 3, 1, 24, "relu", false}},
		{{3, 3, 5, 2, 40, "relu", true}},
		{{1, 6, 3, 2, 80, "hard_swish", false}, {1, 2.5, 3, 1, 80, "hard_swish", false}, {2, 2.3, 3, 1, 80, "hard_swish", false}},
		{{2, 6, 3, 1, 112, "hard_swish", true}},
		{{3, 6, 5, 2, 160, "hard_swish", true}},
	}
	small := [][]mobileNetBlocks{
		{{1, 1, 3, 2, 16, "relu", true}},
		{{1, 4.5, 3, 2, 24, "relu", false}, {1, 3.67, 3, 1, 24, "relu", false}},
		{{1, 4, 5, 2, 40, "hard_swish", true}, {2, 6, 5, 1, 40, "hard_swish", true}},
		{{2, 3, 5, 1, 48, "hard_swish", true}},
		{{3, 6, 5, 2, 96, "hard_swish", true}},
	}
	return []family{
		mobileNetV3Family("mobilenetv3_small_050", small, 0.5, 576, 1024),
		mobileNetV3Family("mobilenetv3_small_075", small, 0.75, 576, 1024),
		mobileNetV3Family("mobilenetv3_small_100", small, 1, 576, 1024),
		mobileNetV3Family("mobilenetv3_large_075", large, 0.75, 960, 1280),
		mobileNetV3Family("mobilenetv3_large_100", large, 1, 960, 1280),
	}
}

// mobileNetBlocks describes a run of equal blocks within a stage of MobileNetV3. Only the first block has the stride.
type mobileNetBlocks struct {
	count                   int
	expansion               float64
	kernel, stride, filters int
	activation              string
	excites                 bool
}

// mobileNetV3Family describes one size of MobileNetV3. The multiplier scales the filters of all blocks, and the channels
// of the last feature map. It does not scale the embedding, and the stem has 16 channels in all of these sizes.
func mobileNetV3Family(name string, stages [][]mobileNetBlocks, multiplier float64, channels, embeddingSize int) family {
	f := timmFamily(name, "classifier", func(b *builder) {
		b.timmArgs()
		b.convNorm("conv_stem", "bn1", convolution{16, 3, 2, 1}, b.input)
		b.layer("hard_swish", "", nil)

		for stage, runs := range stages {
			index := 0
			for _, run := range runs {
				for i := range run.count {
					block := invertedResidual{inner: scaleChannels(b.Width, run.expansion), kernel: run.kernel, stride: 1,
						filters: scaleChannels(run.filters, multiplier), activation: run.activation}
					if i == 0 {
						block.stride = run.stride
					}
					if run.excites {
						block.excitation = excitation{scaleChannels(block.inner, 0.25), "relu", "hard_sigmoid"}
					}
					b.invertedResidual(fmt.Sprintf("blocks.%d.%d.", stage, index), block)
					index++
				}
			}
		}

		p := fmt.Sprintf("blocks.%d.0.", len(stages))
		b.convNorm(p+"conv", p+"bn1", convolution{scaleChannels(channels, multiplier), 1, 1, 1}, b.last)
		b.layer("hard_swish", "", nil)
	})
	f.neck = func(b *builder) {
		b.pointwise("conv_head", embeddingSize)
		b.layer("hard_swish", "", nil)
		b.Width = embeddingSize
	}
	return f
}
