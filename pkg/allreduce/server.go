package allreduce

import (
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/lockstep-ml/lockstep/internal/transport/rawgrpc"
	lockstepv1 "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// ServerCredentials wraps creds for use by the gRPC server that the hub belongs to. The wrapper hands the connections
// of neighbours directly to the hub, and all other connections to the gRPC server.
//
// Call Stop on the hub after stopping the server.
func (h *Hub) ServerCredentials(creds credentials.TransportCredentials) credentials.TransportCredentials {
	return rawgrpc.Dispatch(creds, func(conn net.Conn) {
		if !h.direct.add(conn) {
			conn.Close()
			return
		}
		go func() {
			defer h.direct.remove(conn)
			// Ignore the error: both the neighbour and the local ring have already seen it.
			_ = rawgrpc.Serve(conn, lockstepv1.Peer_Ring_FullMethodName, func(r *rawgrpc.Request) error {
				r.SetPatience(time.Duration(h.patience.Load()))
				return h.serve(r)
			})
		}()
	})
}

// Stop closes the connections that the hub serves directly (see ServerCredentials), and waits for their goroutines to
// exit. Close the rings first, or their neighbours will report this worker as lost.
func (h *Hub) Stop() { h.direct.stop() }

// connections tracks open network connections, each served by its own goroutine, so that they can be shut down
// together.
type connections struct {
	work sync.WaitGroup

	mu      sync.Mutex // mu guards the fields below.
	stopped bool
	open    map[net.Conn]struct{}
}

// add registers conn. It returns false if stop has already been called.
func (c *connections) add(conn net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped {
		return false
	}
	if c.open == nil {
		c.open = map[net.Conn]struct{}{}
	}
	c.open[conn] = struct{}{}
	c.work.Add(1)
	return true
}

func (c *connections) remove(conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.open, conn)
	c.work.Done()
}

func (c *connections) stop() {
	c.mu.Lock()
	c.stopped = true
	for conn := range c.open {
		conn.Close()
	}
	c.mu.Unlock()
	c.work.Wait()
}
