package secure

import (
	"context"
	"net"

	"google.golang.org/grpc/credentials"
)

// revocable wraps gRPC TLS credentials so that a connection is closed when the peer's certificate is revoked.
type revocable struct {
	credentials.TransportCredentials
	list *RevocationList
}

func (r revocable) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := r.TransportCredentials.ClientHandshake(ctx, authority, raw)
	return r.watched(conn, raw, info), info, err
}

func (r revocable) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := r.TransportCredentials.ServerHandshake(raw)
	return r.watched(conn, raw, info), info, err
}

func (r revocable) Clone() credentials.TransportCredentials { return r }

func (r revocable) watched(conn, raw net.Conn, info credentials.AuthInfo) net.Conn {
	handshake, ok := info.(credentials.TLSInfo)
	if !ok { // The handshake failed, so there is no connection to watch.
		return conn
	}
	secured := &struct{ net.Conn }{conn}
	watch(r.list, secured, raw, handshake.State)
	return secured
}
