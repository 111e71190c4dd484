// Package congestion keeps the TCP congestion window of long-distance connections from collapsing while workers
// compute.
//
// By default Linux uses CUBIC with net.ipv4.tcp_slow_start_after_idle=1. The window then halves for every
// retransmission timeout during which the connection does not fill it, so keepalive pings do not help. As a result,
// each all-reduce begins with slow start. BBR instead keeps its estimate of the link, and a process may select BBR for
// its own sockets. This needs no privileges once the tcp_bbr module is loaded, even in a container. For root, the
// kernel loads the module on demand.
//
// Only the sender's algorithm matters. Accepted connections are tuned too, because tunnels send data on them. A
// connection is left alone if its round-trip time is below [cost.DistantRoundTrip], because slow start is then quick,
// and BBR's pacing and probing would cost more. On systems other than Linux the package does nothing.
package congestion

import (
	"context"
	"net"
	"sync/atomic"
	"time"
)

// Remedy is the advice for an administrator whose system does not allow a [Tuner] to select BBR.
const Remedy = `run "sysctl -w net.ipv4.tcp_slow_start_after_idle=0" there (in a container: --sysctl), or "modprobe tcp_bbr" on its host`

// Tuner switches new long-distance TCP connections to BBR congestion control. The zero value is ready to use, and is
// safe for concurrent use.
type Tuner struct{ refused atomic.Int64 }

// Refused returns the round-trip time of the latest long-distance connection that the system refused to switch to BBR.
// It returns 0 if there has been no refusal since the previous call.
func (t *Tuner) Refused() time.Duration { return time.Duration(t.refused.Swap(0)) }

// tune switches a newly dialed or accepted connection to BBR if needed. It returns its arguments unchanged.
func (t *Tuner) tune(conn net.Conn, err error) (net.Conn, error) {
	if err == nil {
		if trip := keepWindow(conn); trip > 0 {
			t.refused.Store(int64(trip))
		}
	}
	return conn, err
}

// Dialer opens connections to other machines. *net.Dialer implements it.
type Dialer interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// Dialer wraps d so that its long-distance connections are switched to BBR.
func (t *Tuner) Dialer(d Dialer) Dialer { return dialer{d, t} }

type dialer struct {
	Dialer
	tuner *Tuner
}

// DialContext implements Dialer.
func (d dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return d.tuner.tune(d.Dialer.DialContext(ctx, network, address))
}

// Listener wraps l so that the long-distance connections it accepts are switched to BBR.
func (t *Tuner) Listener(l net.Listener) net.Listener { return listener{l, t} }

type listener struct {
	net.Listener
	tuner *Tuner
}

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) { return l.tuner.tune(l.Listener.Accept()) }
