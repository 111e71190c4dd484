package worker

import (
	"context"
	"net"
	"slices"

	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/transport/tunnel"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// newEndpoint returns the tunnel endpoint, which opens all connections to other workers and accepts tunneled
// connections from them.
func (w *worker) newEndpoint(toWorkers []grpc.DialOption) *tunnel.Endpoint {
	direct, toLeader := w.tuner.Dialer(secure.Direct(w.config.Secure)), w.dialer.options
	if !w.config.Secure.Proxy {
		relayed := func(ctx context.Context, to string) (net.Conn, error) {
			return secure.Opaque(direct).DialContext(ctx, "tcp", to)
		}
		toLeader = append(slices.Clip(toLeader), grpc.WithContextDialer(relayed))
	}
	return tunnel.NewEndpoint(tunnel.Config{
		ID: w.config.ID, Incarnation: w.incarnation, Direct: direct, ToWorkers: toWorkers, ToLeader: toLeader,
		Leader: func() string { return w.dialer.Coordinators()[0] }, Unreachable: func() bool { return w.reachability.Load().GetProblem() != "" },
		Log: w.config.Log,
	})
}

// checked records the result of the leader's attempt to connect to this worker, and logs the result if it has changed.
func (w *worker) checked(r *pb.Reachability) {
	address := zap.String("address", w.address)
	switch was := w.reachability.Swap(r); {
	case was != nil && (was.Problem == "") == (r.Problem == ""):
	case r.Problem == "":
		w.config.Log.Info("this worker is reachable", address)
	default:
		w.config.Log.Warn("this worker is unreachable from other machines. It can still train, using only outgoing connections. To "+
			"allow incoming connections, open its port or correct --advertise",
			address, zap.String("problem", r.Problem))
	}
}
