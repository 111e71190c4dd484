package simnet

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// conn is one end of a simulated connection. It buffers the packets that the other end has sent.
type conn struct {
	net         *Network
	port        *Port
	from        *link // from is the link that carries incoming data.
	here, there address
	peer        *conn

	// The network's lock guards the following fields.
	changed  *sync.Cond
	alarm    *time.Timer // alarm wakes the goroutines that are waiting until a certain time.
	alarmAt  time.Time
	sentAt   time.Time // sentAt is the time at which the last outgoing packet has been transmitted.
	packets  []packet  // packets holds the incoming packets that have not been read yet.
	size     int       // size is the number of bytes in packets.
	closed   bool
	closedAt time.Time
	reset    bool      // reset is true once this end has detected that the other end is closed.
	readBy   time.Time // readBy and writeBy are the deadlines. The zero time means none.
	writeBy  time.Time
}

// packet is a chunk of bytes in flight. A packet with nil data marks the end of the stream.
type packet struct {
	data []byte
	due  time.Time // due is the arrival time, provided that the link is not cut.
}

func newConn(n *Network, p *Port, from *link, here, there address) *conn {
	c := &conn{net: n, port: p, from: from, here: here, there: there, changed: sync.NewCond(&n.mu)}
	p.conns[c], from.conns[c] = struct{}{}, struct{}{}
	return c
}

// waitLocked waits until the connection's state changes, or until the earliest of the given times. Zero times are
// ignored.
func (c *conn) waitLocked(times ...time.Time) {
	var next time.Time
	for _, t := range times {
		if !t.IsZero() && (next.IsZero() || t.Before(next)) {
			next = t
		}
	}
	// The reader and the writer share one timer, so never postpone a pending alarm.
	if !next.IsZero() && (!time.Now().Before(c.alarmAt) || next.Before(c.alarmAt)) {
		if c.alarm == nil {
			c.alarm = time.AfterFunc(time.Hour, func() {
				c.net.mu.Lock()
				defer c.net.mu.Unlock()
				c.changed.Broadcast()
			})
		}
		c.alarmAt = next
		c.alarm.Reset(time.Until(next))
	}
	c.changed.Wait()
}

func past(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

// overLocked returns the error with which a Read or Write must stop: the connection is closed or reset, or the deadline
// has passed. It returns nil if the call can continue.
func (c *conn) overLocked(deadline time.Time) error {
	switch {
	case c.closed:
		return net.ErrClosed
	case c.reset:
		return syscall.ECONNRESET
	case past(deadline):
		return os.ErrDeadlineExceeded
	}
	return nil
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for {
		if err := c.overLocked(c.readBy); err != nil || len(b) == 0 {
			return 0, err
		}
		var due time.Time
		if c.from.cuts == 0 && len(c.packets) > 0 {
			p := &c.packets[0]
			due = p.due
			if past(due) {
				if p.data == nil {
					return 0, io.EOF
				}
				return c.takeLocked(b), nil
			}
		}
		c.waitLocked(due, c.readBy)
	}
}

// takeLocked moves bytes from the oldest unread packet into the given buffer, and returns their number.
func (c *conn) takeLocked(b []byte) int {
	p := &c.packets[0]
	n := copy(b, p.data)
	p.data = p.data[n:]
	if len(p.data) == 0 {
		c.packets = c.packets[1:]
	}
	if c.size >= c.net.Window && c.size-n < c.net.Window {
		c.peer.changed.Broadcast()
	}
	c.size -= n
	return n
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (n int, err error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for {
		if err := c.overLocked(c.writeBy); err != nil {
			return n, err
		}
		switch {
		case c.peer.closed && c.from.cuts == 0 && past(c.peer.closedAt.Add(c.net.latency+c.from.more)):
			c.reset = true
			c.changed.Broadcast() // Wake a blocked reader, so that it also sees the reset.
			return n, syscall.ECONNRESET
		case c.sentAt.After(time.Now()):
			c.waitLocked(c.writeBy, c.sentAt)
		case c.peer.size >= c.net.Window:
			c.waitLocked(c.writeBy)
		default:
			size, left := c.peer.from.transmit(len(b) - n)
			c.sentAt = left
			c.sendLocked(append(make([]byte, 0, size), b[n:n+size]...))
			n += size
			if n == len(b) {
				return n, nil
			}
		}
	}
}

// sendLocked sends a packet to the other end.
func (c *conn) sendLocked(data []byte) {
	to := c.peer
	due := later(time.Now(), c.sentAt).Add(c.net.latency + to.from.more)
	to.from.sent++
	if to.from.lossy && to.from.sent%5 == 0 {
		due = due.Add(resendFirst)
	}
	if n := len(to.packets); n > 0 && due.Before(to.packets[n-1].due) {
		due = to.packets[n-1].due
	}
	to.packets = append(to.packets, packet{data, due})
	to.size += len(data)
	to.changed.Broadcast()
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.closeLocked()
	return nil
}

func (c *conn) closeLocked() {
	if c.closed {
		return
	}
	c.closed, c.closedAt = true, time.Now()
	delete(c.port.conns, c)
	delete(c.from.conns, c)
	if c.alarm != nil {
		c.alarm.Stop()
	}
	c.sendLocked(nil)
	c.packets, c.size = nil, 0
	c.changed.Broadcast()
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return c.here }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return c.there }

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error { return c.deadline(&c.readBy, &c.writeBy, t) }

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error { return c.deadline(&c.readBy, nil, t) }

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error { return c.deadline(nil, &c.writeBy, t) }

func (c *conn) deadline(read, write *time.Time, t time.Time) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for _, d := range []*time.Time{read, write} {
		if d != nil {
			*d = t
		}
	}
	c.changed.Broadcast()
	return nil
}
