package rawgrpc

import (
	"fmt"
	"net"
	"sync"

	"golang.org/x/net/http2"
)

// flowWindow tracks how much data the peer will accept: its HTTP/2 flow-control windows and its maximum frame size.
type flowWindow struct {
	more chan struct{} // more wakes a blocked sender after a window has grown.
	done chan struct{} // done is closed by the close method.

	mu         sync.Mutex // mu guards the fields below.
	closed     bool
	connection int // connection is the number of bytes left in the connection's window.
	// stream is the number of bytes left in the stream's window. It can become negative if the peer lowers the initial
	// window size.
	stream  int
	initial int // initial is the peer's initial window size for a stream, in bytes.
	frame   int // frame is the peer's maximum frame payload, in bytes.
}

func newFlowWindow() flowWindow {
	return flowWindow{
		more: make(chan struct{}, 1), done: make(chan struct{}),
		connection: defaultWindow, stream: defaultWindow, initial: defaultWindow, frame: defaultFrame,
	}
}

// take blocks until flow control allows at least one byte to be sent, and then claims up to want bytes. It returns the
// number of bytes claimed and the peer's maximum frame payload.
func (q *flowWindow) take(want int) (n, frame int, err error) {
	for {
		q.mu.Lock()
		n, frame = min(want, q.connection, q.stream), q.frame
		if n > 0 {
			q.connection -= n
			q.stream -= n
		}
		q.mu.Unlock()
		if n > 0 {
			return n, frame, nil
		}
		select {
		case <-q.more:
		case <-q.done:
			return 0, 0, net.ErrClosed
		}
	}
}

// set applies an HTTP/2 setting received from the peer.
func (q *flowWindow) set(s http2.Setting) error {
	if err := s.Valid(); err != nil {
		return err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	switch s.ID {
	case http2.SettingInitialWindowSize:
		q.stream += int(s.Val) - q.initial
		if q.stream > maxWindow {
			return windowOverflow(q.stream)
		}
		q.initial = int(s.Val)
		q.wake()
	case http2.SettingMaxFrameSize:
		q.frame = int(s.Val)
	}
	return nil
}

// grow adds n bytes to a flow-control window. Stream 0 selects the connection's window, and any other ID selects the
// stream's window.
func (q *flowWindow) grow(stream, n uint32) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	window := &q.connection
	if stream != 0 {
		window = &q.stream
	}
	*window += int(n)
	if *window > maxWindow {
		return windowOverflow(*window)
	}
	q.wake()
	return nil
}

func windowOverflow(window int) error {
	return fmt.Errorf("%w: the flow-control window has %d bytes, but at most %d are allowed", ErrProtocol, window, maxWindow)
}

func (q *flowWindow) wake() {
	select {
	case q.more <- struct{}{}:
	default:
	}
}

// close makes all current and future waits for flow control fail.
func (q *flowWindow) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closed {
		q.closed = true
		close(q.done)
	}
}
