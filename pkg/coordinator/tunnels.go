package coordinator

import (
	"context"
	"crypto/rand"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/tunnel"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxRelays is the number of tunnels that one worker may request at once: about twenty for its ring, and the others for
// files. Each buffers at most one window per direction.
const maxRelays = 128

// tunnels implements the Tunnels service. A relay outlives the leadership in which it began.
type tunnels struct {
	tunnel.Exchange
	c       *Coordinator
	relays  atomic.Int64 // that are open
	relayed atomic.Int64 // bytes
}

// Open asks a worker to call another one back, and relays if it answers here.
func (t *tunnels) Open(stream pb.Tunnels_OpenServer) error {
	l, r := t.c.leading.Load(), tunnel.RequestOf(stream.Context())
	if l == nil {
		return t.c.notLeader(codes.Unavailable, "coordinator "+t.c.conf.ID+" does not lead")
	}
	if err := auth.CheckWorkerName(stream.Context(), r.Caller); err != nil {
		return err
	}
	l.mu.Lock()
	caller := l.sessions[r.Caller]
	if caller == nil || !caller.connected || caller.hello.Incarnation != r.Incarnation {
		l.mu.Unlock()
		return status.Errorf(codes.PermissionDenied, "worker %q has no session", r.Caller)
	}
	from := &pb.Member{WorkerId: r.Caller, Address: caller.hello.Address, Origin: caller.reach.origin()}
	l.mu.Unlock()
	defer caller.tunnels.Add(-1)
	if caller.tunnels.Add(1) > maxRelays {
		return status.Errorf(codes.ResourceExhausted, "worker %s has %d tunnels already", r.Caller, maxRelays)
	}
	conn, callee, err := l.callBack(stream.Context(), r.Callee, &pb.Callback{Ticket: r.Ticket, Caller: from})
	if err != nil {
		return err
	}
	defer conn.Close()
	if !l.mayRelay(caller, callee) {
		return status.Errorf(codes.FailedPrecondition, "the leader reaches both %s and %s on one network, so it does not relay between them", r.Caller, r.Callee)
	}
	t.relays.Add(1)
	defer t.relays.Add(-1)
	defer context.AfterFunc(t.c.stopping, func() { conn.Close() })()
	return t.Serve(stream, countedConn{conn, &t.relayed})
}

// mayRelay reports whether to relay between two workers of which neither reaches the other. If the leader reaches
// both on the same network, that has a fault, which the scheduler handles; or a verdict is outdated.
func (l *leader) mayRelay(a, b *session) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a.reach.origin() != "" || b.reach.origin() != "" || a.reach.via != b.reach.via {
		return true
	}
	a.reach.recheck()
	b.reach.recheck()
	return false
}

// callBack sends a callback to a worker, and returns its tunnel if it answers here.
func (l *leader) callBack(ctx context.Context, worker string, c *pb.Callback) (net.Conn, *session, error) {
	answer, done := l.c.tunnels.Expect(c.Ticket)
	defer done()
	l.mu.Lock()
	s := l.sessions[worker]
	listens := s != nil && s.connected && len(s.out) <= queueLength/2
	if listens {
		s.sendLocked(&pb.ConnectResponse{Message: &pb.ConnectResponse_Callback{Callback: c}})
	}
	l.mu.Unlock()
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

// connTo returns the connection to a worker. Only the leader can call an unreachable one.
func (c *Coordinator) connTo(worker, address string) (*grpc.ClientConn, error) {
	if l := c.leading.Load(); l == nil || !l.unreachable(worker) {
		return c.toWorkers.get(address)
	}
	return c.toWorkers.getTunnel(worker, address, func(ctx context.Context) (net.Conn, error) {
		l := c.leading.Load()
		if l == nil {
			return nil, replica.ErrNotLeading
		}
		conn, _, err := l.callBack(ctx, worker, &pb.Callback{Ticket: rand.Text()})
		return conn, err
	})
}

func (l *leader) unreachable(worker string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.sessions[worker]
	return s != nil && s.reach.origin() != ""
}

// countedConn adds the bytes of both directions to a counter.
type countedConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

func (c countedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.bytes.Add(int64(n))
	return n, err
}
