package calls

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// restoreLease makes a client the job's owner again if its lease (fencing token) is higher than the recorded one. That
// happens when the cluster has lost recent state, for example through a restore from a backup.
func (c *Clients) restoreLease(j *cluster.Job, lease uint64) error {
	if lease <= j.Call.Lease {
		return nil
	}
	return c.Status(c.propose(&cluster.RestoreLease{Job: j.ID, Lease: lease}))
}

// checkLease returns an error if the client with the given lease (fencing token) no longer owns the job, because
// another client has taken it over.
func (c *Clients) checkLease(j *cluster.Job, lease uint64) error {
	if j.Call.Replaced(lease) {
		return c.Status(fmt.Errorf("job %s: %w", j.ID, cluster.ErrReplaced))
	}
	return c.restoreLease(j, lease)
}

// Attend marks a client as connected to its job, until the returned function is called. Another client cannot take the
// job over while the owning client is connected, unless that client is expected to poll and has not done so for TTL.
func (c *Clients) Attend(id string, lease uint64) (end func(), err error) {
	j, err := c.job(id)
	if err == nil {
		err = c.restoreLease(j, lease)
	}
	if err != nil {
		return nil, c.Status(err)
	}

	c.watching(j, lease, 1, time.Now())
	return func() { c.watching(j, lease, -1, time.Now()) }, nil
}

// hold marks a client as connected, and blocks for the grace period (Grace). It keeps other clients from taking over a
// finished job while this client saves the result. The client's Watch stream cannot do that, because it ends with the
// job.
func (c *Clients) hold(ctx context.Context, j *cluster.Job, lease uint64) error {
	end, err := c.Attend(j.ID, lease)
	if err != nil {
		return err
	}
	defer end()
	return ctxtime.Sleep(ctx, Grace)
}

// Cancel cancels a job. The request comes either from a user's command, or from the client program that is running the
// job. The job gets the given reason, unless the client program has failed.
func (c *Clients) Cancel(r *pb.CancelRequest, reason string) error {
	op := &cluster.Cancel{Job: r.JobId, Reason: reason}
	if r.Cause != pb.CancelRequest_CAUSE_UNSPECIFIED || r.Lease != 0 {
		op.Lease = &r.Lease
	}
	if r.Cause != pb.CancelRequest_CAUSE_UNSPECIFIED && r.Cause != pb.CancelRequest_CAUSE_INTERRUPTED {
		op.Reason = fmt.Sprintf("stopped by its client: %.1000s", cmp.Or(r.Detail, "it cannot go on"))
	}
	return c.Status(c.propose(op))
}

// collection implements the gRPC service Calls, through which a client confirms that it has saved its job's result.
type collection struct {
	pb.UnimplementedCallsServer
	gate Gate
}

// Collect records that the client has saved the result of its job, so that the job no longer waits for a client.
func (s *collection) Collect(ctx context.Context, r *pb.CollectRequest) (*pb.CollectResponse, error) {
	c, j, err := s.gate.OfOwner(ctx, r.JobId)
	if err != nil {
		return nil, err
	}
	return &pb.CollectResponse{}, c.Status(c.propose(&cluster.Collect{Job: j.ID, Lease: r.Lease, KeepOptimizer: c.KeepsOptimizers}))
}
