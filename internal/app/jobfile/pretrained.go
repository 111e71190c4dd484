package jobfile

import (
	"context"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// Pin downloads the pretrained models of a job, and pins them.
func Pin(ctx context.Context, spec *job.Spec, root string, warn io.Writer) (*job.Spec, error) {
	return (&File{Log: warn}).pin(ctx, spec, root)
}

// downloads shows the progress of downloads until end is called. It leaves out the notices of earlier downloads.
func (f *File) downloads() (d prepare.Downloads, end func()) {
	d, end = display.Downloads(f.Warnings())
	if f.notice == nil {
		f.notice = d.Notice
	}
	d.Notice = f.notice
	return d, end
}

func (f *File) pin(ctx context.Context, spec *job.Spec, root string) (*job.Spec, error) {
	d, end := f.downloads()
	defer end()
	spec, err := prepare.Pin(ctx, spec, root, d)
	if err != nil && ctx.Err() == nil {
		err = usererr.Usage(err)
	}
	return spec, err
}

// Resolve returns a job with all settings that "model: auto", its pretrained models, Muon or the field scale leave open.
func Resolve(ctx context.Context, spec *job.Spec, root string, warn io.Writer) (*job.Spec, error) {
	spec, _, err := prepare.Complete(ctx, spec, root)
	if err != nil {
		return nil, usererr.Usage(err)
	}
	if spec, err = Pin(ctx, spec, root, warn); err != nil || !resolve.NeedsData(spec) {
		return spec, err
	}
	j, err := prepare.Resolve(ctx, spec, root)
	if err != nil {
		return nil, usererr.Usage(err)
	}
	return j.Spec, nil
}

// UsesHub reports whether a job has a model from the hub.
func UsesHub(spec *job.Spec) bool {
	return !spec.Start.Standalone && slices.ContainsFunc(spec.Pretrained, func(p job.Pretrained) bool { return hub.IsRef(p.Model) || hub.IsRef(p.Base) })
}
