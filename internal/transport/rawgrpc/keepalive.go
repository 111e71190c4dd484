package rawgrpc

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
)

// Timeouts of an idle connection.
const (
	keepaliveTime    = 10 * time.Second // keepaliveTime is how long a connection may be idle before the peer is pinged.
	keepaliveTimeout = 5 * time.Second  // keepaliveTimeout is the minimum time that the peer gets to answer a ping.
)

// errSilent means that the peer did not answer a keepalive ping, so it is gone or hung.
var errSilent = errors.New("the other side did not answer a keepalive ping")

// keepalive closes a connection whose peer is gone or hung, even if the network reports no error:
//
//	          keepaliveTime              keepaliveTimeout
//	alive ----------------------> pinged -------------------> closed
//	  ^                            |
//	  +------- any traffic --------+
//
// A server whose buffers are full stops reading for as long as it computes. It then receives no pings, and a client
// that is blocked in a write cannot send any. To keep such a connection alive, the server sends a frame that needs no
// answer at every check. It also does not count idle time while it is not reading.
type keepalive struct {
	ping   func(answer bool)
	conn   net.Conn
	callee bool
	// patience is the time that the peer gets to answer a ping, if that is longer than the default. It holds a
	// time.Duration, which SetPatience sets.
	patience atomic.Int64
	moved    atomic.Uint64 // moved counts the reads and writes that have transferred data.
	reading  atomic.Bool
	silent   atomic.Bool

	mu      sync.Mutex // mu guards the fields below.
	timer   *time.Timer
	seen    uint64    // seen is the value that the traffic counter (the moved field) had at the previous check.
	asked   time.Time // asked is the time at which the outstanding ping was sent. It is zero if no ping is outstanding.
	stopped bool
}

// SetPatience gives the peer the duration d to answer a keepalive ping before the connection is closed. It has no
// effect if d is shorter than the default timeout.
func (w *wire) SetPatience(d time.Duration) { w.keepalive.patience.Store(int64(d)) }

func (p *keepalive) start() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timer = time.AfterFunc(keepaliveTime, p.check)
}

func (p *keepalive) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
	if p.timer != nil {
		p.timer.Stop()
	}
}

// check runs when the keepalive timer fires. It pings the peer if there has been no traffic since the last check.
func (p *keepalive) check() {
	if ask, alive := p.advance(); ask || alive && p.callee {
		p.ping(!ask) // This write may block until the connection is closed.
	}
}

// advance moves the keepalive state machine on by one timer tick. It reports whether to send a ping, and whether the
// connection is still open.
func (p *keepalive) advance() (ask, alive bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	moved := p.moved.Load()
	switch {
	case p.stopped:
		return false, false
	case moved != p.seen || p.callee && !p.reading.Load():
		p.seen, p.asked = moved, time.Time{}
		p.timer.Reset(keepaliveTime)
	case p.asked.IsZero():
		p.asked, ask = time.Now(), true
		p.timer.Reset(keepaliveTimeout)
	case time.Since(p.asked) < time.Duration(p.patience.Load()):
		p.timer.Reset(keepaliveTimeout)
	default:
		p.silent.Store(true)
		_ = p.conn.Close() // Ignore the error: there is no buffered data to lose.
		return false, false
	}
	return ask, true
}

// Read implements io.Reader. It reads from the connection, and records any received data as a sign of life.
func (p *keepalive) Read(b []byte) (int, error) {
	p.reading.Store(true)
	n, err := p.conn.Read(b)
	p.reading.Store(false)
	if n > 0 {
		p.moved.Add(1)
	}
	return n, err
}

// ping sends an HTTP/2 PING. If answer is true, it sends an unsolicited PING acknowledgement instead, which shows that
// this side is alive and needs no reply. ping does nothing if another write is in progress, because that write may be
// blocked.
func (w *wire) ping(answer bool) {
	select {
	case w.writing <- struct{}{}:
		defer func() { <-w.writing }()
		// Ignore the error: the reading goroutine will also see the broken connection.
		_ = w.writeLocked(func(out *http2.Framer) error { return out.WritePing(answer, [8]byte{}) })
	default:
	}
}
