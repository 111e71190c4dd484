package secure

import (
	"context"
	"net"
)

// Direct returns a dialer that connects to other machines without a proxy.
func Direct(c Config) Dialer {
	if c.Dialer != nil {
		return c.Dialer
	}
	return tcpDialer{}
}

type tcpDialer struct{}

func (tcpDialer) DialContext(ctx context.Context, _, to string) (net.Conn, error) {
	return dial(ctx, to)
}
