package resolve

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Summary reads and describes the data of a job. It reads them in the same way as [Job] does, but does not build the
// network.
func Summary(ctx context.Context, spec *job.Spec, root string) (*dataset.Summary, error) {
	spec, err := withReadingSettings(ctx, spec, root)
	if err != nil {
		return nil, err
	}
	_, seen, err := dataset.Inspect(ctx, Data(spec, root), root)
	if err != nil {
		return nil, err
	}
	seen.Warnings = withPinnedLength(spec, seen.Warnings)

	measured, err := withBitDepth(spec, seen)
	if err != nil || measured == spec {
		return seen, err
	}
	return Summary(ctx, measured, root)
}

// withBitDepth sets bit_depth and black_level for a job whose 16-bit images use only part of the 16-bit range. The
// caller must then read the data again. It returns spec itself if the job has no such images, or if these fields may
// not be changed.
//
// A job that continues a trained model keeps that model's bit depth and black level.
func withBitDepth(spec *job.Spec, seen *dataset.Summary) (*job.Spec, error) {
	within := "data.image."
	if dataset.Has(spec.Data.Format, "bit_depth") {
		within = "data."
	}

	d := &draft.Draft{Spec: spec}
	switch train := seen.Train; {
	case d.Has(within+"bit_depth") || d.Has(within+"black_level") || !d.LeavesReadingOpen() || defaults.Of(spec).Resolved:
		return spec, nil
	case train.BlackLevel > 0:
		d.Set(within+"black_level", train.BlackLevel)
		d.Set(within+"bit_depth", train.OffsetBitDepth)
	case train.BitDepth > 0:
		d.Set(within+"bit_depth", train.BitDepth)
	default:
		return spec, nil
	}

	next, err := d.Apply()
	if err != nil {
		return nil, err
	}
	return stage{origin: defaults.Default, reason: "the 16-bit training images use no more bits"}.record(spec, next), nil
}

// labels sets the fields that an image classification job needs to read its class labels correctly: data.decoder, which
// normalizes the Unicode form of class names, and data.skip_unlabeled.
//
// A job that was started without a job file (the one-line command) gets each field if its data need it. An existing job
// file must keep its records and its split, so it gets only data.decoder, and only if a class name occurs in two
// Unicode forms.
func (r *resolver) labels(ctx context.Context) (*job.Spec, error) {
	d := r.draft()
	if !d.LeavesReadingOpen() {
		return r.spec, nil
	}

	decoder, twoForms, unlabeled := dataset.NeededByLabels(ctx, d.Data, r.root)
	if twoForms || decoder != 0 && d.IsOneLine() {
		d.Set("data.decoder", decoder)
	}
	if unlabeled && d.IsOneLine() {
		d.Set("data.skip_unlabeled", true)
	}
	return d.Apply()
}
