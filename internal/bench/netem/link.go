// Package netem makes connections on this machine as slow as those of a network, for
// measurements and tests. It needs no rights and no kernel module.
//
// A [Link] has a rate, in bits per second, and a latency, the time that a byte takes from
// one end to the other. Both hold for each direction. All connections that one listener
// accepts share its rate, as those of one machine share its network card. Bytes are copied
// once more than without a Link, which costs about 0.2 s of CPU time per gigabyte.
package netem

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/bitrate"
)

// Link says how slow a connection is. The zero Link changes nothing.
type Link struct {
	Rate    Rate          // 0 means unlimited
	Latency time.Duration // one way; ping shows twice as much
}

// Rate is a number of bits per second.
type Rate = bitrate.Rate

// Validate reports all that is wrong.
func (l Link) Validate() error {
	var errs []error
	if l.Rate < 0 {
		errs = append(errs, fmt.Errorf("rate %d: must not be negative", l.Rate))
	}
	if l.Latency < 0 || l.Latency > time.Minute {
		errs = append(errs, fmt.Errorf("latency %s: must be 0 to 1m", l.Latency))
	}
	return errors.Join(errs...)
}

// takes returns the time in which n bytes pass.
func (l Link) takes(n int) time.Duration {
	if l.Rate == 0 {
		return 0
	}
	return time.Duration(float64(n) * 8 / float64(l.Rate) * float64(time.Second))
}

// Listen returns a listener whose connections are as slow as l. Each ends when either side
// closes it.
func (l Link) Listen(inner net.Listener) net.Listener {
	if l == (Link{}) {
		return inner
	}
	return &listener{Listener: inner, in: &card{link: l}, out: &card{link: l}}
}

type listener struct {
	net.Listener
	in, out *card
}

// Accept returns one end of a pipe. The delay lines connect its other end with the socket.
func (l *listener) Accept() (net.Conn, error) {
	socket, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	go l.in.carry(far, socket)
	go l.out.carry(socket, far)
	return &conn{Conn: near, socket: socket}, nil
}

// conn is a pipe with the addresses of the socket behind it.
type conn struct {
	net.Conn
	socket net.Conn
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return c.socket.LocalAddr() }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return c.socket.RemoteAddr() }

// card is one direction of a network card. It sends one piece after the other.
type card struct {
	link Link

	mu   sync.Mutex // guards what follows
	free time.Time  // when the last piece has been sent
}

// send returns when the last of n bytes has been sent that are handed over now.
func (c *card) send(n int) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); c.free.Before(now) {
		c.free = now
	}
	c.free = c.free.Add(c.link.takes(n))
	return c.free
}
