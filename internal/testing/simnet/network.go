// Package simnet is an in-memory network for tests. It blocks only in ways that testing/synctest
// recognizes, so servers and clients on it run under fake time.
package simnet

import (
	"context"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"
)

// Network connects the processes of a simulation with TCP-like streams. Bytes arrive in order, after the latency of
// their link. While a link is cut, they are retransmitted with exponential backoff, so they arrive some time after it
// has healed. Bandwidth is unlimited unless Rate sets a limit.
//
// A machine is identified by the host part of its addresses.
type Network struct {
	// Window is the maximum number of bytes per connection that can be in flight or unread. Set it before using the
	// network.
	Window int

	latency time.Duration // one way

	mu        sync.Mutex // mu guards the following fields, and all connections.
	links     map[[2]string]*link
	listeners map[string]*listener // by address
	adapters  map[string]*adapter  // by host
}

// link carries the traffic from one machine to another. Tests can cut a link to block that traffic. The link counts how
// many cuts are in effect, because they may overlap.
type link struct {
	cuts  int
	since time.Time     // since is the time at which the link was cut.
	more  time.Duration // more is extra latency, in addition to the network's.
	lossy bool          // lossy makes the link lose every fifth packet.
	sent  int           // sent counts the packets.
	conns map[*conn]struct{}

	up, down *queue // up is the sender's outgoing queue, and down is the receiver's incoming queue.
}

// resendFirst is TCP's initial retransmission timeout. It doubles with each retry.
const resendFirst = 200 * time.Millisecond

// New returns a network with the given one-way latency.
func New(latency time.Duration) *Network {
	return &Network{Window: 256 << 10, latency: latency, links: map[[2]string]*link{}, listeners: map[string]*listener{}, adapters: map[string]*adapter{}}
}

func (n *Network) linkLocked(from, to string) *link {
	l := n.links[[2]string{from, to}]
	if l == nil {
		l = &link{conns: map[*conn]struct{}{}, up: &n.adapterLocked(from).up, down: &n.adapterLocked(to).down}
		n.links[[2]string{from, to}] = l
	}
	return l
}

// Cut blocks the traffic from one machine to another, in that direction only, until Heal is called.
func (n *Network) Cut(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.linkLocked(from, to)
	l.cuts++
	if l.cuts == 1 {
		l.since = time.Now()
	}
}

// Heal undoes one call of Cut. The link works again once all of its cuts are healed.
func (n *Network) Heal(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.linkLocked(from, to)
	l.cuts--
	if l.cuts > 0 {
		return
	}
	again := l.since
	for pause := resendFirst; again.Before(time.Now()); pause *= 2 {
		again = again.Add(pause)
	}
	for c := range l.conns {
		for i, p := range c.packets {
			if p.due.After(l.since) && p.due.Before(again) {
				c.packets[i].due = again
			}
		}
		c.changed.Broadcast()
	}
}

// Firewall turns a machine's firewall on or off. While it is on, the machine drops incoming connection attempts, as if
// it were behind NAT.
func (n *Network) Firewall(host string, on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.adapterLocked(host).firewall = on
}

// Slow sets the extra latency between two machines, in both directions.
func (n *Network) Slow(a, b string, more time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.linkLocked(a, b).more, n.linkLocked(b, a).more = more, more
}

// Lose turns packet loss between two machines on or off. A lossy link loses every fifth packet, which then arrives late
// as a retransmission.
func (n *Network) Lose(a, b string, lossy bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.linkLocked(a, b).lossy, n.linkLocked(b, a).lossy = lossy, lossy
}

// Packets returns the number of packets sent so far.
func (n *Network) Packets() (sent int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.links {
		sent += l.sent
	}
	return sent
}

// Port is one process's attachment to the network. Closing it simulates the death of the process: its connections end,
// and its remaining goroutines can no longer reach anybody.
type Port struct {
	net  *Network
	host string

	closed bool // guarded by the network's lock
	conns  map[*conn]struct{}
}

// Port attaches a new process on the given host.
func (n *Network) Port(host string) *Port {
	return &Port{net: n, host: host, conns: map[*conn]struct{}{}}
}

// Close closes all connections and listeners of the process, as the operating system does when a process dies.
func (p *Port) Close() {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	p.closed = true
	for c := range p.conns {
		c.closeLocked()
	}
	for address, l := range p.net.listeners {
		if l.port == p {
			delete(p.net.listeners, address)
			l.changed.Broadcast()
		}
	}
}

// DialContext connects to the listener at an address. Like TCP, it retries with backoff while the host is unreachable.
// It fails without retrying if the host is reachable but nothing listens at the address.
func (p *Port) DialContext(ctx context.Context, _, to string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(to)
	if err != nil {
		return nil, err
	}
	fail := func(err error) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: address(to), Err: err}
	}
	for pause := time.Second; ; pause *= 2 {
		trip, up := p.net.trip(p.host, host)
		if up {
			pause = trip
		}
		t := time.NewTimer(pause)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return fail(ctx.Err())
		}
		if !up {
			continue
		}
		c, err := p.connect(to, host)
		if err != nil {
			return fail(err)
		}
		return c, nil
	}
}

// trip returns the round-trip time between two hosts, and whether the first can connect to the second.
func (n *Network) trip(a, b string) (time.Duration, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	there, back := n.linkLocked(a, b), n.linkLocked(b, a)
	return 2*n.latency + there.more + back.more, there.cuts == 0 && back.cuts == 0 && (a == b || !n.adapterLocked(b).firewall)
}

func (p *Port) connect(to, host string) (net.Conn, error) {
	n := p.net
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[to]
	if p.closed || l == nil {
		return nil, syscall.ECONNREFUSED
	}
	near := newConn(n, p, n.linkLocked(host, p.host), address(p.host+":0"), address(to))
	far := newConn(n, l.port, n.linkLocked(p.host, host), address(to), near.here)
	near.peer, far.peer = far, near
	l.waiting = append(l.waiting, far)
	l.changed.Broadcast()
	return near, nil
}

// listener implements net.Listener.
type listener struct {
	port    *Port
	address address
	waiting []*conn
	changed *sync.Cond
}

// Listen listens at host:port. It panics if the address is in use.
func (p *Port) Listen(to string) net.Listener {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	if p.net.listeners[to] != nil {
		panic(fmt.Sprintf("two processes listen at %s", to))
	}
	l := &listener{port: p, address: address(to), changed: sync.NewCond(&p.net.mu)}
	p.net.listeners[to] = l
	return l
}

func (l *listener) Accept() (net.Conn, error) {
	l.port.net.mu.Lock()
	defer l.port.net.mu.Unlock()
	for {
		switch {
		case l.port.net.listeners[string(l.address)] != l:
			return nil, net.ErrClosed
		case len(l.waiting) > 0:
			c := l.waiting[0]
			l.waiting = l.waiting[1:]
			return c, nil
		}
		l.changed.Wait()
	}
}

func (l *listener) Close() error {
	n := l.port.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[string(l.address)] == l {
		delete(n.listeners, string(l.address))
	}
	for _, c := range l.waiting {
		c.closeLocked()
	}
	l.waiting = nil
	l.changed.Broadcast()
	return nil
}

func (l *listener) Addr() net.Addr { return l.address }

// address is a host:port as a net.Addr.
type address string

func (a address) Network() string { return "tcp" }
func (a address) String() string  { return string(a) }
