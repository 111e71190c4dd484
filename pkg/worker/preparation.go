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
	// quietFetch is how much longer than other work the fetching of data or a checkpoint may stand still: sources
	// that do not answer are tried one after the other.
	quietFetch = 5 * disk.FetchTimeout
	// readyTimeout is how long it may stand still before it is given up.
	readyTimeout = time.Hour
)

// preparation makes a job ready on its own goroutine. If other workers give up waiting or are
// lost meanwhile, a new generation starts. The preparation continues then, so that the new
// generation need not start it again.
type preparation struct {
	cancel  context.CancelFunc
	done    chan struct{} // closed when what follows is set
	task    *task
	err     error
	stalled bool
}

// ready waits until the preparation of j has ended, and returns its task.
func (a *agent) ready(ctx context.Context, j *assigned, want *pb.Assignment) (*task, error) {
	if j.preparing == nil {
		j.deleted = a.watch()
		j.preparing = a.begin(ctx, want)
	}
	defer a.reporter.work.allow(quietFetch)()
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

// begin starts a preparation. It continues even if ctx ends; only its own cancel stops it.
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

// abandon cancels the preparation, if there is one, and waits until it has ended.
func (j *assigned) abandon() {
	p := j.preparing
	if p == nil {
		return
	}
	p.cancel()
	<-p.done
	j.preparing, j.task = nil, p.task
}
