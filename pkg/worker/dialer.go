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

// maxRedial is the maximum backoff between attempts to reconnect to a machine from which files are fetched.
const maxRedial = 5 * time.Second

// dialer tracks the addresses of the coordinators, and opens connections to coordinators and to other workers. It
// implements [disk.Cluster].
type dialer struct {
	options  []grpc.DialOption // for connections to coordinators
	endpoint *tunnel.Endpoint  // for connections to other workers

	// known holds the coordinators' addresses, from the configuration or from the leader's latest update.
	known atomic.Pointer[[]string]
	// leader is the address of the coordinator with which the worker last had a session.
	leader atomic.Pointer[string]
	// ttl holds the heartbeat timeout, as a time.Duration. The leader treats a worker as lost if it sends no heartbeat
	// for this long.
	ttl atomic.Int64
	// connected is true while the worker has a session with a coordinator.
	connected atomic.Bool
	// opened is the time at which the latest session opened. It is set before connected becomes true.
	opened atomic.Pointer[time.Time]
}

// Online reports whether there is a session with a coordinator.
func (d *dialer) Online() bool { return d.connected.Load() }

// interrupted reports whether the loss of the leader may have interrupted the connections to another worker. That is the
// case if they may need the leader's help, and this worker was without a session at any moment since the given time.
func (d *dialer) interrupted(to *pb.Member, since time.Time) bool {
	if d.endpoint.Direct(to) {
		return false
	}
	return !d.Online() || !d.opened.Load().Before(since)
}

// Coordinators returns the addresses of the coordinators, with the last known leader first.
func (d *dialer) Coordinators() []string {
	all := slices.Clone(*d.known.Load())
	if leader := d.leader.Load(); leader != nil {
		all = slices.Insert(slices.DeleteFunc(all, func(a string) bool { return a == *leader }), 0, *leader)
	}
	return all
}

// Dial returns a connection to a worker or coordinator. Calls on it fail quickly if the other machine is frozen or
// powered off, so that the caller can try the next machine.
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
