package pretrained

import "fmt"

// convNeXtEpsilon is the epsilon of all layer normalizations in ConvNeXt.
const convNeXtEpsilon = 1e-6

// convNeXtFamilies returns the plain ConvNeXt architectures of timm. ConvNeXt V2 is not supported, and neither are the
// variants with another stem, normalization, head or epsilon, such as convnext_nano_ols and convnext_xxlarge.
func convNeXtFamilies() []family {
	shallow, deep := []int{2, 2, 6, 2}, []int{3, 3, 27, 3}
	return []family{
		convNeXtFamily("convnext_atto", shallow, 40, true),
		convNeXtFamily("convnext_femto", shallow, 48, true),
		convNeXtFamily("convnext_pico", shallow, 64, true),
		convNeXtFamily("convnext_nano", []int{2, 2, 8, 2}, 80, true),
		convNeXtFamily("convnext_tiny", []int{3, 3, 9, 3}, 96, false),
		convNeXtFamily("convnext_small", deep, 96, false),
		convNeXtFamily("convnext_base", deep, 128, false),
		convNeXtFamily("convnext_large", deep, 192, false),
		convNeXtFamily("convnext_xlarge", deep, 256, false),
	}
}

// convNeXtFamily describes one size of ConvNeXt. The first stage has width channels, and each later stage doubles them.
// convMLP is true if the weight files store the MLP of a block as 1 × 1 convolutions, and false for dense layers.
func convNeXtFamily(name string, depths []int, width int, convMLP bool) family {
	f := timmFamily(name, "head.fc", func(b *builder) {
		args := b.timmArgs("depths", "dims")
		depths, widths := args.sizes("depths", maxDepth, depths), args.sizes("dims", maxSize, []int{width, 2 * width, 4 * width, 8 * width})
		if len(depths) != 4 || len(widths) != 4 {
			b.fail("model_args: ConvNeXt has 4 stages, but the list depths has %d entries and the list dims has %d", len(depths), len(widths))
			return
		}

		b.weighted("conv2d", "stem.0", fields{"filters": widths[0], "kernel": 4, "stride": 4})
		b.channelNorm("stem.1")
		for stage, width := range widths {
			p := fmt.Sprintf("stages.%d.", stage)
			if stage > 0 {
				b.channelNorm(p + "downsample.0")
				b.weighted("conv2d", p+"downsample.1", fields{"filters": width, "kernel": 2, "stride": 2})
			}
			b.Width = width
			for i := range depths[stage] {
				b.convNeXtBlock(fmt.Sprintf("%sblocks.%d.", p, i), convMLP)
			}
		}
	})
	f.neck = func(b *builder) { b.layerNorm("head.norm", convNeXtEpsilon) }
	return f
}

// convNeXtBlock appends a residual block whose layer names begin with the prefix p. The block is a depthwise
// convolution, followed by an MLP that is applied to each pixel.
//
// The MLP consists of 1 × 1 convolutions. Dense layers would need the pixels along one axis, and the feature map could
// not be restored afterwards, because its height and width depend on the job's image size.
func (b *builder) convNeXtBlock(p string, convMLP bool) {
	linear := func(name string, filters int) {
		b.weighted("conv2d", name, fields{"filters": filters, "kernel": 1})
		if !convMLP {
			b.source(func(s *Source) { s.weightAxes = 2 })
		}
	}

	input := b.last
	b.weighted("conv2d", p+"conv_dw", fields{"filters": b.Width, "groups": b.Width, "kernel": 7, "padding": 3})
	b.channelNorm(p + "norm")
	linear(p+"mlp.fc1", 4*b.Width)
	b.layer("gelu", "", nil)
	linear(p+"mlp.fc2", b.Width)
	b.weighted("scale", p+"gamma", fields{})
	b.source(func(s *Source) { s.sole = true })
	b.residual(input)
}

// channelNorm appends a layer normalization over the channels of each pixel of a feature map. layer_norm works on the
// last axis, so the channels move there and back.
func (b *builder) channelNorm(name string) {
	b.layer("permute", "", fields{"order": []any{1, 2, 0}})
	b.layerNorm(name, convNeXtEpsilon)
	b.layer("permute", "", fields{"order": []any{2, 0, 1}})
}
