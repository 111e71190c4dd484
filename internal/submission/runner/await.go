package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A caller can pass these errors as the cause when it cancels the context of [Conn.Await]. They decide what happens to
// an unfinished job on a running cluster. Any other cause means that the user has cancelled the job.
var (
	// ErrDetached leaves the job running. It is used when the terminal is closed, on SIGTERM, and when the parent
	// process dies.
	ErrDetached = client.ErrDetached
	// ErrScriptFailed stops the job, and records this error as the reason.
	ErrScriptFailed = errors.New("the script has raised an exception")
)

// Await watches a job until it ends, and returns its last state. If ctx is cancelled first, Await cancels the job. The
// exception is a job on a running cluster, which keeps running if the context's cause is [ErrDetached].
func (c *Conn) Await(ctx context.Context, id string, observers ...Observer) (*pb.Job, error) {
	j, err := c.Observe(ctx, id, append([]Observer{c.ReportReplaced()}, observers...)...)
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
	case c.on.Launch != nil: // Print nothing, because `lockstep run` itself explains how to continue.
	case c.Attaches():
		pipe.Notify(c.on.Log, "%s stays on the cluster; repeating %s attaches to it, and `lockstep cancel %[1]s` ends it", id, c.on.SameCall())
	default:
		pipe.Notify(c.on.Log, "%s stays on the cluster; `lockstep download %[1]s` fetches its model, and `lockstep cancel %[1]s` ends it", id)
	}
	return cmp.Or(stopped, j), err
}

// Observe is like [Follow]. On a temporary cluster, it also explains a job's waits in terms of this machine.
func (c *Conn) Observe(ctx context.Context, id string, observers ...Observer) (*pb.Job, error) {
	if c.Local != nil {
		observers = []Observer{explainLocalWaits(ctx, c.Nodes, observers)}
	}
	return Follow(ctx, c.Client, id, observers...)
}

// stop cancels a job after ctx has been cancelled, and tells the user the outcome. It returns the stopped job, or nil
// if the job could not be stopped.
func (c *Conn) stop(ctx context.Context, id string, failure error) *pb.Job {
	if c.Local != nil {
		if alive, _ := c.Local.Alive(); alive <= c.on.Local.Coordinators/2 {
			// Without a quorum of coordinators, the job cannot be cancelled.
			return nil
		}
	}

	// The caller's context is already cancelled, so the request needs its own deadline.
	late, done := context.WithTimeout(context.WithoutCancel(ctx), connect.AnswerTimeout)
	defer done()
	j, err := c.Abandon(late, id, failure)
	switch {
	case c.Local != nil, c.on.Launch != nil:
	case err == nil && c.Attaches():
		pipe.Notify(c.on.Log, "%s is cancelled; repeating %s continues the job on the cluster", id, c.on.SameCall())
	case errors.Is(err, client.ErrReplaced):
		pipe.Notify(c.on.Log, "another client has taken over %s, so it is not cancelled", id)
	case errors.Is(err, client.ErrUnreachable), err != nil && late.Err() != nil:
		pipe.Notify(c.on.Log, "could not cancel %s, because the cluster does not answer; `lockstep cancel %[1]s` ends it later", id)
	}
	return j
}

// Observer is a callback that receives a job's current state, and the metrics of the steps that finished since the
// previous call.
type Observer func(j *pb.Job, points []*pb.StepPoint)

// Follow watches a job until it ends, and returns its last state. It passes each update to the observers, skipping any
// that are nil.
func Follow(ctx context.Context, c *client.Client, id string, observers ...Observer) (*pb.Job, error) {
	var last *pb.Job
	err := c.Watch(ctx, id, func(r *pb.WatchResponse) error {
		last = cmp.Or(r.GetJob(), last)
		notifyAll(observers, last, r.GetPoints())
		return nil
	})
	if err == nil && last == nil {
		err = fmt.Errorf("job %s: the coordinator ended the connection without sending the job's status", id)
	}
	return last, err
}

// notifyAll passes an update to each observer that is not nil.
func notifyAll(observers []Observer, j *pb.Job, points []*pb.StepPoint) {
	for _, observe := range observers {
		if observe != nil {
			observe(j, points)
		}
	}
}
