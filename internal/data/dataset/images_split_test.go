package dataset

import (
	"fmt"
	"image/color"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// The images are hashed in the background, and a walk closes the folder of an upload when it ends. With a thread for
// each image, most images are still unread at that moment.
func TestUploadedImagesGetTheSameSplit(t *testing.T) {
	const count = 60
	files := map[string][]byte{}
	for i := range count {
		files[fmt.Sprintf("all/%d/%02d.png", i%2, i)] = pngOf(t, 2, 2, plain(color.NRGBA{uint8(i), 0, 0, 255}))
	}
	root := folder(t, files)
	spec := decodeSpec(t, map[string]any{"format": "images", "train": "all", "size": 2, "test": map[string]any{"fraction": 0.5}})
	spec.Splitter = ContentSplitter
	want, err := BuildAll(t.Context(), spec, root)
	if err != nil {
		t.Fatal(err)
	}

	spec.Scope, spec.Decoding.Threads = pathscope.Below(root), count
	for range 20 {
		got, err := BuildAll(t.Context(), spec, "/")
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(got.Test.Shards, want.Test.Shards) {
			t.Fatal("the upload has other test images than the folder")
		}
	}
}
