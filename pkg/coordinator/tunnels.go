package coordinator

import (
	"context"
	"net"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/transport/tunnel"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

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
	return l.sessions.Relay(stream.Context(), r, func(conn net.Conn) error {
		t.relays.Add(1)
		defer t.relays.Add(-1)
		defer context.AfterFunc(t.c.stopping, func() { conn.Close() })()
		return t.Serve(stream, countedConn{conn, &t.relayed})
	})
}

// connTo returns the connection to a worker. Only the leader can call an unreachable one.
func (c *Coordinator) connTo(worker, address string) (*grpc.ClientConn, error) {
	if l := c.leading.Load(); l == nil || !l.sessions.Unreachable(worker) {
		return c.toWorkers.get(address)
	}
	return c.toWorkers.getTunnel(worker, address, func(ctx context.Context) (net.Conn, error) {
		l := c.leading.Load()
		if l == nil {
			return nil, replica.ErrNotLeading
		}
		return l.sessions.Dial(ctx, worker)
	})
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
