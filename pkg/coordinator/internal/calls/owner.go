package calls

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// recognize makes a client the owner again if the cluster has forgotten its lease.
func (c *Clients) recognize(j *cluster.Job, lease uint64) error {
	if lease <= j.Call.Lease {
		return nil
	}
	return c.Status(c.propose(&cluster.RestoreLease{Job: j.ID, Lease: lease}))
}

// owns reports whether a client owns a job. If it was replaced, the error tells it so, unless it has no lease:
// release 0.8 answers an error by cancelling the job. Such a client must be kept idle.
func (c *Clients) owns(j *cluster.Job, lease uint64) (bool, error) {
	switch {
	case !j.Call.Replaced(lease):
		err := c.recognize(j, lease)
		return err == nil, err
	case lease == 0:
		return false, nil
	}
	return false, c.Status(fmt.Errorf("job %s: %w", j.ID, cluster.ErrReplaced))
}

// Attend holds the lease of a client that watches its job, until end is called.
func (c *Clients) Attend(id string, lease uint64) (end func(), err error) {
	j, err := c.job(id)
	if err == nil {
		err = c.recognize(j, lease)
	}
	if err != nil {
		return nil, c.Status(err)
	}

	c.watching(j, lease, 1, time.Now())
	return func() { c.watching(j, lease, -1, time.Now()) }, nil
}

// hold stands in for Watch, which ends with the job, while a client saves the result.
func (c *Clients) hold(ctx context.Context, j *cluster.Job, lease uint64) error {
	end, err := c.Attend(j.ID, lease)
	if err != nil {
		return err
	}
	defer end()
	return ctxtime.Sleep(ctx, Grace)
}

// Cancel ends a job, for a user's command or for its client.
func (c *Clients) Cancel(r *pb.CancelRequest) error {
	op := &cluster.Cancel{Job: r.JobId}
	if r.Cause != pb.CancelRequest_CAUSE_UNSPECIFIED || r.Lease != 0 {
		op.Lease = &r.Lease
	}
	if r.Cause != pb.CancelRequest_CAUSE_UNSPECIFIED && r.Cause != pb.CancelRequest_CAUSE_INTERRUPTED {
		op.Reason = fmt.Sprintf("stopped by its client: %.1000s", cmp.Or(r.Detail, "it cannot go on"))
	}
	return c.Status(c.propose(op))
}

// collection implements the service Calls.
type collection struct {
	pb.UnimplementedCallsServer
	gate Gate
}

// Collect ends a call.
func (s *collection) Collect(ctx context.Context, r *pb.CollectRequest) (*pb.CollectResponse, error) {
	c, j, err := s.gate.OfOwner(ctx, r.JobId)
	if err != nil {
		return nil, err
	}
	return &pb.CollectResponse{}, c.Status(c.propose(&cluster.Collect{Job: j.ID, Lease: r.Lease}))
}
