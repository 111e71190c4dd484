package pretrained

import "fmt"

// resNetFamily describes ResNet as transformers implements it.
func resNetFamily() family {
	return family{name: "resnet", class: "ResNet", kind: ImageModel, prefix: "resnet.", convolutional: true, backbone: resNet, head: imageHead("classifier.1")}
}

func resNet(b *builder) {
	b.only("layer_type", "basic", "bottleneck")
	b.only("downsample_in_first_stage", false)
	b.only("downsample_in_bottleneck", false)
	b.harmless("out_features out_indices stage_names") // These keys only affect the class ResNetBackbone of transformers.
	activation, depths, widths := b.activation("hidden_act", "relu"), b.sizes("depths", maxDepth, nil), b.sizes("hidden_sizes", maxSize, nil)
	if len(depths) != len(widths) {
		b.fail("depths has %d stages, but hidden_sizes has %d", len(depths), len(widths))
		return
	}
	names := func(p string) (string, string) { return p + ".convolution", p + ".normalization" }

	conv, norm := names("embedder.embedder")
	b.resNetStem(conv, norm, b.sizeOr("embedding_size", 64), activation)
	for stage, width := range widths {
		for i := range depths[stage] {
			p, convs := fmt.Sprintf("encoder.stages.%d.layers.%d.", stage, i), basicBlock(width, stage, i)
			if b.text("layer_type", "bottleneck") == "bottleneck" {
				convs = bottleneckBlock(width/4, width, 1, stage, i)
			}
			b.resNetBlock(convs, activation, func(j int) (string, string) {
				if j == shortcut {
					return names(p + "shortcut")
				}
				return names(fmt.Sprint(p, "layer.", j))
			})
		}
	}
}

// convolution describes a convolution that has no bias and is followed by batch normalization.
type convolution struct{ filters, kernel, stride, groups int }

// blockStride returns the stride of a residual block. The first block of each stage after the first has stride 2, which
// halves the height and the width.
func blockStride(stage, block int) int {
	if stage > 0 && block == 0 {
		return 2
	}
	return 1
}

func basicBlock(width, stage, block int) []convolution {
	return []convolution{{width, 3, blockStride(stage, block), 1}, {width, 3, 1, 1}}
}

func bottleneckBlock(inner, width, groups, stage, block int) []convolution {
	return []convolution{{inner, 1, 1, 1}, {inner, 3, blockStride(stage, block), groups}, {width, 1, 1, 1}}
}

func (b *builder) convNorm(conv, norm string, c convolution, from string) string {
	b.weighted("conv2d", conv, fields{"filters": c.filters, "kernel": c.kernel, "stride": c.stride, "padding": c.kernel / 2, "groups": c.groups, "bias": false}, from)
	b.Width = c.filters
	return b.weighted("batch_norm", norm, fields{})
}

func (b *builder) resNetStem(conv, norm string, width int, activation string) {
	b.convNorm(conv, norm, convolution{width, 7, 2, 1}, b.input)
	b.layer(activation, "", nil)
	b.layer("max_pool", "", fields{"size": 3, "stride": 2, "padding": 1})
}

// shortcut is a special convolution index within a residual block. It denotes the convolution that projects the block's
// input to the shape of its output.
const shortcut = -1

// resNetBlock appends a residual block. The last argument is a callback that maps the index of a convolution to two
// layer names: one for the convolution and one for its batch normalization.
func (b *builder) resNetBlock(convs []convolution, activation string, names func(index int) (conv, norm string)) {
	x, skip, width, stride := b.last, b.last, convs[len(convs)-1].filters, convs[0].stride*convs[1].stride
	if width != b.Width || stride > 1 {
		conv, norm := names(shortcut)
		skip = b.convNorm(conv, norm, convolution{width, 1, stride, 1}, x)
	}
	for j, c := range convs {
		conv, norm := names(j)
		b.convNorm(conv, norm, c, x)
		if j == len(convs)-1 {
			b.residual(skip)
		}
		x = b.layer(activation, "", nil)
	}
}
