// Package congestion keeps the congestion window of distant TCP connections open while workers compute.
//
// With Linux's default, CUBIC and net.ipv4.tcp_slow_start_after_idle=1, the window halves for every retransmission timeout
// in which a connection does not fill it, so pings do not help. Each all-reduce then begins with slow start. BBR keeps
// its estimate of the link, and a process may choose it for its own sockets. Once the module tcp_bbr is loaded that needs
// no privileges, also in a container; for root the kernel loads it.
//
// Only the sender's choice counts, and tunnels send on accepted connections too. A connection stays as it is if its round trip
// is below [cost.DistantRoundTrip]: there slow start takes little time, and BBR's pacing and probing would cost more. Other
// systems than Linux offer no choice.
package congestion

import (
	"context"
	"net"
	"sync/atomic"
	"time"
)

// Remedy says what an administrator can do if a Tuner is refused.
const Remedy = `run "sysctl -w net.ipv4.tcp_slow_start_after_idle=0" there (in a container: --sysctl), or "modprobe tcp_bbr" on its host`

// Tuner tunes new connections. Its zero value is ready, and safe for concurrent use.
type Tuner struct{ refused atomic.Int64 }

// Refused returns the round trip of a distant connection that the system would not tune since the last call, or 0.
func (t *Tuner) Refused() time.Duration { return time.Duration(t.refused.Swap(0)) }

// tune tunes the result of dialing or accepting, and returns it.
func (t *Tuner) tune(conn net.Conn, err error) (net.Conn, error) {
	if err == nil {
		if trip := keepWindow(conn); trip > 0 {
			t.refused.Store(int64(trip))
		}
	}
	return conn, err
}

// Dialer connects to other machines, as *net.Dialer does.
type Dialer interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// Dialer returns d, with its connections tuned.
func (t *Tuner) Dialer(d Dialer) Dialer { return dialer{d, t} }

type dialer struct {
	Dialer
	tuner *Tuner
}

// DialContext implements Dialer.
func (d dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return d.tuner.tune(d.Dialer.DialContext(ctx, network, address))
}

// Listener returns l, with its connections tuned.
func (t *Tuner) Listener(l net.Listener) net.Listener { return listener{l, t} }

type listener struct {
	net.Listener
	tuner *Tuner
}

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) { return l.tuner.tune(l.Listener.Accept()) }
