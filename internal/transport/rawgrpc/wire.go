package rawgrpc

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// ErrProtocol means that the peer sent something that is not valid in the subset of gRPC that this package implements.
var ErrProtocol = errors.New("the other machine sent invalid gRPC traffic (check that it runs the same lockstep release, and that no " +
	"proxy alters the connection)")

// Protocol constants. All sizes are in bytes.
const (
	maxFrame      = 1 << 20       // maxFrame is the largest frame that this side accepts.
	maxControl    = 16 << 10      // maxControl is the largest frame other than DATA that this side accepts.
	maxWindow     = 1<<31 - 1     // maxWindow is the largest flow-control window that HTTP/2 allows.
	readBuffer    = 4 << 10       // readBuffer is the size of the buffer for frame headers. Longer reads bypass it.
	prefixSize    = 5             // prefixSize is the size of a gRPC message's compression flag and length.
	streamID      = uint32(1)     // streamID is the ID of the connection's only stream.
	headerSize    = 9             // headerSize is the size of an HTTP/2 frame header.
	defaultWindow = 1<<16 - 1     // defaultWindow is the flow-control window until the peer announces its own.
	defaultFrame  = 16 << 10      // defaultFrame is the maximum frame size until the peer announces its own.
	replenish     = maxWindow / 2 // replenish is how much data is received before a WINDOW_UPDATE is sent.
)

// wire is the HTTP/2 framing layer that the client and the server have in common. Only one goroutine at a time may read
// from it.
type wire struct {
	conn      net.Conn
	keepalive keepalive
	in        *bufio.Reader
	// framer decodes and encodes HTTP/2 frames. It reads from wire.in, and writes to the buffer wire.control.
	framer     *http2.Framer
	flowWindow flowWindow // flowWindow tracks how much data the peer will accept.

	// writing is a lock that is held while frames are written, and it guards the control buffer. It is a channel rather
	// than a mutex for the sake of tests with a fake clock. Writes to a slow link take time, and fake time cannot
	// advance while a goroutine waits for a mutex.
	writing chan struct{}
	control frames
}

// frames buffers the framer's output, so that several frames can be sent in one write.
type frames []byte

// Write implements io.Writer.
func (f *frames) Write(p []byte) (int, error) {
	*f = append(*f, p...)
	return len(p), nil
}

func newWire(conn net.Conn) *wire {
	w := &wire{conn: conn, flowWindow: newFlowWindow(), writing: make(chan struct{}, 1)}
	w.keepalive.conn, w.keepalive.ping = conn, w.ping
	w.in = bufio.NewReaderSize(&w.keepalive, readBuffer)
	w.framer = http2.NewFramer(&w.control, w.in)
	w.framer.SetMaxReadFrameSize(maxFrame)
	w.framer.MaxHeaderListSize = maxControl
	w.framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	return w
}

// write calls f to produce frames, and sends them all in one write.
func (w *wire) write(f func(*http2.Framer) error) error {
	w.writing <- struct{}{}
	defer func() { <-w.writing }()
	return w.writeLocked(f)
}

func (w *wire) writeLocked(f func(*http2.Framer) error) error {
	w.control = w.control[:0]
	if err := f(w.framer); err != nil {
		return err
	}
	_, err := w.conn.Write(w.control)
	return err
}

// next handles control frames until a HEADERS or DATA frame of the call arrives. For HEADERS it also returns the
// decoded fields. For DATA it returns only the frame header, and the caller must read the payload.
func (w *wire) next() (http2.FrameHeader, *http2.MetaHeadersFrame, error) {
	for {
		fh, err := w.framer.ReadFrameHeader()
		if err != nil {
			return fh, nil, w.explain(err)
		}
		if fh.Type == http2.FrameData {
			if fh.StreamID != streamID {
				return fh, nil, fmt.Errorf("%w: data arrived on stream %d, but the call uses stream %d", ErrProtocol, fh.StreamID, streamID)
			}
			return fh, nil, nil
		}
		if fh.Length > maxControl {
			return fh, nil, fmt.Errorf("%w: a %s frame has %d bytes, but at most %d are allowed", ErrProtocol, fh.Type, fh.Length, maxControl)
		}
		f, err := w.framer.ReadFrameForHeader(fh)
		if err != nil {
			return fh, nil, w.explain(err)
		}
		if h, ok := f.(*http2.MetaHeadersFrame); ok {
			if fh.StreamID != streamID {
				return fh, nil, fmt.Errorf("%w: a call arrived on stream %d, but a connection carries only one call, on stream %d", ErrProtocol, fh.StreamID, streamID)
			}
			return fh, h, nil
		}
		if err := w.handleControl(f); err != nil {
			return fh, nil, err
		}
	}
}

// handleControl processes a control frame, such as SETTINGS, PING or WINDOW_UPDATE.
func (w *wire) handleControl(f http2.Frame) error {
	switch f := f.(type) {
	case *http2.SettingsFrame:
		if f.IsAck() {
			return nil
		}
		if err := f.ForeachSetting(w.flowWindow.set); err != nil {
			return w.explain(err)
		}
		return w.write((*http2.Framer).WriteSettingsAck)
	case *http2.PingFrame:
		if f.IsAck() {
			return nil
		}
		return w.write(func(out *http2.Framer) error { return out.WritePing(true, f.Data) })
	case *http2.WindowUpdateFrame:
		return w.flowWindow.grow(f.StreamID, f.Increment)
	case *http2.RSTStreamFrame:
		return fmt.Errorf("the other side cancelled the call: %s", f.ErrCode)
	case *http2.GoAwayFrame:
		if f.ErrCode != http2.ErrCodeNo || f.LastStreamID < streamID {
			return fmt.Errorf("the other side closed the connection: %s %s", f.ErrCode, f.DebugData())
		}
	}
	return nil // Frames of other types, and a graceful GOAWAY, can safely be ignored.
}

// explain translates an error from reading a frame into one that describes the underlying cause.
func (w *wire) explain(err error) error {
	if w.keepalive.silent.Load() {
		return errSilent
	}
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF // A stream ends properly with an END_STREAM flag, so a bare EOF is unexpected.
	}
	var ofConnection http2.ConnectionError
	var ofStream http2.StreamError
	if errors.As(err, &ofConnection) || errors.As(err, &ofStream) || errors.Is(err, http2.ErrFrameTooLarge) {
		if detail := w.framer.ErrorDetail(); detail != nil {
			err = detail
		}
		return fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	return err
}
