package resolve

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// wholeImages turns on stretch, so that the model sees all of an oblong image instead of its central square. Padding
// would do that too, but it is less accurate (see bench/results/default-models.md).
//
// A job that asks for a crop keeps it, and a job that continues a model resizes its images as that model did.
func (r *resolver) wholeImages(context.Context) (*job.Spec, error) {
	d := r.draft()
	if d.Start.Weights != "" {
		return r.spec, nil
	}

	field := "data.stretch"
	images, _ := d.Data.Options.(*dataset.Images)
	if table, ok := d.Data.Options.(*dataset.CSV); ok && slices.Contains(slices.Collect(maps.Values(table.Columns)), profile.Image) {
		field, images = "data.image.stretch", cmp.Or(table.Image, new(dataset.Images))
	}
	if images != nil && cmp.Or(images.CropPct, 1) == 1 {
		d.Set(field, true)
	}
	return d.Apply()
}

// masks sets data.masks if the images of a job include the segmentation masks of its photos.
func (r *resolver) masks(ctx context.Context) (*job.Spec, error) {
	d := r.draft()
	if d.Has("data.masks") {
		return r.spec, nil
	}

	if patterns, count := dataset.FindMasks(ctx, d.Data, r.root); len(patterns) > 0 {
		d.Set("data.masks", patterns)
		d.Note(fmt.Sprintf("the files %s are masks of the photos with the same names, so they are left out (%d in all); to train on them too, use %s",
			strings.Join(patterns, " and "), count, remedy.Set("data.masks", []string{})))
	}
	return d.Apply()
}
