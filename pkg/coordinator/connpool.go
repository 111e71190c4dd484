package coordinator

import (
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"

	"github.com/lockstep-ml/lockstep/internal/transport/tunnel"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
)

// connPool caches one gRPC connection for each address that this node dials.
type connPool struct {
	options []grpc.DialOption

	mu    sync.Mutex                  // guards conns
	conns map[target]*grpc.ClientConn // nil after close
}

// target is the key of a cached connection. The worker id is set only for connections that go through a tunnel.
type target struct{ address, worker string }

// connectParams configures a short reconnect backoff, so that gRPC quickly notices when a machine is back. timeout is
// the time allowed for each connection attempt.
func connectParams(timeout time.Duration) grpc.DialOption {
	return grpc.WithConnectParams(grpc.ConnectParams{
		MinConnectTimeout: timeout,
		Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 500 * time.Millisecond},
	})
}

func newConnPool(options []grpc.DialOption) *connPool {
	return &connPool{
		options: append([]grpc.DialOption{
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)),
			grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 2 * keepaliveEvery, Timeout: keepaliveTimeout}),
			// The timeout must cover three round trips: one each for the TCP, TLS and HTTP/2 handshakes.
			connectParams(raftnode.RPCTimeout),
		}, options...),
		conns: map[target]*grpc.ClientConn{},
	}
}

// get returns the connection to an address. The first call creates it.
func (p *connPool) get(address string) (*grpc.ClientConn, error) {
	return p.cached(target{address: address}, func() (*grpc.ClientConn, error) { return grpc.NewClient(address, p.options...) })
}

// getTunnel returns the connection to a worker that accepts no incoming connections. dial opens the tunnel that carries
// the connection.
func (p *connPool) getTunnel(worker, address string, dial tunnel.DialFunc) (*grpc.ClientConn, error) {
	return p.cached(target{address, worker}, func() (*grpc.ClientConn, error) {
		return tunnel.NewClient(address, dial, append(slices.Clip(p.options), connectParams(tunnel.AnswerTimeout)))
	})
}

func (p *connPool) cached(to target, create func() (*grpc.ClientConn, error)) (*grpc.ClientConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if conn := p.conns[to]; conn != nil {
		return conn, nil
	}
	if p.conns == nil {
		return nil, raftnode.ErrStopping
	}
	conn, err := create()
	if err == nil {
		p.conns[to] = conn
	}
	return conn, err
}

func (p *connPool) close() {
	p.mu.Lock()
	conns := p.conns
	p.conns = nil
	p.mu.Unlock()
	tunnel.CloseClients(conns)
}
