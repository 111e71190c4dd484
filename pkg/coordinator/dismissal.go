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

// dismissalTimeout bounds the wait until a member knows of its removal. Raft may pause for 10 s between two attempts.
const dismissalTimeout = 15 * time.Second

// dismissUnary holds back the answer to a removal until the member knows of it. The node that the client has called
// waits, not the leader: it may be the removed member, which must have the answer before it stops.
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

// awaitDismissal waits until a removed member knows of its removal or no longer answers. Until then it serves users, but
// learns of no revocations. If Raft fails to tell it, the member finds no leader, asks the others and stops.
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

// claimsMembership reports whether a coordinator answers, and counts itself among the members.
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
