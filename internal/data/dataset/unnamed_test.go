package dataset

import (
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func TestAugmentationIgnoresTheNameOfAnImage(t *testing.T) {
	named := imageSet(t, 20, 3, 8, 6)
	named.m.Input.Features = []shard.Feature{{Name: "photo", Columns: []string{"file"}, Shape: named.m.Input.Shape}}
	named.m.Fit.Columns = []shard.Column{{Name: "file", Channels: named.m.Fit.Columns}}
	named.m.Input.Shape, named.m.Planes[0].Name = nil, "photo"
	var pixels [2][]float32
	for i, set := range []*Set{imageSet(t, 20, 3, 8, 6), named} {
		dealer, err := shard.NewSampler(set.m, 1, 1, 8)
		if err != nil {
			t.Fatal(err)
		}
		b, err := augmented(t, set, every()...).BatchReader(dealer).Read([]int{0}, 0, 0)
		if err != nil {
			t.Fatal(err)
		}
		pixels[i] = b.Inputs[0].F32
	}
	if len(pixels[0]) != 8*3*8*6 || !slices.Equal(pixels[0], pixels[1]) {
		t.Error("the images differ")
	}
}
