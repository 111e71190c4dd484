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
	handshakeTimeout = 10 * time.Second // handshakeTimeout limits the wait for the request headers.
	closeTimeout     = 5 * time.Second  // closeTimeout limits the wait for the client to disconnect after the call has ended.
)

// Request is the server's side of a stream. Only one goroutine at a time may read from it.
type Request struct {
	*wire
	ctx      context.Context
	first    chan struct{} // first is closed when the first data frame or the end of the stream has arrived.
	firstErr error         // firstErr is the error from waiting for the first data frame. Read it only after first is closed.

	reading    sync.Mutex // reading is held by Next and Read, and guards the fields below.
	released   bool       // released is true once the handler has returned.
	prefix     [prefixSize]byte
	frame      int  // frame is the number of unread payload bytes in the current DATA frame.
	padding    int  // padding is the number of padding bytes at the end of the current DATA frame.
	message    int  // message is the number of unread bytes in the current gRPC message.
	clientDone bool // clientDone is true once the client has ended the stream.
	received   int  // received counts the bytes received since the last WINDOW_UPDATE was sent.

	accepted, ended bool // accepted and ended record whether the response headers and the trailers have been sent.
}

// Serve serves the single gRPC call on a connection, and then closes the connection. If the call is for the given
// method, Serve passes it to the handler, whose result becomes the call's status. The handler may return while another
// goroutine is still reading the request. That read then fails.
func Serve(conn net.Conn, method string, handle func(*Request) error) error {
	defer conn.Close()
	r := &Request{wire: newWire(conn), first: make(chan struct{})}
	r.keepalive.callee = true
	r.keepalive.start()
	defer r.keepalive.stop()
	defer r.hangUp()
	// Ignore the error: if the connection is broken, the next read fails too.
	_ = conn.SetDeadline(time.Now().Add(handshakeTimeout))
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

// hangUp waits for the client to close the connection first, so that the status reaches the client before the
// connection is torn down.
func (r *Request) hangUp() {
	_ = r.conn.SetReadDeadline(time.Unix(1, 0)) // A deadline in the past interrupts any read in progress.
	<-r.first
	r.reading.Lock()
	r.released = true
	r.reading.Unlock() // Unlock before draining, so that a late reader fails immediately.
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
		return nil, fmt.Errorf("%w: the connection begins with %q instead of the HTTP/2 preface", ErrProtocol, preface)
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
		return nil, fmt.Errorf("%w: data arrived before the headers", ErrProtocol)
	case h.PseudoValue("path") != method:
		return nil, status.Errorf(codes.Unimplemented, "the gRPC method %q is not available on this connection, which serves only %s",
			h.PseudoValue("path"), method)
	}
	md := metadataOf(h)
	if kind := strings.Join(md.Get("content-type"), ","); !strings.HasPrefix(kind, contentType) {
		return nil, status.Errorf(codes.InvalidArgument, "the request has the content-type %q, but it must be %s", kind, contentType)
	}
	r.clientDone = h.StreamEnded()
	return md, nil
}

// Context returns a context that carries the call's metadata. It is canceled when the call ends. It is also canceled if
// the client ends the stream or the connection is lost before any data have arrived.
func (r *Request) Context() context.Context { return r.ctx }

// Accept sends the response headers, which tell the client that the call is accepted. It must not be called after End.
func (r *Request) Accept(md metadata.MD) error {
	r.accepted = true
	return r.write(func(out *http2.Framer) error {
		return writeHeaders(out, false, append(responseFields(), fields(md)...))
	})
}

func responseFields() []hpack.HeaderField {
	return []hpack.HeaderField{{Name: ":status", Value: "200"}, {Name: "content-type", Value: contentType}}
}

// End sends err to the client as the call's status, and returns err. Only the first call of End sends anything.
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
	// Ignore the error: the client may already be gone.
	_ = r.write(func(out *http2.Framer) error { return writeHeaders(out, true, trailers) })
	return err
}

// Next waits for the next message and returns its length in bytes. Call Read to get the content. Next returns io.EOF
// after the client's last message.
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
		return 0, fmt.Errorf("%w: the message is compressed, which is not supported", ErrProtocol)
	}
	r.message = int(binary.BigEndian.Uint32(r.prefix[1:]))
	return r.message, nil
}

// Read fills p with the next bytes of the current message. It fails if fewer than len(p) bytes are left.
func (r *Request) Read(p []byte) error {
	r.reading.Lock()
	defer r.reading.Unlock()
	if r.released {
		return net.ErrClosed
	}
	if len(p) > r.message {
		return fmt.Errorf("%w: only %d bytes of the message are left, but %d were expected", ErrProtocol, r.message, len(p))
	}
	r.message -= len(p)
	return r.fill(p)
}

// fill reads exactly len(p) bytes of payload, which may span several DATA frames.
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

// open advances to a DATA frame that has unread payload. It returns io.EOF if the client has ended the stream.
func (r *Request) open() error {
	for r.frame == 0 {
		if _, err := r.in.Discard(r.padding); err != nil {
			return r.explain(err)
		}
		r.padding = 0
		if r.clientDone {
			return io.EOF
		}
		fh, h, err := r.next()
		if err != nil {
			return err
		}
		if h != nil {
			return fmt.Errorf("%w: headers arrived in the middle of the stream", ErrProtocol)
		}
		if err := r.begin(fh); err != nil {
			return err
		}
	}
	return nil
}

// begin starts reading a DATA frame. It also replenishes the client's flow-control window when half of it is used up.
func (r *Request) begin(fh http2.FrameHeader) error {
	r.frame, r.clientDone = int(fh.Length), fh.Flags.Has(http2.FlagDataEndStream)
	if fh.Flags.Has(http2.FlagDataPadded) && r.frame > 0 {
		padding, err := r.in.ReadByte()
		if err != nil {
			return r.explain(err)
		}
		r.padding = int(padding)
		r.frame -= 1 + r.padding
		if r.frame < 0 {
			return fmt.Errorf("%w: %d bytes of padding do not fit into a frame of %d bytes", ErrProtocol, padding, fh.Length)
		}
	}
	r.received += int(fh.Length)
	if r.received < replenish {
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
