package secure

import (
	"context"
	"net"
)

// ForTransfers returns c for a client that uploads files and sends keepalive pings. gRPC makes the timeout of a ping the
// TCP_USER_TIMEOUT of its socket. Linux would then end an upload that waits for a few seconds behind a full buffer,
// as that of a forwarded port, although it advances. The pings alone find a dead server.
func ForTransfers(c Config) Config {
	if c.Dialer == nil && !c.Proxy {
		c.Dialer = opaqueDialer{}
	}
	return c
}

// opaqueDialer makes TCP connections that gRPC does not recognize as such.
type opaqueDialer struct{}

func (opaqueDialer) DialContext(ctx context.Context, _, to string) (net.Conn, error) {
	conn, err := dial(ctx, to)
	if err != nil {
		return nil, err
	}
	return &struct{ net.Conn }{conn}, nil
}
