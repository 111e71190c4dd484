package tunnel

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"google.golang.org/grpc"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	chunkBytes = 64 << 10 // chunkBytes is the maximum payload of one tunnel message.
	// window is the flow-control window, in bytes, for data sent to the side that opened a stream. It is large enough
	// for 500 Mbit/s at a round-trip time of 50 ms.
	window = 4 << 20
	// keepaliveEvery is the interval between empty messages on an idle tunnel, which keep NAT mappings alive. They also
	// show a coordinator that the worker is alive while the coordinator's own ping is queued behind data on a slow
	// link.
	keepaliveEvery = 2 * time.Second
	// linger is how long the peer gets to read the remaining data after a tunnel is closed.
	linger = time.Minute
)

// stream is the client or server side of a Tunnels.Open or Tunnels.Answer RPC.
type stream interface {
	Send(*pb.TunnelData) error
	Recv() (*pb.TunnelData, error)
}

// send copies data from the connection to the stream until the connection is closed. If the given duration is positive,
// send emits an empty keepalive message whenever the connection has been idle for that long. It does not report stream
// errors. The function receive reports them, after it has delivered the data that have already arrived.
func send(s stream, conn net.Conn, idle time.Duration) {
	buffer, m := make([]byte, chunkBytes), &pb.TunnelData{}
	for {
		if idle > 0 {
			// Ignore the error: if the connection is closed, Read reports that.
			_ = conn.SetReadDeadline(time.Now().Add(idle))
		}
		n, err := conn.Read(buffer)
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
		m.Data = buffer[:n] // The buffer can be reused, because Send encodes the message before it returns.
		if s.Send(m) != nil {
			_ = conn.SetReadDeadline(time.Time{})
			_, _ = io.Copy(io.Discard, conn)
			return
		}
	}
}

// receive copies data from the stream to the connection, and returns the error that ended the stream. After the
// connection is closed it discards further data, so that the peer never blocks.
func receive(s stream, conn net.Conn) error {
	for {
		m, err := s.Recv()
		if err != nil {
			return err
		}
		if len(m.Data) > 0 {
			_, _ = conn.Write(m.Data)
		}
	}
}

// goroutines is like a sync.WaitGroup, but allows new goroutines to be started while another goroutine is already
// waiting for the group.
type goroutines struct {
	mu      sync.Mutex // guards waiting
	waiting bool
	group   sync.WaitGroup
}

// start runs f in a new goroutine. A goroutine started after wait was called is not waited for, so f must then return
// promptly on its own.
func (g *goroutines) start(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.waiting {
		go f()
	} else {
		g.group.Go(f)
	}
}

func (g *goroutines) wait() {
	g.mu.Lock()
	g.waiting = true
	g.mu.Unlock()
	g.group.Wait()
}

// clientConn is a tunnel connection on the side that opened the gRPC stream.
type clientConn struct {
	net.Conn
	ctx context.Context // ctx is the stream's context. Its cancellation cause is the reason why the stream ended.
}

// Read implements net.Conn. It returns io.EOF only if the peer closed the tunnel, and a different error if the stream
// broke.
func (c *clientConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if errors.Is(err, io.EOF) && !errors.Is(context.Cause(c.ctx), io.EOF) {
		// Do not wrap the error, or the tunnel's gRPC status would be mistaken for the status of the RPC that runs
		// inside the tunnel.
		err = fmt.Errorf("tunnel: %v", context.Cause(c.ctx))
	}
	return n, err
}

// method is the type of the Open and Answer methods of pb.TunnelsClient.
type method func(pb.TunnelsClient, context.Context, ...grpc.CallOption) (grpc.BidiStreamingClient[pb.TunnelData, pb.TunnelData], error)
