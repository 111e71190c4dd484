package dataset

import (
	"context"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/images"
)

// ImagesInParts counts the images in the training files of format images, without decoding them. It returns 0 for a
// folder of loose images, and for a single archive.
func ImagesInParts(ctx context.Context, spec Spec, root string) (int, error) {
	train, _, _ := spec.splits()
	n, err := images.CountInParts(ctx, spec.env(root), train)
	return n, core.Public(err)
}

// CountImages counts the images in the training files of format images, with those that a fraction would hold out. It decodes none.
func CountImages(ctx context.Context, spec Spec, root string) (int64, error) {
	train, _, _ := spec.splits()
	n, err := images.Count(ctx, spec.env(root), train)
	return int64(n), core.Public(err)
}
