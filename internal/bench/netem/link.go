// Package netem emulates slow network links on local connections, for benchmarks and tests. It needs no privileges and
// no kernel module.
//
// A [Link] has a rate in bits per second, and a one-way latency. Both apply to each direction separately. All
// connections that one listener accepts share the rate, just as the connections of one machine share its network card.
// The emulation copies each byte one extra time, which costs about 0.2 s of CPU time per gigabyte.
package netem

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/bitrate"
)

// Link specifies the bandwidth and latency of an emulated connection. The zero Link has no effect.
type Link struct {
	Rate    Rate          // 0 means unlimited
	Latency time.Duration // Latency is the one-way delay, which is half of what ping shows.
}

// Rate is a number of bits per second.
type Rate = bitrate.Rate

// Validate reports all invalid fields.
func (l Link) Validate() error {
	var errs []error
	if l.Rate < 0 {
		errs = append(errs, fmt.Errorf("the link rate must not be negative, but it is %d", l.Rate))
	}
	if l.Latency < 0 || l.Latency > time.Minute {
		errs = append(errs, fmt.Errorf("the link latency must be 0 to 1 minute, but it is %s", l.Latency))
	}
	return errors.Join(errs...)
}

// takes returns the time needed to transmit n bytes at the link's rate.
func (l Link) takes(n int) time.Duration {
	if l.Rate == 0 {
		return 0
	}
	return time.Duration(float64(n) * 8 / float64(l.Rate) * float64(time.Second))
}

// Listen wraps a listener so that its connections have the link's rate and latency. Each connection ends when either
// side closes it.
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

// Accept returns one end of an in-memory pipe. Two goroutines copy data, with a delay, between the pipe's other end and
// the real socket.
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

// conn is an in-memory pipe that reports the addresses of the real socket behind it.
type conn struct {
	net.Conn
	socket net.Conn
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return c.socket.LocalAddr() }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return c.socket.RemoteAddr() }

// card emulates one direction of a network card, which transmits one piece of data at a time.
type card struct {
	link Link

	mu   sync.Mutex // guards what follows
	free time.Time  // free is the time at which all queued data will have been transmitted.
}

// send queues n bytes, and returns the time at which their transmission will be complete.
func (c *card) send(n int) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); c.free.Before(now) {
		c.free = now
	}
	c.free = c.free.Add(c.link.takes(n))
	return c.free
}
