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

// Call is the client's side of a stream. One goroutine at a time may send, while another waits for the server's
// response.
type Call struct {
	*wire
	// out buffers writes to a connection that does not support writev. It is nil for a plain TCP connection.
	out *bufio.Writer
	// lead holds the first bytes of the current message: the gRPC length prefix, followed by the head argument of Send.
	lead  []byte
	heads []byte      // heads holds the frame headers for the next write, along with the copied first bytes of the message.
	parts [][]byte    // parts lists the frame headers and payloads that the next write sends.
	rest  net.Buffers // rest is the portion of parts that has not been written yet.
}

// Start begins a call of a method such as "/package.Service/Method". The connection must be unused, and the Call takes
// ownership of it. Start does not wait for a response.
func Start(conn net.Conn, method string, md metadata.MD) (*Call, error) {
	c := &Call{wire: newWire(conn)}
	if _, ok := conn.(*net.TCPConn); !ok {
		c.out = bufio.NewWriterSize(conn, defaultFrame)
	}
	err := c.write(func(out *http2.Framer) error {
		_, _ = c.control.Write([]byte(http2.ClientPreface)) // Writing to the in-memory buffer never fails.
		if err := out.WriteSettings(http2.Setting{ID: markerSetting, Val: 1}, http2.Setting{ID: http2.SettingEnablePush, Val: 0}); err != nil {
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

// Accepted waits for the server to accept the call, and returns the response metadata. If the server refuses the call,
// the error carries a gRPC status.
func (c *Call) Accepted() (metadata.MD, error) {
	_, h, err := c.next()
	switch {
	case err != nil:
		return nil, err
	case h == nil:
		return nil, fmt.Errorf("%w: data arrived before the headers", ErrProtocol)
	case h.StreamEnded():
		return nil, refusal(h)
	}
	return metadataOf(h), nil
}

// Wait blocks until the server ends the call. It returns nil on success, and otherwise the server's gRPC status or a
// connection error. Wait also processes the server's flow-control updates, so it must run concurrently with Send.
func (c *Call) Wait() error {
	_, h, err := c.next()
	switch {
	case err != nil:
		return err
	case h == nil:
		return fmt.Errorf("%w: an answer arrived on a one-way stream", ErrProtocol)
	case !h.StreamEnded():
		return fmt.Errorf("%w: headers arrived in the middle of the stream", ErrProtocol)
	}
	return statusOf(h)
}

// Send sends one message, which is the concatenation of the two slices. Both may be reused once it returns. Send blocks
// for as long as the server accepts no data.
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

// addFrame appends a DATA frame to the buffers that the next flush writes.
func (c *Call) addFrame(lead, body []byte) {
	n, at := len(lead)+len(body), len(c.heads)
	c.heads = append(c.heads, byte(n>>16), byte(n>>8), byte(n), byte(http2.FrameData), 0, 0, 0, 0, byte(streamID))
	c.heads = append(c.heads, lead...)
	c.parts = append(c.parts, c.heads[at:]) // This slice stays valid even if a later append reallocates c.heads.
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

// CloseSend signals to the server that no more messages follow.
func (c *Call) CloseSend() error {
	return c.write(func(out *http2.Framer) error { return out.WriteData(streamID, true, nil) })
}

// Close closes the connection, which unblocks any method of the Call that is in progress. It may be called at any time
// and more than once.
func (c *Call) Close() {
	c.keepalive.stop()
	c.flowWindow.close()
	_ = c.conn.Close() // Ignore the error: there is no buffered data to lose.
}
