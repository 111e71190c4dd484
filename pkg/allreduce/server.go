package allreduce

import (
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/lockstep-ml/lockstep/internal/transport/rawgrpc"
	lockstepv1 "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// ServerCredentials returns the credentials for the gRPC server that the hub
// belongs to: creds, but neighbours that have joined with Join come straight to
// the hub. Without them ServeRing serves such neighbours too, for more processor
// time. Stop the hub after the server.
func (h *Hub) ServerCredentials(creds credentials.TransportCredentials) credentials.TransportCredentials {
	return rawgrpc.Dispatch(creds, func(conn net.Conn) {
		if !h.direct.add(conn) {
			conn.Close()
			return
		}
		go func() {
			defer h.direct.remove(conn)
			// The neighbour and the ring have the error, if there is one.
			_ = rawgrpc.Serve(conn, lockstepv1.Peer_Ring_FullMethodName, func(r *rawgrpc.Request) error {
				r.SetPatience(time.Duration(h.patience.Load()))
				return h.serve(r.Context(), newWireLeft(r), r.End)
			})
		}()
	})
}

// Stop ends the connections that came straight to the hub and returns when they
// have ended. Close the rings first, or their neighbours see them as lost.
func (h *Hub) Stop() { h.direct.stop() }

// connections are open connections with a goroutine each.
type connections struct {
	work sync.WaitGroup

	mu      sync.Mutex // guards what follows
	stopped bool
	open    map[net.Conn]struct{}
}

// add reports false after stop.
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
