package simnet

import (
	"math"
	"time"
)

const (
	// turn is the longest time for which one connection occupies a link before the next connection may send.
	turn = 20 * time.Millisecond
	// smallPacket is the size in bytes up to which a packet skips the queue. Otherwise, the scaled-down rates of a
	// simulation would delay heartbeats far more than a real network does.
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
	free  time.Time // free is the time at which all queued packets will have been transmitted.
	bytes int64     // bytes counts all bytes queued so far.
}

func (n *Network) adapterLocked(host string) *adapter {
	if n.adapters[host] == nil {
		n.adapters[host] = &adapter{up: queue{rate: math.Inf(1)}, down: queue{rate: math.Inf(1)}}
	}
	return n.adapters[host]
}

// Rate limits a machine's bandwidth in each direction, in bytes per second. Its connections share the bandwidth
// round-robin.
func (n *Network) Rate(host string, bytes float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	a := n.adapterLocked(host)
	a.up.rate, a.down.rate = bytes, bytes
}

// Upload limits only a machine's outgoing bandwidth, in bytes per second.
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

// transmit queues the next packet of a write that has the given number of bytes left. It returns the packet's size, and
// the time at which it has passed through both machines' adapters. The connection must not queue another packet before
// then.
func (l *link) transmit(bytes int) (size int, passed time.Time) {
	size = int(min(float64(bytes), max(min(l.up.rate, l.down.rate)*turn.Seconds(), smallPacket+1)))
	return size, later(l.up.add(size), l.down.add(size))
}

// add queues a packet of the given size, and returns the time at which its transmission is complete.
func (q *queue) add(size int) time.Time {
	q.bytes += int64(size)
	now, takes := time.Now(), time.Duration(float64(size)/q.rate*float64(time.Second))
	q.free = later(now, q.free).Add(takes)
	if size <= smallPacket {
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
