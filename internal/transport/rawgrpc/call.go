package rawgrpc

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"net"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/metadata"
)

// Call is the caller's side of a stream. One goroutine at a time may send, while
// another waits for the answer.
type Call struct {
	*wire
	out   *bufio.Writer // for a connection without writev; otherwise nil
	lead  []byte        // the first bytes of a message
	heads []byte        // headers of frames
	parts [][]byte      // what is written at once
	rest  net.Buffers   // the part of it that is still to be written
}

// Start calls a method, such as "/package.Service/Method", on a connection that has
// carried nothing yet and belongs to the Call from now on. It does not wait for
// an answer.
func Start(conn net.Conn, method string, md metadata.MD) (*Call, error) {
	c := &Call{wire: newWire(conn)}
	if _, ok := conn.(*net.TCPConn); !ok {
		c.out = bufio.NewWriterSize(conn, defaultFrame)
	}
	err := c.write(func(out *http2.Framer) error {
		_, _ = c.control.Write([]byte(http2.ClientPreface)) // never fails
		if err := out.WriteSettings(http2.Setting{ID: mark, Val: 1}, http2.Setting{ID: http2.SettingEnablePush, Val: 0}); err != nil {
			return err
		}
		return writeHeaders(out, false, append([]hpack.HeaderField{
			{Name: ":method", Value: "POST"},
			{Name: ":scheme", Value: "http"},
			{Name: ":path", Value: method},
			{Name: ":authority", Value: conn.RemoteAddr().String()},
			{Name: "content-type", Value: contentType},
			{Name: "te", Value: "trailers"},
		}, fields(md)...))
	})
	if err != nil {
		return nil, err
	}
	c.keepalive.start()
	return c, nil
}

// Accepted waits for the other side to take the call, and returns what it says
// with that. The error of a call that is refused has a gRPC status.
func (c *Call) Accepted() (metadata.MD, error) {
	_, h, err := c.next()
	switch {
	case err != nil:
		return nil, err
	case h == nil:
		return nil, fmt.Errorf("%w: data before headers", ErrProtocol)
	case h.StreamEnded():
		return nil, refusal(h)
	}
	return metadataOf(h), nil
}

// Wait returns how the other side ends the call: nil if all is well, otherwise an
// error with a gRPC status, or that of a lost connection. It also takes note of
// what the other side has room for, so it must run while Send does.
func (c *Call) Wait() error {
	_, h, err := c.next()
	switch {
	case err != nil:
		return err
	case h == nil:
		return fmt.Errorf("%w: an answer on a one-way stream", ErrProtocol)
	case !h.StreamEnded():
		return fmt.Errorf("%w: headers in the middle of the stream", ErrProtocol)
	}
	return statusOf(h)
}

// Send sends one message: head, and then body. It returns when both may be
// overwritten, and waits for as long as the other side takes nothing.
func (c *Call) Send(head, body []byte) error {
	c.lead = binary.BigEndian.AppendUint32(append(c.lead[:0], 0), uint32(len(head)+len(body)))
	c.lead = append(c.lead, head...)
	lead := c.lead
	for len(lead)+len(body) > 0 {
		n, frame, err := c.flowWindow.take(len(lead) + len(body))
		if err != nil {
			return err
		}
		c.heads, c.parts = c.heads[:0], c.parts[:0]
		for n > 0 {
			m := min(n, frame)
			k := min(m, len(lead))
			c.addFrame(lead[:k], body[:m-k])
			lead, body, n = lead[k:], body[m-k:], n-m
		}
		if err := c.flush(); err != nil {
			return err
		}
	}
	return nil
}

// addFrame adds a DATA frame to what flush writes.
func (c *Call) addFrame(lead, body []byte) {
	n, at := len(lead)+len(body), len(c.heads)
	c.heads = append(c.heads, byte(n>>16), byte(n>>8), byte(n), byte(http2.FrameData), 0, 0, 0, 0, byte(streamID))
	c.heads = append(c.heads, lead...)
	c.parts = append(c.parts, c.heads[at:]) // stays valid when heads moves
	if len(body) > 0 {
		c.parts = append(c.parts, body)
	}
}

func (c *Call) flush() error {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	var err error
	if secured, ok := c.conn.(*securedConn); ok {
		secured.below.begin()
		err = cmp.Or(c.writeParts(), secured.below.end())
	} else {
		err = c.writeParts()
	}
	if err != nil {
		return err
	}
	c.keepalive.moved.Add(1)
	return nil
}

func (c *Call) writeParts() error {
	c.rest = c.parts
	if c.out == nil {
		_, err := c.rest.WriteTo(c.conn)
		return err
	}
	if _, err := c.rest.WriteTo(c.out); err != nil {
		return err
	}
	return c.out.Flush()
}

// CloseSend says that no more messages follow.
func (c *Call) CloseSend() error {
	return c.write(func(out *http2.Framer) error { return out.WriteData(streamID, true, nil) })
}

// Close ends the connection, and with it every call of another method. It may be
// called more than once and at any time.
func (c *Call) Close() {
	c.keepalive.stop()
	c.flowWindow.close()
	_ = c.conn.Close() // nothing is left that could be lost
}
