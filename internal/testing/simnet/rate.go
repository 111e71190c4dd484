package simnet

import (
	"math"
	"time"
)

const (
	// turn is the time for which a connection uses a link before the next one may.
	turn = 20 * time.Millisecond
	// smallPacket is the size up to which a packet does not wait for those of other connections. Otherwise a rate
	// that is scaled down would delay heartbeats far more than the real one.
	smallPacket = 512
)

// adapter is the full-duplex network interface of a machine.
type adapter struct {
	up, down queue
	firewall bool
}

// queue is one direction of an adapter.
type queue struct {
	rate  float64   // bytes per second; infinite by default
	free  time.Time // when all that is queued has passed
	bytes int64     // so far
}

func (n *Network) adapterLocked(host string) *adapter {
	if n.adapters[host] == nil {
		n.adapters[host] = &adapter{up: queue{rate: math.Inf(1)}, down: queue{rate: math.Inf(1)}}
	}
	return n.adapters[host]
}

// Rate limits the bytes per second that a machine sends, and those that it receives. All its connections
// share them, round-robin.
func (n *Network) Rate(host string, bytes float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	a := n.adapterLocked(host)
	a.up.rate, a.down.rate = bytes, bytes
}

// Upload limits only the bytes per second that a machine sends.
func (n *Network) Upload(host string, bytes float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.adapterLocked(host).up.rate = bytes
}

// Sent returns the bytes that a machine has sent so far.
func (n *Network) Sent(host string) int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.adapterLocked(host).up.bytes
}

// transmit queues the first packet of a number of bytes, and returns its size and the time when it has passed
// both adapters. A connection must not queue another one before then.
func (l *link) transmit(bytes int) (size int, passed time.Time) {
	size = int(min(float64(bytes), max(min(l.up.rate, l.down.rate)*turn.Seconds(), smallPacket+1)))
	return size, later(l.up.add(size), l.down.add(size))
}

// add queues a packet, and returns when it has passed.
func (q *queue) add(size int) time.Time {
	q.bytes += int64(size)
	now, takes := time.Now(), time.Duration(float64(size)/q.rate*float64(time.Second))
	if q.free = later(now, q.free).Add(takes); size <= smallPacket {
		return now.Add(takes)
	}
	return q.free
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
