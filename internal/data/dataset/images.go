package dataset

import (
	"cmp"
	"context"
	"math/bits"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/images"
)

// HasImageParts reports whether the training data of format images consists of parts: a folder or a
// pattern of archives, or one or more Parquet files. It is false for a folder of image files and
// for a single archive.
func HasImageParts(ctx context.Context, spec Spec, root string) (bool, error) {
	train, _, _ := spec.splits()
	has, err := images.HasParts(ctx, spec.env(root), train)
	return has, core.Public(err)
}

// CountImages returns the number of images in the training files of format images, including any that would be held
// out. It does not decode them.
func CountImages(ctx context.Context, spec Spec, root string) (int64, error) {
	train, _, _ := spec.splits()
	o, _ := spec.Options.(*Images)
	n, err := images.Count(ctx, o, spec.env(root), train)
	return int64(n), core.Public(err)
}

// NeededByLabels examines the class labels of an image dataset to find out which settings they need. It does not decode
// any image.
//
// decoder is the value of data.decoder that normalizes all class names to one Unicode form, or 0 if they are normalized
// already. twoForms is true if some class occurs in two Unicode forms, and unlabeled is true if some images have no
// label. Errors are ignored here, because Build reports them later.
func NeededByLabels(ctx context.Context, spec Spec, root string) (decoder int, twoForms, unlabeled bool) {
	needs := examineLabels(ctx, spec, root)
	if needs.Denormalized {
		decoder = images.NewestDecoder
	}
	return decoder, needs.TwoForms, needs.Unlabeled
}

// ImageFolders returns the sorted names of the class folders in the training data of format images. It returns nil if
// the classes come from labels, or if the data cannot be read.
func ImageFolders(ctx context.Context, spec Spec, root string) []string {
	return examineLabels(ctx, spec, root).Folders
}

// examineLabels describes the class labels of an image dataset. The result is empty for other data, and after an error.
func examineLabels(ctx context.Context, spec Spec, root string) images.Needs {
	if _, ok := spec.Options.(*Images); !ok || spec.Local() != nil {
		return images.Needs{}
	}

	spec.Options = new(Images) // Use the default options, because none of the options changes a label.
	needs, err := remember(ctx, spec, root, "classes", func() (*images.Needs, error) {
		return images.Needed(images.WithListings(ctx), spec.env(root), spec.sets())
	})
	if err != nil {
		return images.Needs{}
	}
	return *needs
}

// FindMasks looks for segmentation masks among the images of a dataset. It returns the value of data.masks that leaves
// them out, and their number. It decodes only a few of the images whose names come in pairs. Errors are ignored here,
// because Build reports them later.
func FindMasks(ctx context.Context, spec Spec, root string) (patterns []string, count int) {
	if _, ok := spec.Options.(*Images); !ok || spec.Local() != nil {
		return nil, 0
	}

	spec.Options = new(Images) // The result does not depend on the options.
	masks, err := remember(ctx, spec, root, "masks", func() (*images.Masks, error) {
		return images.FindMasks(images.WithListings(ctx), spec.env(root), spec.sets())
	})
	if err != nil {
		return nil, 0
	}
	return masks.Patterns, masks.Count
}

// concludeBitDepth works out which bit depth and black level suit the 16-bit images of each split, and stores them in
// the summary. It adds a warning if the job's settings would lose contrast or clip values.
func concludeBitDepth(s *Summary, spec Spec) {
	// 16-bit images count as dim if they use at most maxDim bits. One image in 100 is ignored as an outlier, because it
	// may be overexposed.
	const maxDim, outliers = 14, 100
	h := spec.hooks()
	for name, p := range s.Parts() {
		if p == s.Train {
			name = "train" // The warning needs the name of the job field, which is data.train.
		}
		counts := &core.NotesOf(p).Bits
		all := counts.Above(0)
		if depth := counts.Depth(all / outliers); all > 0 && depth <= maxDim {
			p.BitDepth = depth
		}

		// Recommend a black level only if subtracting it saves at least two bits.
		low, high := core.NotesOf(p).Levels.Range(all / outliers)
		offsetDepth := max(bits.Len(uint(high-low)), 8)
		gains := func(depth int) bool { return offsetDepth <= cmp.Or(depth, 16)-(16-maxDim) }
		if low > 0 && gains(p.BitDepth) {
			p.BlackLevel, p.OffsetBitDepth = h.BlackLevel+low, offsetDepth
		}

		switch {
		case h.BlackLevel == 0 && p.BlackLevel > 0 && gains(h.BitDepth) && p == s.Train:
			addWarning(s, name, p.File, "the 16-bit images have values only from %d to %d, so they lose contrast when they are converted to 8 bits; use %s and %s", low, high,
				remedy.Set(h.PixelFields+"black_level", low), remedy.SetInEdition(h.PixelFields+"bit_depth", offsetDepth, 12))
		case h.BitDepth == 0 && p.BitDepth > 0 && p == s.Train:
			addWarning(s, name, p.File, "the 16-bit images use only %d bits, so they become dark or black when they are converted to 8 bits; use %s", p.BitDepth, remedy.SetInEdition(h.PixelFields+"bit_depth", p.BitDepth, 11))
		case h.BitDepth > 0 && h.BitDepth < counts.Depth(0):
			addWarning(s, name, p.File, "%d of %d 16-bit images exceed %d bits, and their higher values become white; to keep those, use %s",
				counts.Above(h.BitDepth), all, h.BitDepth, remedy.Set(h.PixelFields+"bit_depth", counts.Depth(0)))
		}
	}
}
