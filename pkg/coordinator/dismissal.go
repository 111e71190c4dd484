package coordinator

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// dismissalTimeout is how long to wait for a removed coordinator to learn of its removal. It is this long because Raft
// may back off for 10 s between two replication attempts.
const dismissalTimeout = 15 * time.Second

// dismissUnary is a gRPC interceptor for requests that remove a coordinator from the group. It delays the response
// until the removed coordinator has learned of its removal.
//
// The node that the client called does the waiting, rather than the leader. The client may have called the very
// coordinator that is being removed, and that coordinator must receive the leader's response before it shuts down.
func (c *Coordinator) dismissUnary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	r, ok := req.(*pb.RemoveRequest)
	if !ok || len(metadata.ValueFromIncomingContext(ctx, forwardedKey)) > 0 {
		return handler(ctx, req)
	}

	address := c.raft.Members()[r.Id]
	answer, err := handler(ctx, req)
	if err == nil && address != "" && c.awaitDismissal(ctx, r.Id, address) {
		return &pb.RemoveResponse{Unaware: true}, nil
	}
	return answer, err
}

// awaitDismissal waits until a removed coordinator has learned of its removal or stops responding. Until then, that
// coordinator still serves users, although it no longer learns of revoked certificates.
//
// If Raft fails to deliver the removal, the coordinator eventually notices that it has no leader, asks the other
// coordinators for the membership, and stops.
func (c *Coordinator) awaitDismissal(ctx context.Context, id, address string) (timedOut bool) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, dismissalTimeout)
	defer cancel()
	defer context.AfterFunc(c.stopping, cancel)()

	for c.claimsMembership(ctx, id, address) {
		if ctxtime.Sleep(ctx, pollEvery) != nil {
			break
		}
	}
	return time.Since(began) >= dismissalTimeout
}

// claimsMembership reports whether the coordinator at address responds and still lists itself as a member of the group.
func (c *Coordinator) claimsMembership(ctx context.Context, id, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	conn, err := c.conns.get(address)
	if err != nil {
		return false
	}

	state, err := pb.NewGroupClient(conn).State(ctx, &pb.StateRequest{})
	return err == nil && slices.Contains(state.Members, id)
}
