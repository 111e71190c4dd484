package coordinator

import (
	"context"
	"math"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// admits returns an error if the limits of its user keep a job out, before its data are read.
func (c *Coordinator) admits(ctx context.Context, r *pb.SubmitRequest) error {
	user := auth.UserOf(ctx).Name
	if r.ValidateOnly || c.fsm.Admits(user, r.RequestId, math.MaxInt) == nil || calls.MayAttach(c.fsm.Clone(), user, r.AttachKey) {
		return nil
	}
	head, _ := c.intake.Read(ctx, intake.Request{Job: r}) // receive reports an error
	return c.fsm.Admits(user, r.RequestId, head.MinWorkers)
}
