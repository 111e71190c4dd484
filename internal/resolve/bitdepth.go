package resolve

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Summary describes the data of a job as resolving reads them, without fitting its network.
func Summary(ctx context.Context, spec *job.Spec, root string) (*dataset.Summary, error) {
	spec, err := withChatSettings(ctx, spec, root)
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

// withBitDepth returns a job with the depth of its dim 16-bit images, whose data must then be read again. It returns
// spec itself if there are none, or if the job does not leave their depth open.
func withBitDepth(spec *job.Spec, seen *dataset.Summary) (*job.Spec, error) {
	field := "data.image.bit_depth"
	if dataset.Has(spec.Data.Format, "bit_depth") {
		field = "data.bit_depth"
	}
	mark := markOf(spec)
	decided := spec.Has(field) || spec.Start.Weights != "" || spec.Has("edition") && spec.Edition == edition.First
	if seen.Train.BitDepth == 0 || decided || mark.EndsDefaults() || !mark.Version.Table().MeasuresBitDepth {
		return spec, nil
	}

	d := &draft.Draft{Spec: spec}
	d.Set(field, seen.Train.BitDepth)
	next, err := d.Apply()
	if err != nil {
		return nil, err
	}
	return stage{origin: defaults.Default, reason: "the 16-bit training images use no more bits"}.record(spec, next), nil
}
