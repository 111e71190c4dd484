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

// maxRelays is the maximum number of tunnels that one worker may have open through the coordinator. A worker needs
// about twenty for its all-reduce ring, and uses the rest for file transfers. Each tunnel buffers at most one
// flow-control window per direction.
const maxRelays = 128

// Relay handles a worker's request for a tunnel to another worker. It asks the target worker to call back, and passes
// the resulting connection to the given function, which relays the traffic between the two workers. Its error is a gRPC
// status.
func (t *Table) Relay(ctx context.Context, r tunnel.Request, serve func(net.Conn) error) error {
	t.mu.Lock()
	caller := t.sessions[r.Caller]
	if caller == nil || !caller.connected || caller.hello.Incarnation != r.Incarnation {
		t.mu.Unlock()
		return status.Errorf(codes.PermissionDenied, "the leader cannot relay a connection for worker %q, because that worker is not connected to the leader", r.Caller)
	}
	from := &pb.Member{WorkerId: r.Caller, Address: caller.hello.Address, Origin: caller.reach.origin()}
	t.mu.Unlock()
	defer caller.tunnels.Add(-1)
	if caller.tunnels.Add(1) > maxRelays {
		return status.Errorf(codes.ResourceExhausted, "worker %s already has %d connections relayed by the leader, which is the limit", r.Caller, maxRelays)
	}
	conn, callee, err := t.callBack(ctx, r.Callee, &pb.Callback{Ticket: r.Ticket, Caller: from})
	if err != nil {
		return err
	}
	defer conn.Close()
	if !t.mayRelay(caller, callee) {
		return status.Errorf(codes.FailedPrecondition, "the leader does not relay traffic between the workers %s and %s, because they are on the same network; check that they can connect to each other directly", r.Caller, r.Callee)
	}
	return serve(conn)
}

// Dial returns a connection from this coordinator to an unreachable worker, by asking the worker to call back.
func (t *Table) Dial(ctx context.Context, worker string) (net.Conn, error) {
	conn, _, err := t.callBack(ctx, worker, &pb.Callback{Ticket: rand.Text()})
	return conn, err
}

// mayRelay reports whether the leader should relay between two workers that cannot connect to each other.
//
// It refuses if the leader can reach both workers on the same network. In that case either the network has a fault,
// which the scheduler handles, or a reachability check is outdated, so mayRelay requests new checks.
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

// callBack asks a worker, through its session, to open a connection. It returns that connection if the worker opens it
// to this coordinator.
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
		return nil, nil, status.Errorf(codes.Unavailable, "worker %q is not connected to the leader, or is not reading its messages", worker)
	}
	select {
	case conn := <-answer:
		return conn, s, nil
	case <-s.ctx.Done():
		return nil, nil, status.Errorf(codes.Unavailable, "worker %s has disconnected from the leader", worker)
	case <-time.After(tunnel.AnswerTimeout):
		return nil, nil, status.Errorf(codes.Unavailable, "worker %s did not answer the leader's request for a relayed connection within %s", worker, tunnel.AnswerTimeout)
	case <-ctx.Done():
		return nil, nil, status.FromContextError(ctx.Err()).Err()
	}
}

// Unreachable reports whether a worker is known to accept no incoming connections. Use [Table.Dial] to connect to such
// a worker.
func (t *Table) Unreachable(worker string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.sessions[worker]
	return s != nil && s.reach.origin() != ""
}
