package jobfile

import (
	"context"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Pin downloads the job's pretrained models, and returns the job with each model pinned to an exact revision.
func Pin(ctx context.Context, spec *job.Spec, root string, warn io.Writer) (*job.Spec, error) {
	return (&File{Log: warn}).pin(ctx, spec, root)
}

// downloads returns callbacks that display the progress of model downloads, until end is called. Notices that an
// earlier download has already printed are not repeated.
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

// UsesHub reports whether a job loads a model from the Hugging Face Hub.
func UsesHub(spec *job.Spec) bool {
	return !spec.Start.Standalone && slices.ContainsFunc(spec.Pretrained, func(p job.Pretrained) bool { return hub.IsRef(p.Model) || hub.IsRef(p.Base) })
}
