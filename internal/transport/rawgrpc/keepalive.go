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
	keepaliveTime    = 10 * time.Second // before the other side is pinged
	keepaliveTimeout = 5 * time.Second  // for its answer, at least
)

// errSilent means that the other side is gone or stands still.
var errSilent = errors.New("no answer to a keepalive ping")

// keepalive closes a connection whose other side is gone or stands still, although
// the network does not say so:
//
//	          keepaliveTime              keepaliveTimeout
//	alive ----------------------> asked --------------------> silent
//	  ^                            |
//	  +---- something has moved ---+
//
// A callee that has no room for more messages stops reading, for as long as it computes. It then hears
// no pings, and a caller that is stuck in a write can send none. So a callee sends a frame that needs no
// answer at every check, and counts no silence while it does not read.
type keepalive struct {
	ping     func(answer bool)
	conn     net.Conn
	callee   bool
	patience atomic.Int64  // see SetPatience
	moved    atomic.Uint64 // reads and writes that moved something
	reading  atomic.Bool
	silent   atomic.Bool

	mu      sync.Mutex // guards what follows
	timer   *time.Timer
	seen    uint64    // moved when it last was looked at
	asked   time.Time // zero if no ping is unanswered
	stopped bool
}

// SetPatience makes the connection survive a silence of this length, if that is longer than usual.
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

// check pings if nothing has moved since it last ran.
func (p *keepalive) check() {
	if ask, alive := p.advance(); ask || alive && p.callee {
		p.ping(!ask) // may be stuck until the connection is closed
	}
}

// advance makes the next transition. It reports whether to ping, and whether the connection stays open.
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
		_ = p.conn.Close() // nothing is left that could be lost
		return false, false
	}
	return ask, true
}

// Read implements io.Reader: it reads from the connection.
func (p *keepalive) Read(b []byte) (int, error) {
	p.reading.Store(true)
	n, err := p.conn.Read(b)
	p.reading.Store(false)
	if n > 0 {
		p.moved.Add(1)
	}
	return n, err
}

// ping sends a ping or, with answer, the answer to one that was never sent, which receivers ignore. It
// does not queue behind a write that is stuck.
func (w *wire) ping(answer bool) {
	select {
	case w.writing <- struct{}{}:
		defer func() { <-w.writing }()
		_ = w.writeLocked(func(out *http2.Framer) error { return out.WritePing(answer, [8]byte{}) }) // the reader has the error
	default:
	}
}
