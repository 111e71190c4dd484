package coordinator

import (
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"

	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
)

// dials holds one connection for each address that this node calls.
type dials struct {
	options []grpc.DialOption

	mu    sync.Mutex                  // guards conns
	conns map[string]*grpc.ClientConn // nil after close
}

func newDials(options []grpc.DialOption) *dials {
	return &dials{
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

// to returns the connection to an address. The first call creates it.
func (d *dials) to(address string) (*grpc.ClientConn, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if conn := d.conns[address]; conn != nil {
		return conn, nil
	}
	if d.conns == nil {
		return nil, raftnode.ErrStopping
	}
	conn, err := grpc.NewClient(address, d.options...)
	if err == nil {
		d.conns[address] = conn
	}
	return conn, err
}

func (d *dials) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, conn := range d.conns {
		conn.Close()
	}
	d.conns = nil
}
