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
	chunkBytes = 64 << 10 // of one message, at most
	// window is the number of bytes in flight to the side that opened a stream: 500 Mbit/s at a round trip of 50 ms.
	window = 4 << 20
	// keepaliveEvery keeps the mapping of a NAT. It also shows a coordinator that the worker is alive, while the
	// coordinator's own ping waits behind data on a slow link.
	keepaliveEvery = 2 * time.Second
	// linger is how long the other side may take to read what was written before Close.
	linger = time.Minute
)

// stream is either side of Tunnels.Open or Tunnels.Answer.
type stream interface {
	Send(*pb.TunnelData) error
	Recv() (*pb.TunnelData, error)
}

// send copies from conn to s until conn is closed. If idle is positive, it sends an empty message after
// that much silence. Errors of s are left to receive, which first delivers what has arrived.
func send(s stream, conn net.Conn, idle time.Duration) {
	buffer, m := make([]byte, chunkBytes), &pb.TunnelData{}
	for {
		if idle > 0 {
			_ = conn.SetReadDeadline(time.Now().Add(idle)) // if it is closed, Read says so
		}
		n, err := conn.Read(buffer)
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
		m.Data = buffer[:n] // Send encodes it before it returns
		if s.Send(m) != nil {
			_ = conn.SetReadDeadline(time.Time{})
			_, _ = io.Copy(io.Discard, conn)
			return
		}
	}
}

// receive copies from s to conn, and returns why s has ended. Once conn is closed it discards the bytes, so that the
// other side is never stuck.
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

// goroutines is a sync.WaitGroup to which servers and dialers may add at any time.
type goroutines struct {
	mu      sync.Mutex // guards waiting
	waiting bool
	group   sync.WaitGroup
}

// start runs f. Once wait was called, f must end by itself at once.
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

// clientConn is a tunnel at the side that opened its stream.
type clientConn struct {
	net.Conn
	ctx context.Context // of the stream; its cause says why that has ended
}

// Read implements net.Conn. It tells a broken stream from one that the other side has closed.
func (c *clientConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if errors.Is(err, io.EOF) && !errors.Is(context.Cause(c.ctx), io.EOF) {
		err = fmt.Errorf("tunnel: %v", context.Cause(c.ctx)) // not wrapped: its status is not that of the call inside
	}
	return n, err
}

// method is Open or Answer of pb.TunnelsClient.
type method func(pb.TunnelsClient, context.Context, ...grpc.CallOption) (grpc.BidiStreamingClient[pb.TunnelData, pb.TunnelData], error)
