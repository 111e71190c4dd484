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

// tunnels implements the Tunnels service, which relays traffic between workers that cannot connect to each other
// directly. An open relay keeps running even if this node loses the leadership.
type tunnels struct {
	tunnel.Exchange
	c       *Coordinator
	relays  atomic.Int64 // counts the open relays
	relayed atomic.Int64 // counts the relayed bytes
}

// Open connects the calling worker to a worker that it cannot dial. It asks the target worker to call back. If the
// target calls this coordinator rather than the calling worker, Open relays the traffic between the two.
func (t *tunnels) Open(stream pb.Tunnels_OpenServer) error {
	l, r := t.c.leading.Load(), tunnel.RequestOf(stream.Context())
	if l == nil {
		return t.c.notLeader(codes.Unavailable, "coordinator "+t.c.conf.ID+" is not the leader")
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

// connTo returns a gRPC connection to a worker. If the worker accepts no incoming connections, the connection uses a
// tunnel, which only the leader can set up.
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

// countedConn is a net.Conn that adds all bytes read and written to a counter.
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
