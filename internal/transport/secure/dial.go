package secure

import (
	"context"
	"net"
	"time"
)

// fallbackDelay is the time after which the next address of a machine is tried, too.
const fallbackDelay = 250 * time.Millisecond

// dial connects to a machine by name or address. A name may have several addresses, some of which do
// not answer; net.Dialer could spend all its time on the first one.
func dial(ctx context.Context, to string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(to)
	if err != nil {
		return nil, err
	}
	if host == "" { // this machine
		host = "localhost"
	}
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	addresses := make([]string, len(found))
	for i, ip := range found {
		addresses[i] = net.JoinHostPort(ip.Unmap().String(), port)
	}
	return race(ctx, addresses, func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	})
}

// race returns the first connection that one of the addresses accepts. It calls the next address when
// one fails or takes longer than fallbackDelay.
func race(ctx context.Context, addresses []string, call func(ctx context.Context, address string) (net.Conn, error)) (net.Conn, error) {
	type answer struct {
		conn net.Conn
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	answers := make(chan answer, len(addresses))
	calling := 0
	defer func() {
		cancel()
		for ; calling > 0; calling-- { // those that lost end at once
			if a := <-answers; a.conn != nil {
				a.conn.Close()
			}
		}
	}()
	next := time.NewTimer(0)
	defer next.Stop()
	var first error
	for {
		select {
		case <-next.C:
		case a := <-answers:
			calling--
			if a.err == nil {
				return a.conn, nil
			}
			if first == nil {
				first = a.err
			}
		}
		if len(addresses) == 0 && calling == 0 {
			return nil, first
		}
		if len(addresses) > 0 {
			address := addresses[0]
			addresses = addresses[1:]
			calling++
			go func() {
				conn, err := call(ctx, address)
				answers <- answer{conn, err}
			}()
			next.Reset(fallbackDelay)
		}
	}
}
