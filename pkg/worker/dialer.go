package worker

import (
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"

	"github.com/lockstep-ml/lockstep/internal/transport/tunnel"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxRedial is the longest pause between two attempts to reach a machine that may have files.
const maxRedial = 5 * time.Second

// dialer knows where the coordinators are, and connects to them and to other workers. It implements disk.Cluster.
type dialer struct {
	options  []grpc.DialOption // to the coordinators
	endpoint *tunnel.Endpoint  // to other workers

	known     atomic.Pointer[[]string] // the coordinators, as configured or as a leader has named them
	leader    atomic.Pointer[string]   // the address of the last session
	ttl       atomic.Int64             // the time for which that leader lets a worker be silent
	connected atomic.Bool              // there is a session with a coordinator
}

// Online reports whether there is a session with a coordinator.
func (d *dialer) Online() bool { return d.connected.Load() }

// Coordinators returns the addresses of the coordinators, the leader's first.
func (d *dialer) Coordinators() []string {
	all := slices.Clone(*d.known.Load())
	if leader := d.leader.Load(); leader != nil {
		all = slices.Insert(slices.DeleteFunc(all, func(a string) bool { return a == *leader }), 0, *leader)
	}
	return all
}

// Dial returns a client whose calls fail soon if the machine is frozen or powered off, so that the next one is asked.
func (d *dialer) Dial(to *pb.Member) (*grpc.ClientConn, error) {
	redial := backoff.DefaultConfig
	redial.MaxDelay = maxRedial
	options := []grpc.DialOption{
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: max(welcomeTimeout, time.Duration(d.ttl.Load()))}),
		grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: welcomeTimeout, Backoff: redial}),
	}
	if to.WorkerId == "" {
		return grpc.NewClient(to.Address, append(options, d.options...)...)
	}
	return d.endpoint.NewClient(to, options...)
}
