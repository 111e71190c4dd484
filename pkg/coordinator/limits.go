package coordinator

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Limit returns each user's quota and current usage. If the request changes a quota, which only administrators may do,
// Limit applies that change first.
func (a *admin) Limit(ctx context.Context, r *pb.LimitRequest) (*pb.LimitResponse, error) {
	if _, err := a.jobs.leader(); err != nil {
		return nil, err
	}
	if changesLimit(r) {
		if who := auth.UserOf(ctx); who.Role < secure.Admin {
			return nil, status.Errorf(codes.PermissionDenied, "your certificate has the role %s, and only administrators may change limits: ask an administrator", who.Role)
		}
		op := &cluster.Restrict{User: r.User, Limit: cluster.Limit{Workers: toInt[int](r.Workers), Jobs: toInt[int](r.Jobs), Priority: toInt[int](r.Priority)}, Remove: r.Remove}
		if _, err := a.c.propose(op); err != nil {
			return nil, a.c.toStatus(err)
		}
		a.jobs.wake()
	}
	return &pb.LimitResponse{Users: a.c.users()}, nil
}

func changesLimit(r *pb.LimitRequest) bool {
	return r.Workers != nil || r.Jobs != nil || r.Priority != nil || r.Remove
}

// users returns each user's quota and current usage, according to this node's copy of the state.
func (c *Coordinator) users() []*pb.UserLimit {
	var all []*pb.UserLimit
	for _, u := range c.fsm.Users() {
		all = append(all, &pb.UserLimit{
			User: u.User, Workers: toInt[int32](u.Limit.Workers), Jobs: toInt[int32](u.Limit.Jobs), Priority: toInt[int32](u.Limit.Priority),
			WorkersNow: int32(u.Workers), JobsNow: int32(u.Jobs),
		})
	}
	return all
}

func toInt[To, From int | int32](n *From) *To {
	if n == nil {
		return nil
	}
	return new(To(*n))
}
