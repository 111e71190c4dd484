package worker

import (
	"context"
	"errors"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// fetchGrace extends the watchdog's timeout while the worker fetches data or a checkpoint. A fetch may show no
	// progress for a long time, because it tries unresponsive machines one after the other.
	fetchGrace = 5 * disk.FetchTimeout
	// readyTimeout is how long a fetch of data or of a checkpoint may make no progress before it is cancelled.
	readyTimeout = time.Hour
)

// preparation is a background goroutine that fetches and opens a job's files. The leader may form a new ring meanwhile,
// because other workers have failed or have given up waiting. The preparation keeps running in that case, so that its
// work need not be repeated.
type preparation struct {
	cancel  context.CancelFunc
	done    chan struct{} // closed once the fields below are set
	task    *task
	err     error
	stalled bool
}

// ready returns job j once its files have been fetched and opened. It starts that preparation unless one is already
// running, and waits for it to finish.
func (a *agent) ready(ctx context.Context, j *assigned, want *pb.Assignment) (*task, error) {
	if j.preparing == nil {
		j.deleted = a.watch()
		j.preparing = a.begin(ctx, want)
	}
	defer a.reporter.work.allow(fetchGrace)()
	p := j.preparing
	select {
	case <-p.done:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	p.cancel()
	j.preparing = nil
	if p.err != nil && p.stalled {
		return nil, local("data: reading made no progress for %s; check the disk or network that the data is on", readyTimeout)
	}
	return p.task, p.err
}

// begin starts preparing a job in the background. Cancelling ctx does not stop the preparation; call its cancel
// function instead.
func (a *agent) begin(ctx context.Context, want *pb.Assignment) *preparation {
	ctx, cancel := progress.WithStallTimeout(context.WithoutCancel(ctx), readyTimeout)
	p := &preparation{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		defer panics.Catch(&p.err)
		p.task, p.err = a.prepare(ctx, want)
		p.stalled = errors.Is(context.Cause(ctx), progress.ErrStalled)
	}()
	return p
}

// abandon cancels any background work that is fetching and opening the job's files, and waits until it has ended.
func (j *assigned) abandon() {
	p := j.preparing
	if p == nil {
		return
	}
	p.cancel()
	<-p.done
	j.preparing, j.task = nil, p.task
}
