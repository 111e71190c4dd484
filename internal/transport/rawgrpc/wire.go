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

// ErrProtocol means that what came is not gRPC as this package understands it.
var ErrProtocol = errors.New("not the gRPC stream that was expected")

// Sizes, in bytes.
const (
	maxFrame      = 1 << 20       // of the frames that this side reads
	maxControl    = 16 << 10      // of those that are not DATA
	maxWindow     = 1<<31 - 1     // the largest window of HTTP/2
	readBuffer    = 4 << 10       // holds frame headers; longer reads go past it
	prefixSize    = 5             // of a gRPC message: a flag and the length
	streamID      = uint32(1)     // id of the only stream of a connection
	headerSize    = 9             // of a frame
	defaultWindow = 1<<16 - 1     // the window until the other side names its own
	defaultFrame  = 16 << 10      // the longest frame until the other side names its own
	replenish     = maxWindow / 2 // received bytes after which the window is renewed
)

// wire is a connection with frames, as both sides of a call need it. One
// goroutine at a time may read.
type wire struct {
	conn       net.Conn
	keepalive  keepalive
	in         *bufio.Reader
	framer     *http2.Framer // reads from in, writes to control
	flowWindow flowWindow    // what the other side takes

	// writing holds a token while frames are written, and guards control. It is a channel because
	// fake time cannot pass while a goroutine waits for a mutex, and writes to a slow link take time.
	writing chan struct{}
	control frames
}

// frames collects what the framer writes, so that several leave in one write.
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

// write sends what f writes to the framer.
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

// next handles frames until one comes that belongs to the call: headers, which it
// returns, or DATA, whose payload is still to be read.
func (w *wire) next() (http2.FrameHeader, *http2.MetaHeadersFrame, error) {
	for {
		fh, err := w.framer.ReadFrameHeader()
		if err != nil {
			return fh, nil, w.explain(err)
		}
		if fh.Type == http2.FrameData {
			if fh.StreamID != streamID {
				return fh, nil, fmt.Errorf("%w: data of stream %d, the call is stream %d", ErrProtocol, fh.StreamID, streamID)
			}
			return fh, nil, nil
		}
		if fh.Length > maxControl {
			return fh, nil, fmt.Errorf("%w: a frame %s of %d bytes, at most %d", ErrProtocol, fh.Type, fh.Length, maxControl)
		}
		f, err := w.framer.ReadFrameForHeader(fh)
		if err != nil {
			return fh, nil, w.explain(err)
		}
		if h, ok := f.(*http2.MetaHeadersFrame); ok {
			if fh.StreamID != streamID {
				return fh, nil, fmt.Errorf("%w: a call on stream %d; a connection carries one call, on stream %d", ErrProtocol, fh.StreamID, streamID)
			}
			return fh, h, nil
		}
		if err := w.handleControl(f); err != nil {
			return fh, nil, err
		}
	}
}

// handleControl does what a frame asks that is about the connection.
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
		return fmt.Errorf("the other side gave the call up: %s", f.ErrCode)
	case *http2.GoAwayFrame:
		if f.ErrCode != http2.ErrCodeNo || f.LastStreamID < streamID {
			return fmt.Errorf("the other side ends the connection: %s %s", f.ErrCode, f.DebugData())
		}
	}
	return nil // others may be ignored
}

// explain names the cause of a failure to read a frame.
func (w *wire) explain(err error) error {
	if w.keepalive.silent.Load() {
		return errSilent
	}
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF // there is a frame that says that nothing follows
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
