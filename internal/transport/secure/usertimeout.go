package secure

import (
	"context"
	"net"
)

// ForTransfers returns a copy of c for a client that uploads files and sends keepalive pings. It prevents gRPC from
// setting TCP_USER_TIMEOUT to the ping timeout. With that option, Linux would abort a healthy upload that waits a few
// seconds behind a full buffer, as happens with a forwarded port. The pings alone are enough to detect a dead server.
func ForTransfers(c Config) Config {
	if c.Dialer == nil && !c.Proxy {
		c.Dialer = Opaque(tcpDialer{})
	}
	return c
}

// Opaque wraps a dialer to hide from gRPC that its connections are TCP connections. This keeps gRPC from setting
// TCP_USER_TIMEOUT on them, which can abort slow uploads (see [ForTransfers]).
func Opaque(d Dialer) Dialer { return opaqueDialer{d} }

type opaqueDialer struct{ Dialer }

func (d opaqueDialer) DialContext(ctx context.Context, network, to string) (net.Conn, error) {
	conn, err := d.Dialer.DialContext(ctx, network, to)
	if err != nil {
		return nil, err
	}
	return &struct{ net.Conn }{conn}, nil
}
