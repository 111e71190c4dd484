package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/app/pipe"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// If the context of a call ends before its job, the cause decides what a running cluster does with that job. Any
// cause but these means that the user has cancelled it.
var (
	// ErrDetached leaves the job alone. It is for a closed terminal, SIGTERM, or the death of a parent process.
	ErrDetached = client.ErrDetached
	// ErrScriptFailed stops the job, with this reason.
	ErrScriptFailed = errors.New("the script has raised an exception")
)

// Await follows a job until it ends. If ctx ends first, it cancels the job, unless the cause is ErrDetached.
func (c *Conn) Await(ctx context.Context, id string, observers ...Observer) (*pb.Job, error) {
	j, err := Follow(ctx, c.Client, id, append([]Observer{c.ReportReplaced()}, observers...)...)
	if j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED {
		c.HoldResult(id)
	}
	if ctx.Err() == nil || j.GetReplaced() {
		return j, err
	}

	var stopped *pb.Job
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, ErrScriptFailed):
		stopped = c.stop(ctx, id, cause)
	case !errors.Is(cause, ErrDetached) || c.Local != nil:
		stopped = c.stop(ctx, id, nil)
	case c.on.Launch != nil: // `lockstep run` says how to continue
	case c.Attaches():
		pipe.Notify(c.on.Log, "%s stays on the cluster; %s attaches to it, and `lockstep cancel %[1]s` ends it", id, c.on.SameCall())
	default:
		pipe.Notify(c.on.Log, "%s stays on the cluster; `lockstep download %[1]s` fetches its model, and `lockstep cancel %[1]s` ends it", id)
	}
	return cmp.Or(stopped, j), err
}

// stop calls Abandon after ctx has ended, and tells the user the outcome. It returns the job, or nil if that goes on.
func (c *Conn) stop(ctx context.Context, id string, failure error) *pb.Job {
	if c.Local != nil {
		if alive, _ := c.Local.Alive(); alive <= c.on.Local.Coordinators/2 { // there is no quorum to cancel it
			return nil
		}
	}

	late, done := context.WithTimeout(context.WithoutCancel(ctx), connect.AnswerTimeout)
	defer done()
	j, err := c.Abandon(late, id, failure)
	switch {
	case c.Local != nil, c.on.Launch != nil:
	case err == nil && c.Attaches():
		pipe.Notify(c.on.Log, "%s is cancelled; %s continues the job on the cluster", id, c.on.SameCall())
	case errors.Is(err, client.ErrReplaced):
		pipe.Notify(c.on.Log, "another client has taken over %s, so it is not cancelled", id)
	case errors.Is(err, client.ErrUnreachable), err != nil && late.Err() != nil:
		pipe.Notify(c.on.Log, "could not cancel %s, because the cluster does not answer; `lockstep cancel %[1]s` ends it later", id)
	}
	return j
}

// Observer receives the current state of a job, and its steps since the last call.
type Observer func(j *pb.Job, points []*pb.StepPoint)

// Follow calls the observers that are not nil with each update of a job until it has ended, and returns its last state.
func Follow(ctx context.Context, c *client.Client, id string, observers ...Observer) (*pb.Job, error) {
	var last *pb.Job
	err := c.Watch(ctx, id, func(r *pb.WatchResponse) error {
		last = cmp.Or(r.GetJob(), last)
		for _, observe := range observers {
			if observe != nil {
				observe(last, r.GetPoints())
			}
		}
		return nil
	})
	if err == nil && last == nil {
		err = fmt.Errorf("job %s: the coordinator sent nothing about it", id)
	}
	return last, err
}
