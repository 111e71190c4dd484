package training

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/app/runner"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Supervisor sees each epoch while the job waits; its fields are arguments of client.Client.Supervise.
type Supervisor struct {
	File   string
	Decide func(context.Context, *pb.EpochResult) (stop bool, err error)

	seen *pb.EpochResult // the last epoch that Decide has got
	// sawStep means that one of them was partial, and skipped is the largest number of steps between two.
	sawStep bool
	skipped int64
}

// errCallback means that this program could not serve the callback or the loader of a job, which a repeated call may.
var errCallback = fmt.Errorf("the callback has failed: %w", runner.ErrDetached)

// beside supervises a job while await runs. A failure ends the context of await with the cause errCallback. s may be nil.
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

	called := s.seen != nil || queued.GetAttached() || j.GetReplaced() // another client may have seen the epochs
	if !called && c.Local == nil && j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED {
		return j, errors.New("the job has ended without waiting for its callback; upgrade all machines to lockstep 0.7 or newer")
	}
	return j, err
}

// missed reports whether a job that s has supervised from its start has ignored the callbacks within epochs. s may be nil.
func (s *Supervisor) missed(steps *pb.StepCallbacks) bool {
	return s != nil && !s.sawStep && slices.ContainsFunc(steps.GetEvery(), func(every int64) bool { return every < s.skipped })
}

// sawEnd reports whether File has the last state of a job. s may be nil.
func (s *Supervisor) sawEnd(j *pb.Job) bool {
	history := j.GetHistory()
	return s != nil && s.seen != nil && len(history) > 0 && s.seen.GlobalStep == history[len(history)-1].GlobalStep
}
