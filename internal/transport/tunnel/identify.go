package tunnel

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// identifyTimeout limits the TLS and gRPC handshakes and the Identify RPC, once TCP has connected.
const identifyTimeout = 4 * time.Second

// NewClient returns a gRPC client that opens its connections with the given dialer.
func NewClient(address string, d secure.Dialer, options []grpc.DialOption) (*grpc.ClientConn, error) {
	return grpc.NewClient(address, append(slices.Clip(options), grpc.WithNoProxy(),
		grpc.WithContextDialer(func(ctx context.Context, to string) (net.Conn, error) { return d.DialContext(ctx, "tcp", to) }))...)
}

// CloseClients closes gRPC clients concurrently. Closing a client with a congested connection can take seconds, so the
// caller must not hold a lock.
func CloseClients[K comparable](clients map[K]*grpc.ClientConn) {
	var closing sync.WaitGroup
	for _, c := range clients {
		closing.Go(func() { c.Close() })
	}
	closing.Wait()
}

// DialFunc adapts a function to the [secure.Dialer] interface. The network and address are ignored.
type DialFunc func(context.Context) (net.Conn, error)

// DialContext calls f.
func (f DialFunc) DialContext(ctx context.Context, _, _ string) (net.Conn, error) { return f(ctx) }

// Identify checks that the expected worker answers at an address, and returns an error if it does not. Firewalls drop
// connection attempts silently, so the last parameter sets a separate, short timeout for opening the TCP connection.
// The dial options must include the TLS credentials.
func Identify(ctx context.Context, d secure.Dialer, options []grpc.DialOption, address string, who *pb.IdentifyRequest, patience time.Duration) error {
	connecting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	began := time.Now()
	raw, err := d.DialContext(connecting, "tcp", address)
	if err != nil && time.Since(began) >= patience {
		return fmt.Errorf("no connection to the worker's address could be opened within %s", patience)
	} else if err != nil {
		return err
	}
	defer raw.Close()
	conn, err := NewClient(address, DialFunc(func(context.Context) (net.Conn, error) { return raw, nil }), options)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel = context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	switch _, err := pb.NewTunnelsClient(conn).Identify(ctx, who); status.Code(err) {
	case codes.OK:
		return nil
	case codes.Unimplemented:
		return errors.New("another program answers at the worker's address")
	default:
		return errors.New(status.Convert(err).Message())
	}
}

// Identify implements the Tunnels.Identify RPC. It succeeds if this endpoint belongs to the requested worker.
func (e *Endpoint) Identify(_ context.Context, r *pb.IdentifyRequest) (*pb.IdentifyResponse, error) {
	if r.WorkerId != e.conf.ID || r.Incarnation != "" && r.Incarnation != e.conf.Incarnation {
		return nil, status.Errorf(codes.NotFound, "another worker, %s, answers at that address", e.conf.ID)
	}
	return &pb.IdentifyResponse{}, nil
}
