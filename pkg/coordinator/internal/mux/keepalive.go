package mux

import (
	"net"
	"sync"
	"time"
)

const (
	// ackEvery is how often the server sends a keepalive frame while it receives an upload. It is well below the idle
	// time after which a gRPC client sends a ping, which is at least 10 s.
	ackEvery = 2 * time.Second
	// minAckBytes is how many bytes must arrive before the server sends a keepalive frame. Less data is probably an
	// ordinary request, which will get a response soon anyway.
	minAckBytes = 4 << 10

	frameHeaderBytes = 9
	// ackFrame is an HTTP/2 PING acknowledgment for a ping that was never sent. Clients ignore it, but it shows them
	// that the connection is alive.
	ackFrame = "\x00\x00\x08\x06\x01\x00\x00\x00\x00lockstep"
)

// ackingConn wraps the server's side of an HTTP/2 connection, and keeps a client from timing out during a slow upload.
//
// A gRPC client that receives nothing for a while sends a ping, and disconnects unless the ping is answered within
// seconds. On a slow link, the ping is stuck for minutes behind the upload. So while data are arriving and the server
// is silent, ackingConn sends a harmless frame of its own. The client then has no reason to ping, and still notices
// within seconds if the server or the link fails.
type ackingConn struct {
	net.Conn

	mu     sync.Mutex // mu guards writes to Conn, and the fields below.
	frames frameTracker
	// wrote is the time of the last write. It is zero until the server has sent its first frame, which HTTP/2 requires
	// to be SETTINGS.
	wrote   time.Time
	unacked int // unacked counts the bytes received since the last write.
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
	if !c.mu.TryLock() { // The server is writing right now, so no keepalive frame is needed.
		return n, err
	}
	defer c.mu.Unlock()
	c.unacked += n
	if c.unacked >= minAckBytes && !c.wrote.IsZero() && time.Since(c.wrote) >= ackEvery && c.frames.between() {
		_, _ = c.Conn.Write([]byte(ackFrame)) // Ignore the error: if the connection is broken, the next read fails too.
		c.wrote, c.unacked = time.Now(), 0
	}
	return n, err
}

// frameTracker parses a stream of HTTP/2 frames just enough to find the points at which another frame may be inserted.
type frameTracker struct {
	header    [frameHeaderBytes]byte
	have      int  // have is how many bytes of the next frame's header have been seen so far.
	payload   int  // payload is the number of payload bytes that remain in the current frame.
	continued bool // continued is true if the next frame must be a CONTINUATION of this frame's headers.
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
