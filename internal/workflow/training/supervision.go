package training

import (
	"context"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Supervisor is a callback that runs after each epoch, while the job is paused, and may stop the job. File receives the
// job's weights before each call of Decide. Both fields are passed to client.Client.Supervise.
type Supervisor struct {
	File   string
	Decide func(context.Context, *pb.EpochResult) (stop bool, err error)

	seen *pb.EpochResult // seen is the most recent result that was passed to Decide.
}

// errCallback means that this client failed to run a job's callback or data loader. It wraps ErrDetached, so a running
// cluster keeps the job, and a repeated command can attach to it.
var errCallback = fmt.Errorf("the callback has failed: %w", runner.ErrDetached)

// beside runs the supervisor's callbacks while the given function watches the job. If a callback fails, that function's
// context is cancelled with the cause errCallback. A nil Supervisor only watches the job.
func (s *Supervisor) beside(ctx context.Context, c *runner.Conn, queued *pb.SubmitResponse, await awaitFunc) (*pb.Job, error) {
	if s == nil || queued.GetFinished() {
		return await(ctx)
	}

	id := queued.GetJobId()
	return await.with(ctx, "the callback of job "+id, func(ctx context.Context) error {
		return c.Supervise(ctx, id, s.File, func(ctx context.Context, e *pb.EpochResult) (bool, error) {
			s.seen = e
			return s.Decide(ctx, e)
		})
	})
}

// sawEnd reports whether the supervisor was called for the job's last step, so that File holds the job's final state.
// It is false for a nil Supervisor.
func (s *Supervisor) sawEnd(j *pb.Job) bool {
	history := j.GetHistory()
	return s != nil && s.seen != nil && len(history) > 0 && s.seen.GlobalStep == history[len(history)-1].GlobalStep
}
