package worker

import (
	"context"
	"errors"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// readyTimeout is how long a worker may take to read the data of a job.
const readyTimeout = time.Hour

// preparation makes a job ready on its own goroutine. If other workers give up waiting or are
// lost meanwhile, a new generation starts. The preparation continues then, so that the new
// generation need not start it again.
type preparation struct {
	cancel context.CancelFunc
	done   chan struct{} // closed when what follows is set
	task   *task
	err    error
}

// ready waits until the preparation of j has ended, and returns its task. Meanwhile the
// reporter tells the coordinator that this worker is busy with it.
func (a *agent) ready(ctx context.Context, j *assigned, want *pb.Assignment) (*task, error) {
	if j.preparing == nil {
		j.preparing = a.begin(ctx, want)
	}
	a.reporter.prepare(j.id, want.Generation)
	defer a.reporter.prepare("", want.Generation)
	p := j.preparing
	select {
	case <-p.done:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	p.cancel()
	j.preparing = nil
	if errors.Is(p.err, context.DeadlineExceeded) {
		return nil, local("data: reading took more than %s; check the disk or network that the data is on", readyTimeout)
	}
	return p.task, p.err
}

// begin starts a preparation. It continues even if ctx ends; only its own cancel stops it.
func (a *agent) begin(ctx context.Context, want *pb.Assignment) *preparation {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readyTimeout)
	p := &preparation{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		defer panics.Catch(&p.err)
		p.task, p.err = a.prepare(ctx, want)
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
