package training

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Supervisor is a callback that runs after each epoch, while the job is paused, and may stop the job. File receives the
// job's weights before each call of Decide. Both fields are passed to client.Client.Supervise.
type Supervisor struct {
	File   string
	Decide func(context.Context, *pb.EpochResult) (stop bool, err error)

	seen *pb.EpochResult // seen is the most recent result that was passed to Decide.
	// sawStep is true if Decide was ever called in the middle of an epoch. The field "skipped" holds the largest number
	// of steps between two calls of Decide.
	sawStep bool
	skipped int64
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
	j, err := await.with(ctx, "the callback of job "+id, func(ctx context.Context) error {
		return c.Supervise(ctx, id, s.File, func(ctx context.Context, e *pb.EpochResult) (bool, error) {
			s.sawStep, s.skipped = s.sawStep || e.Partial, max(s.skipped, e.GlobalStep-s.seen.GetGlobalStep())
			s.seen = e
			return s.Decide(ctx, e)
		})
	})

	// If the job was shared with another client, that client may have received the callbacks.
	called := s.seen != nil || queued.GetAttached() || j.GetReplaced()
	if !called && c.Local == nil && j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED {
		return j, errors.New("the job has ended without waiting for its callback; upgrade all machines to lockstep 0.7 or newer")
	}
	return j, err
}

// missed reports whether the job ignored the requested callbacks within epochs, as older releases do. The result is
// meaningful only if the job was supervised from its start. It is false for a nil Supervisor.
func (s *Supervisor) missed(steps *pb.StepCallbacks) bool {
	return s != nil && !s.sawStep && slices.ContainsFunc(steps.GetEvery(), func(every int64) bool { return every < s.skipped })
}

// sawEnd reports whether the supervisor was called for the job's last step, so that File holds the job's final state.
// It is false for a nil Supervisor.
func (s *Supervisor) sawEnd(j *pb.Job) bool {
	history := j.GetHistory()
	return s != nil && s.seen != nil && len(history) > 0 && s.seen.GlobalStep == history[len(history)-1].GlobalStep
}
