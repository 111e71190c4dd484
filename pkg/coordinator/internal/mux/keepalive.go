package mux

import (
	"net"
	"sync"
	"time"
)

const (
	// ackEvery is well below the idle time after which clients of gRPC send a ping, which is at least 10 s.
	ackEvery = 2 * time.Second
	// minAckBytes tells an upload from a request, which gets its answer soon.
	minAckBytes = 4 << 10

	frameHeaderBytes = 9
	// ackFrame is the answer to a ping that was never sent. Clients ignore it.
	ackFrame = "\x00\x00\x08\x06\x01\x00\x00\x00\x00lockstep"
)

// ackingConn is the server's side of an HTTP/2 connection that shows a client that its upload arrives.
//
// A client that hears nothing sends a ping, and hangs up unless that is answered within seconds. On a slow link the ping
// waits for minutes behind the upload. So while bytes arrive and the server has nothing to say, ackingConn sends a
// frame of its own. Clients then send no ping, and still notice within seconds if the server or the link is gone.
type ackingConn struct {
	net.Conn

	mu      sync.Mutex // guards writes to Conn, and what follows
	frames  frameTracker
	wrote   time.Time // zero before the server's first frame, which must be its settings
	unacked int       // bytes that have arrived since then
}

func (c *ackingConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := c.Conn.Write(b)
	c.frames.advance(b[:n])
	c.wrote, c.unacked = time.Now(), 0
	return n, err
}

func (c *ackingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if !c.mu.TryLock() { // the server is writing
		return n, err
	}
	defer c.mu.Unlock()
	c.unacked += n
	if c.unacked >= minAckBytes && !c.wrote.IsZero() && time.Since(c.wrote) >= ackEvery && c.frames.between() {
		_, _ = c.Conn.Write([]byte(ackFrame)) // if it fails, so does the next read
		c.wrote, c.unacked = time.Now(), 0
	}
	return n, err
}

// frameTracker follows a stream of HTTP/2 frames, to tell where another one may be inserted.
type frameTracker struct {
	header    [frameHeaderBytes]byte
	have      int  // bytes of header
	payload   int  // bytes of the frame that are still to come
	continued bool // the frame has headers that the next one continues
}

func (t *frameTracker) between() bool { return t.have == 0 && t.payload == 0 && !t.continued }

func (t *frameTracker) advance(b []byte) {
	const headers, continuation, endHeaders = 0x1, 0x9, 0x4
	for len(b) > 0 {
		skip := min(t.payload, len(b))
		n := copy(t.header[t.have:], b[skip:])
		t.payload, t.have, b = t.payload-skip, t.have+n, b[skip+n:]
		if h := t.header; t.have == frameHeaderBytes {
			t.have, t.payload = 0, int(h[0])<<16|int(h[1])<<8|int(h[2])
			t.continued = (h[3] == headers || h[3] == continuation) && h[4]&endHeaders == 0
		}
	}
}
