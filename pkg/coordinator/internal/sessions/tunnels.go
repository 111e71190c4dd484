package sessions

import (
	"context"
	"crypto/rand"
	"net"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/tunnel"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxRelays is the number of tunnels that one worker may request at once: about twenty for its ring, and the others for
// files. Each buffers at most one window per direction.
const maxRelays = 128

// Relay handles a worker's request for a tunnel to another worker. It asks the callee to call back, and passes that connection
// to serve, which relays between the two. Its error is a gRPC status.
func (t *Table) Relay(ctx context.Context, r tunnel.Request, serve func(net.Conn) error) error {
	t.mu.Lock()
	caller := t.sessions[r.Caller]
	if caller == nil || !caller.connected || caller.hello.Incarnation != r.Incarnation {
		t.mu.Unlock()
		return status.Errorf(codes.PermissionDenied, "worker %q has no session", r.Caller)
	}
	from := &pb.Member{WorkerId: r.Caller, Address: caller.hello.Address, Origin: caller.reach.origin()}
	t.mu.Unlock()
	defer caller.tunnels.Add(-1)
	if caller.tunnels.Add(1) > maxRelays {
		return status.Errorf(codes.ResourceExhausted, "worker %s has %d tunnels already", r.Caller, maxRelays)
	}
	conn, callee, err := t.callBack(ctx, r.Callee, &pb.Callback{Ticket: r.Ticket, Caller: from})
	if err != nil {
		return err
	}
	defer conn.Close()
	if !t.mayRelay(caller, callee) {
		return status.Errorf(codes.FailedPrecondition, "the leader reaches both %s and %s on one network, so it does not relay between them", r.Caller, r.Callee)
	}
	return serve(conn)
}

// Dial returns a connection from this coordinator to an unreachable worker, by asking the worker to call back.
func (t *Table) Dial(ctx context.Context, worker string) (net.Conn, error) {
	conn, _, err := t.callBack(ctx, worker, &pb.Callback{Ticket: rand.Text()})
	return conn, err
}

// mayRelay reports whether to relay between two workers of which neither reaches the other. If the leader reaches
// both on the same network, that has a fault, which the scheduler handles; or a verdict is outdated.
func (t *Table) mayRelay(a, b *session) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if a.reach.origin() != "" || b.reach.origin() != "" || a.reach.via != b.reach.via {
		return true
	}
	a.reach.recheck()
	b.reach.recheck()
	return false
}

// callBack sends a callback to a worker, and returns its tunnel if it answers here.
func (t *Table) callBack(ctx context.Context, worker string, c *pb.Callback) (net.Conn, *session, error) {
	answer, done := t.Tunnels.Expect(c.Ticket)
	defer done()
	t.mu.Lock()
	s := t.sessions[worker]
	listens := s != nil && s.connected && len(s.out) <= queueLength/2
	if listens {
		s.sendLocked(&pb.ConnectResponse{Message: &pb.ConnectResponse_Callback{Callback: c}})
	}
	t.mu.Unlock()
	if !listens {
		return nil, nil, status.Errorf(codes.Unavailable, "worker %q has no session, or does not read it", worker)
	}
	select {
	case conn := <-answer:
		return conn, s, nil
	case <-s.ctx.Done():
		return nil, nil, status.Errorf(codes.Unavailable, "the session of worker %s has ended", worker)
	case <-time.After(tunnel.AnswerTimeout):
		return nil, nil, status.Errorf(codes.Unavailable, "worker %s did not call back within %s", worker, tunnel.AnswerTimeout)
	case <-ctx.Done():
		return nil, nil, status.FromContextError(ctx.Err()).Err()
	}
}

// Unreachable reports whether a worker is known to accept no connections, so that only Dial reaches it.
func (t *Table) Unreachable(worker string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.sessions[worker]
	return s != nil && s.reach.origin() != ""
}
