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

// Network connects the processes of a simulation, as TCP does: bytes arrive in order, after the
// latency of their link. While a link is cut they are sent again and again, with growing pauses,
// and arrive some time after it has healed. They take no further time unless a machine has a Rate.
//
// Machines are known by the host part of their addresses.
type Network struct {
	// Window is the number of bytes of a connection that may be on their way, or wait for the receiver. Set it before use.
	Window int

	latency time.Duration // one way

	mu        sync.Mutex // guards what follows, and all conns
	links     map[[2]string]*link
	listeners map[string]*listener // by address
	adapters  map[string]*adapter  // by host
}

// link carries what one machine sends to another. Cuts are counted, because they may overlap.
type link struct {
	cuts  int
	since time.Time     // when it was cut
	more  time.Duration // latency beside that of the network
	lossy bool          // it loses every fifth packet
	sent  int           // packets
	conns map[*conn]struct{}

	up, down *queue // of the sender and of the receiver
}

// resendFirst is TCP's first pause before it sends lost bytes again. Each pause is twice as long
// as the one before.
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

// Cut loses all that from sends to to, until heal.
func (n *Network) Cut(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.linkLocked(from, to)
	if l.cuts++; l.cuts == 1 {
		l.since = time.Now()
	}
}

// Heal ends one cut.
func (n *Network) Heal(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.linkLocked(from, to)
	if l.cuts--; l.cuts > 0 {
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

// Firewall makes a machine drop the connections that others open to it, as NAT does, or stops that.
func (n *Network) Firewall(host string, on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.adapterLocked(host).firewall = on
}

// Slow changes the latency between two machines, in both directions.
func (n *Network) Slow(a, b string, more time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.linkLocked(a, b).more, n.linkLocked(b, a).more = more, more
}

// Lose makes the links between two machines lose every fifth packet, or stops that.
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

// Port is the place of one process in the network. When the process dies, its connections end
// there, and nothing that its goroutines still do reaches anybody.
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

// Close ends all connections of the process, as the operating system does for a dead one.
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

// DialContext connects to the listener at an address. Like TCP, it calls again while nobody
// answers, and fails at once if the machine answers that nobody listens.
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

// trip returns the time there and back, and whether a can connect to b.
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
