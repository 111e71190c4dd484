package secure

import (
	"context"
	"net"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/localuser"
)

// fallbackDelay is how long a connection attempt may take before the host's next IP address is tried in parallel.
const fallbackDelay = 250 * time.Millisecond

// dial opens a TCP connection to host:port. If the host has several IP addresses, it tries them in overlapping
// attempts. Some of the addresses may not answer, and net.Dialer could spend its whole timeout on the first one.
//
// If the address belongs to a private node of this user that needs a token, dial presents that token.
func dial(ctx context.Context, to string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(to)
	if err != nil {
		return nil, err
	}
	if host == "" { // An empty host means this machine.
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
	return race(ctx, addresses, localuser.Dial)
}

// race dials the addresses in order, and returns the first connection that succeeds. It starts the next attempt as soon
// as one fails, or after fallbackDelay.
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
		// The remaining attempts were canceled and return promptly. Close any that still connected.
		for ; calling > 0; calling-- {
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
