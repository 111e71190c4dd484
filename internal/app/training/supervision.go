package training

import (
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Supervisor sees each epoch while the job waits; its fields are arguments of client.Client.Supervise.
type Supervisor struct {
	File   string
	Decide func(context.Context, *pb.EpochResult) (stop bool, err error)
}

var errCallback = errors.New("the callback has failed")

// beside supervises a job while await runs. A failure ends the context of await with the cause errCallback. s may be nil.
func (s *Supervisor) beside(ctx context.Context, c *runner.Conn, queued *pb.SubmitResponse, await func(context.Context) (*pb.Job, error)) (*pb.Job, error) {
	if s == nil {
		return await(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	id, failure := queued.GetJobId(), make(chan error, 1)
	called := queued.GetAttached() // the earlier client may have seen the last epoch
	go func() {
		defer close(failure)
		err := c.Supervise(ctx, id, s.File, func(ctx context.Context, e *pb.EpochResult) (bool, error) {
			called = true
			return s.Decide(ctx, e)
		})
		if ctx.Err() == nil {
			failure <- err
			cancel(errCallback)
		}
	}()
	j, err := await(ctx)
	cancel(nil)
	if err := <-failure; err != nil {
		return j, fmt.Errorf("the callback of job %s: %w", id, err)
	}
	if errors.Is(err, client.ErrUnreachable) && c.Attaches() {
		return j, usererr.Hint(err, "once the cluster is back, the same call attaches to "+id+", with its callback")
	}
	if !called && c.Local == nil && j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED {
		return j, errors.New("the job has ended without waiting for its callback; upgrade all machines to lockstep 0.7 or newer")
	}
	return j, err
}
