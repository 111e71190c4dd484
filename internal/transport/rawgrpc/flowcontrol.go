package rawgrpc

import (
	"fmt"
	"net"
	"sync"

	"golang.org/x/net/http2"
)

// flowWindow tracks the amount that the other side accepts: flow control, and the length of frames.
type flowWindow struct {
	more chan struct{} // holds one element after the quota has grown
	done chan struct{} // closed by close

	mu         sync.Mutex // guards what follows
	closed     bool
	connection int // bytes that all streams may still send
	stream     int // bytes that the stream may still send; negative after a smaller initial window
	initial    int // window of a new stream
	frame      int // longest payload of a frame
}

func newFlowWindow() flowWindow {
	return flowWindow{
		more: make(chan struct{}, 1), done: make(chan struct{}),
		connection: defaultWindow, stream: defaultWindow, initial: defaultWindow, frame: defaultFrame,
	}
}

// take waits until some of want bytes may be sent. It returns how many, and the
// longest payload of a frame.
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

// set applies a setting of the other side.
func (q *flowWindow) set(s http2.Setting) error {
	if err := s.Valid(); err != nil {
		return err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	switch s.ID {
	case http2.SettingInitialWindowSize:
		if q.stream += int(s.Val) - q.initial; q.stream > maxWindow {
			return windowOverflow(q.stream)
		}
		q.initial = int(s.Val)
		q.wake()
	case http2.SettingMaxFrameSize:
		q.frame = int(s.Val)
	}
	return nil
}

// grow adds to the window of the connection (stream 0) or of the call.
func (q *flowWindow) grow(stream, n uint32) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	window := &q.connection
	if stream != 0 {
		window = &q.stream
	}
	if *window += int(n); *window > maxWindow {
		return windowOverflow(*window)
	}
	q.wake()
	return nil
}

func windowOverflow(window int) error {
	return fmt.Errorf("%w: a window of %d bytes, at most %d", ErrProtocol, window, maxWindow)
}

func (q *flowWindow) wake() {
	select {
	case q.more <- struct{}{}:
	default:
	}
}

// close ends every wait.
func (q *flowWindow) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closed {
		q.closed = true
		close(q.done)
	}
}
