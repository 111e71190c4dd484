package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// downloads shows the downloads from the hub on out. Call end after the last.
func downloads(out io.Writer) (d prepare.Downloads, end func()) {
	t := newTransfer(out, "")
	d.Notice = func(text string) { fmt.Fprintln(out, "lockstep:", text) }
	d.Progress = func(file string, done, total int64) {
		if what := "downloading " + file; what != t.what {
			t.end()
			t = newTransfer(out, what)
			t.passing = total >= 0 && total < 1<<20
		}
		t.update(done, max(done, total))
	}
	return d, func() { t.end() }
}

// pin downloads the pretrained models of a job, and pins them.
func pin(ctx context.Context, spec *job.Spec, root string, warn io.Writer) (*job.Spec, error) {
	d, end := downloads(warn)
	defer end()
	spec, err := prepare.Pin(ctx, spec, root, d)
	if err != nil && ctx.Err() == nil {
		err = usageError{err}
	}
	return spec, err
}
