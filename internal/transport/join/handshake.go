package join

import (
	"context"
	"net"
	"sync/atomic"

	"google.golang.org/grpc/credentials"
)

// watchedCredentials remember why the last TLS handshake has failed. The error of a gRPC call keeps only the text of
// that failure, and not its type.
type watchedCredentials struct {
	credentials.TransportCredentials
	failed *atomic.Pointer[error]
}

func watchHandshakes(creds credentials.TransportCredentials) watchedCredentials {
	return watchedCredentials{creds, new(atomic.Pointer[error])}
}

func (w watchedCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := w.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if err != nil {
		w.failed.Store(&err)
	}
	return conn, info, err
}

func (w watchedCredentials) Clone() credentials.TransportCredentials { return w }

// failure returns the error of the last handshake that has failed, or nil.
func (w watchedCredentials) failure() error {
	if err := w.failed.Load(); err != nil {
		return *err
	}
	return nil
}
