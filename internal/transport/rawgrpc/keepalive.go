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
	keepaliveTimeout = 5 * time.Second  // for its answer
)

// errSilent means that the other side is gone or stands still.
var errSilent = errors.New("no sign of life for 15 s")

// keepalive closes a connection whose other side is gone or stands still, although
// the network does not say so:
//
//	          keepaliveTime              keepaliveTimeout
//	alive ----------------------> asked --------------------> silent
//	  ^                            |
//	  +---- something has moved ---+
type keepalive struct {
	ping   func()
	conn   net.Conn
	moved  atomic.Uint64 // reads and writes that moved something
	silent atomic.Bool

	mu      sync.Mutex // guards what follows
	timer   *time.Timer
	seen    uint64 // moved when it last was looked at
	asked   bool
	stopped bool
}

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
	if p.needsPing() {
		p.ping() // may be stuck until the connection is closed
	}
}

func (p *keepalive) needsPing() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	moved := p.moved.Load()
	switch {
	case p.stopped:
	case moved != p.seen:
		p.seen, p.asked = moved, false
		p.timer.Reset(keepaliveTime)
	case !p.asked:
		p.asked = true
		p.timer.Reset(keepaliveTimeout)
		return true
	default:
		p.silent.Store(true)
		_ = p.conn.Close() // nothing is left that could be lost
	}
	return false
}

// Read implements io.Reader: it reads from the connection.
func (p *keepalive) Read(b []byte) (int, error) {
	n, err := p.conn.Read(b)
	if n > 0 {
		p.moved.Add(1)
	}
	return n, err
}

func (w *wire) ping() {
	_ = w.write(func(out *http2.Framer) error { return out.WritePing(false, [8]byte{}) }) // the reader has the error
}
