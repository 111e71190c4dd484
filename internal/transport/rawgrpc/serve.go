package rawgrpc

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// Timeouts of a server.
const (
	handshakeTimeout = 10 * time.Second // for the headers of the call
	closeTimeout     = 5 * time.Second  // for the caller to hang up after the end
)

// Request is the callee's side of a stream. One goroutine at a time may read.
type Request struct {
	*wire
	ctx      context.Context
	first    chan struct{} // closed when the first data or the end has come
	firstErr error         // of waiting for it; read it after

	reading  sync.Mutex // held by Next and Read; guards what follows
	released bool       // the handler has returned
	prefix   [prefixSize]byte
	frame    int  // bytes of the open frame still to be read
	padding  int  // bytes that follow them
	message  int  // bytes of the open message still to be read
	over     bool // the caller sends no more
	received int  // bytes since the window was renewed

	accepted, ended bool // what was answered
}

// Serve serves the one call that conn carries, and closes conn. handle gets a
// call of the method; what it returns is the status of the call. It may return
// while another goroutine reads, which then gets an error.
func Serve(conn net.Conn, method string, handle func(*Request) error) error {
	defer conn.Close()
	r := &Request{wire: newWire(conn), first: make(chan struct{})}
	r.keepalive.callee = true
	r.keepalive.start()
	defer r.keepalive.stop()
	defer r.hangUp()
	_ = conn.SetDeadline(time.Now().Add(handshakeTimeout)) // if it fails, so does reading
	md, err := r.handshake(method)
	if err != nil {
		close(r.first)
		return r.End(err)
	}
	_ = conn.SetDeadline(time.Time{})
	ctx, cancel := context.WithCancel(metadata.NewIncomingContext(context.Background(), md))
	defer cancel()
	r.ctx = ctx
	go func() {
		defer close(r.first)
		if r.firstErr = r.open(); r.firstErr != nil {
			cancel()
		}
	}()
	return r.End(handle(r))
}

// hangUp waits for the caller to close the connection, so that the status
// arrives before the connection goes.
func (r *Request) hangUp() {
	_ = r.conn.SetReadDeadline(time.Unix(1, 0)) // ends a read in progress
	<-r.first
	r.reading.Lock()
	r.released = true
	r.reading.Unlock() // a late reader gets its error at once
	_ = r.conn.SetReadDeadline(time.Now().Add(closeTimeout))
	_, _ = io.Copy(io.Discard, r.in)
}

// handshake exchanges settings and reads the headers of the call.
func (r *Request) handshake(method string) (metadata.MD, error) {
	preface := make([]byte, len(http2.ClientPreface))
	if _, err := io.ReadFull(r.in, preface); err != nil {
		return nil, err
	}
	if string(preface) != http2.ClientPreface {
		return nil, fmt.Errorf("%w: it begins with %q", ErrProtocol, preface)
	}
	err := r.write(func(out *http2.Framer) error {
		if err := out.WriteSettings(
			http2.Setting{ID: http2.SettingInitialWindowSize, Val: maxWindow},
			http2.Setting{ID: http2.SettingMaxFrameSize, Val: maxFrame},
			http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: 1},
			http2.Setting{ID: http2.SettingMaxHeaderListSize, Val: maxControl},
		); err != nil {
			return err
		}
		return out.WriteWindowUpdate(0, maxWindow-defaultWindow)
	})
	if err != nil {
		return nil, err
	}
	_, h, err := r.next()
	switch {
	case err != nil:
		return nil, err
	case h == nil:
		return nil, fmt.Errorf("%w: data before headers", ErrProtocol)
	case h.PseudoValue("path") != method:
		return nil, status.Errorf(codes.Unimplemented, "this connection serves %s, not %q", method, h.PseudoValue("path"))
	}
	md := metadataOf(h)
	if kind := strings.Join(md.Get("content-type"), ","); !strings.HasPrefix(kind, contentType) {
		return nil, status.Errorf(codes.InvalidArgument, "content-type %q, want %s", kind, contentType)
	}
	r.over = h.StreamEnded()
	return md, nil
}

// Context has the metadata of the call. It ends with the connection, as long as
// nothing was sent on it, and with the call.
func (r *Request) Context() context.Context { return r.ctx }

// Accept answers that the call is taken. It must come before End.
func (r *Request) Accept(md metadata.MD) error {
	r.accepted = true
	return r.write(func(out *http2.Framer) error {
		return writeHeaders(out, false, append(responseFields(), fields(md)...))
	})
}

func responseFields() []hpack.HeaderField {
	return []hpack.HeaderField{{Name: ":status", Value: "200"}, {Name: "content-type", Value: contentType}}
}

// End sends the status of the call, once, and returns err.
func (r *Request) End(err error) error {
	if r.ended {
		return err
	}
	r.ended = true
	trailers := statusFields(err)
	if !r.accepted {
		trailers = append(responseFields(), trailers...)
	}
	_ = r.conn.SetWriteDeadline(time.Now().Add(closeTimeout))
	_ = r.write(func(out *http2.Framer) error { return writeHeaders(out, true, trailers) }) // the caller may be gone
	return err
}

// Next waits for the next message and returns its length. Read then reads it. The
// error is io.EOF if the caller has sent all.
func (r *Request) Next() (int, error) {
	<-r.first
	if r.firstErr != nil {
		return 0, r.firstErr
	}
	r.reading.Lock()
	defer r.reading.Unlock()
	if r.released {
		return 0, net.ErrClosed
	}
	if err := r.open(); err != nil {
		return 0, err
	}
	if err := r.fill(r.prefix[:]); err != nil {
		return 0, err
	}
	if r.prefix[0] != 0 {
		return 0, fmt.Errorf("%w: the message is compressed", ErrProtocol)
	}
	r.message = int(binary.BigEndian.Uint32(r.prefix[1:]))
	return r.message, nil
}

// Read fills p with the next bytes of the message, which must have that many.
func (r *Request) Read(p []byte) error {
	r.reading.Lock()
	defer r.reading.Unlock()
	if r.released {
		return net.ErrClosed
	}
	if len(p) > r.message {
		return fmt.Errorf("%w: %d bytes of the message are left, expected %d", ErrProtocol, r.message, len(p))
	}
	r.message -= len(p)
	return r.fill(p)
}

// fill reads len(p) bytes of data, across frames.
func (r *Request) fill(p []byte) error {
	for len(p) > 0 {
		if err := r.open(); err != nil {
			return r.explain(err)
		}
		n, err := io.ReadFull(r.in, p[:min(len(p), r.frame)])
		r.frame -= n
		p = p[n:]
		if err != nil {
			return r.explain(err)
		}
	}
	return nil
}

// open returns when a frame with data is open, or with io.EOF if none follows.
func (r *Request) open() error {
	for r.frame == 0 {
		if _, err := r.in.Discard(r.padding); err != nil {
			return r.explain(err)
		}
		r.padding = 0
		if r.over {
			return io.EOF
		}
		fh, h, err := r.next()
		if err != nil {
			return err
		}
		if h != nil {
			return fmt.Errorf("%w: headers in the middle of the stream", ErrProtocol)
		}
		if err := r.begin(fh); err != nil {
			return err
		}
	}
	return nil
}

// begin opens a DATA frame.
func (r *Request) begin(fh http2.FrameHeader) error {
	r.frame, r.over = int(fh.Length), fh.Flags.Has(http2.FlagDataEndStream)
	if fh.Flags.Has(http2.FlagDataPadded) && r.frame > 0 {
		padding, err := r.in.ReadByte()
		if err != nil {
			return r.explain(err)
		}
		r.padding = int(padding)
		if r.frame -= 1 + r.padding; r.frame < 0 {
			return fmt.Errorf("%w: %d bytes of padding in a frame of %d", ErrProtocol, padding, fh.Length)
		}
	}
	if r.received += int(fh.Length); r.received < replenish {
		return nil
	}
	n := uint32(r.received)
	r.received = 0
	return r.write(func(out *http2.Framer) error {
		if err := out.WriteWindowUpdate(0, n); err != nil {
			return err
		}
		return out.WriteWindowUpdate(streamID, n)
	})
}
