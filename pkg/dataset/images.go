package dataset

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/images"
)

// HasImageParts reports whether the training files of format images are parts, unlike a folder of loose images or a single archive.
func HasImageParts(ctx context.Context, spec Spec, root string) (bool, error) {
	train, _, _ := spec.splits()
	has, err := images.HasParts(ctx, spec.env(root), train)
	return has, core.Public(err)
}

// CountImages counts the images in the training files of format images, with those that a fraction would hold out. It decodes none.
func CountImages(ctx context.Context, spec Spec, root string) (int64, error) {
	train, _, _ := spec.splits()
	n, err := images.Count(ctx, spec.env(root), train)
	return int64(n), core.Public(err)
}

// concludeBitDepth finds the depth of the 16-bit images of each split, and warns if the job reads them with another.
func concludeBitDepth(s *Summary, spec Spec) {
	const maxDim, outliers = 14, 100 // one image in a hundred may be overexposed
	h := spec.hooks()
	for name, p := range s.Parts() {
		if p == s.Train {
			name = "train" // as the job names it
		}
		counts := &core.NotesOf(p).Bits
		all := counts.Above(0)
		if depth := counts.Depth(all / outliers); all > 0 && depth <= maxDim {
			p.BitDepth = depth
		}

		switch {
		case h.BitDepth == 0 && p.BitDepth > 0 && p == s.Train:
			addWarning(s, name, p.File, "the 16-bit images use only %d bits, and become dark or black; use %s", p.BitDepth, remedy.SetInEdition(h.BitDepthField, p.BitDepth, 11))
		case h.BitDepth > 0 && h.BitDepth < counts.Depth(0):
			addWarning(s, name, p.File, "%d of %d 16-bit images exceed %d bits, and their higher values become white; to keep those, use %s",
				counts.Above(h.BitDepth), all, h.BitDepth, remedy.Set(h.BitDepthField, counts.Depth(0)))
		}
	}
}
