package training

import (
	"context"
	"errors"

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
func (s *Supervisor) beside(ctx context.Context, c *runner.Conn, queued *pb.SubmitResponse, await awaitFunc) (*pb.Job, error) {
	if s == nil {
		return await(ctx)
	}

	id := queued.GetJobId()
	called := queued.GetAttached() // the earlier client may have seen the last epoch
	j, err := await.with(ctx, "the callback of job "+id, func(ctx context.Context) error {
		return c.Supervise(ctx, id, s.File, func(ctx context.Context, e *pb.EpochResult) (bool, error) {
			called = true
			return s.Decide(ctx, e)
		})
	})
	if errors.Is(err, client.ErrUnreachable) && c.Attaches() {
		return j, usererr.Hint(err, "once the cluster is back, the same call attaches to "+id+", with its callback")
	}
	if !called && c.Local == nil && j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED {
		return j, errors.New("the job has ended without waiting for its callback; upgrade all machines to lockstep 0.7 or newer")
	}
	return j, err
}
