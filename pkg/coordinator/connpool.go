package coordinator

import (
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"

	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
)

// connPool holds one connection for each address that this node calls.
type connPool struct {
	options []grpc.DialOption

	mu    sync.Mutex                  // guards conns
	conns map[string]*grpc.ClientConn // nil after close
}

func newConnPool(options []grpc.DialOption) *connPool {
	return &connPool{
		options: append([]grpc.DialOption{
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)),
			grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 2 * keepaliveEvery, Timeout: keepaliveTimeout}),
			grpc.WithConnectParams(grpc.ConnectParams{
				MinConnectTimeout: time.Second,
				Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 500 * time.Millisecond},
			}),
		}, options...),
		conns: map[string]*grpc.ClientConn{},
	}
}

// get returns the connection to an address. The first call creates it.
func (p *connPool) get(address string) (*grpc.ClientConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if conn := p.conns[address]; conn != nil {
		return conn, nil
	}
	if p.conns == nil {
		return nil, raftnode.ErrStopping
	}
	conn, err := grpc.NewClient(address, p.options...)
	if err == nil {
		p.conns[address] = conn
	}
	return conn, err
}

func (p *connPool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range p.conns {
		conn.Close()
	}
	p.conns = nil
}
