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
		c.Dialer = Opaque(tcpDialer{})
	}
	return c
}

// Opaque returns d, with TCP connections that gRPC does not recognize as such: see ForTransfers.
func Opaque(d Dialer) Dialer { return opaqueDialer{d} }

type opaqueDialer struct{ Dialer }

func (d opaqueDialer) DialContext(ctx context.Context, network, to string) (net.Conn, error) {
	conn, err := d.Dialer.DialContext(ctx, network, to)
	if err != nil {
		return nil, err
	}
	return &struct{ net.Conn }{conn}, nil
}
