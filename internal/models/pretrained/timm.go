package pretrained

import (
	"fmt"
	"maps"
	"slices"
)

// timmFamilies returns the supported architectures of timm. Each size is a family of its own, because timm's config.json
// only has the architecture's name. A name that is not listed is refused, even if its tensors would fit.
func timmFamilies() []family {
	return slices.Concat(timmResNets(), mobileNetV3Families(), efficientNetFamilies(), convNeXtFamilies())
}

// timmFamily describes a convolutional network of timm. classifier is the name of its last layer.
func timmFamily(name, classifier string, backbone func(b *builder)) family {
	return family{name: name, kind: ImageModel, timm: true, convolutional: true, head: imageHead(classifier), backbone: backbone}
}

// timmArgs checks the settings that all timm models have, and returns a reader for model_args, which timm passes to the
// model's constructor. It refuses every argument except for the common ones and those that the caller implements.
func (b *builder) timmArgs(implemented ...string) values {
	args := b.section("model_args")
	b.only("global_pool", "avg")
	args.only("global_pool", "avg")
	b.harmless("num_features")
	args.harmless("in_chans num_classes")

	known := append([]string{"in_chans", "global_pool", "num_classes"}, implemented...)
	for _, key := range slices.Sorted(maps.Keys(args.config)) {
		if !slices.Contains(known, key) {
			b.fail("model_args.%s is not implemented", key)
		}
	}
	return args
}

// timmResNets returns the plain ResNet architectures of timm. Variants with other stems or blocks, such as resnet50d,
// are not supported.
func timmResNets() []family {
	d18, d50, d101 := []int{2, 2, 2, 2}, []int{3, 4, 6, 3}, []int{3, 4, 23, 3}
	return []family{
		timmResNet("resnet18", d18, 0, 1), timmResNet("resnet34", d50, 0, 1),
		timmResNet("resnet26", d18, 64, 1), timmResNet("resnet50", d50, 64, 1), timmResNet("resnet101", d101, 64, 1), timmResNet("resnet152", []int{3, 8, 36, 3}, 64, 1),
		timmResNet("wide_resnet50_2", d50, 128, 1), timmResNet("wide_resnet101_2", d101, 128, 1),
		timmResNet("resnext50_32x4d", d50, 4, 32), timmResNet("resnext101_32x8d", d101, 8, 32), timmResNet("resnext101_64x4d", d101, 4, 64),
	}
}

// timmResNet describes one of timm's ResNets. It has bottleneck blocks, or basic blocks if baseWidth is 0.
func timmResNet(name string, depths []int, baseWidth, groups int) family {
	return timmFamily(name, "fc", func(b *builder) {
		args := b.timmArgs("layers", "channels", "base_width", "cardinality")
		depths, widths := args.sizes("layers", maxDepth, depths), args.sizes("channels", maxSize, []int{64, 128, 256, 512})
		if len(depths) != len(widths) {
			b.fail("model_args: layers has %d stages, but channels has %d", len(depths), len(widths))
			return
		}

		b.resNetStem("conv1", "bn1", 64, "relu")
		for stage, width := range widths {
			for i := range depths[stage] {
				p, convs := fmt.Sprintf("layer%d.%d.", stage+1, i), basicBlock(width, stage, i)
				if baseWidth > 0 {
					groups := args.sizeOr("cardinality", groups)
					convs = bottleneckBlock(width*args.sizeOr("base_width", baseWidth)/64*groups, 4*width, groups, stage, i)
				}
				b.resNetBlock(convs, "relu", func(j int) (string, string) {
					if j == shortcut {
						return p + "downsample.0", p + "downsample.1"
					}
					return fmt.Sprint(p, "conv", j+1), fmt.Sprint(p, "bn", j+1)
				})
			}
		}
	})
}
