package rawgrpc

import (
	"context"
	"net"
	"sync"

	"google.golang.org/grpc/credentials"
)

// batchSize is the number of buffered bytes at which a batch of TLS records is written to the socket.
const batchSize = 256 << 10

// Handshake runs the client's TLS handshake on a new connection, and returns a connection to pass to Start. The
// authority parameter is the server's name. Package tls normally makes one system call for each 16 KiB record. On the
// returned connection, a Call writes many records per system call.
func Handshake(ctx context.Context, creds credentials.TransportCredentials, authority string, raw net.Conn) (net.Conn, error) {
	below := &batcher{Conn: raw}
	conn, _, err := creds.ClientHandshake(ctx, authority, below)
	switch {
	case err != nil:
		return nil, err
	case conn == net.Conn(below): // The credentials do not encrypt, so there are no records to batch.
		return raw, nil
	}
	return &securedConn{conn, below}, nil
}

// securedConn is an encrypted connection whose records can be written in batches.
type securedConn struct {
	net.Conn
	below *batcher
}

// Close implements net.Conn. It closes the socket before the TLS layer, because sending the TLS close alert could block
// behind a stalled write. The alert is not needed, since gRPC marks the end of a call itself.
func (c *securedConn) Close() error {
	err := c.below.Close()
	_ = c.Conn.Close() // Ignore the error: the close alert cannot be sent on the closed socket.
	return err
}

// batcher is a connection that coalesces the writes made between calls of begin and end.
type batcher struct {
	net.Conn

	mu       sync.Mutex // mu guards the fields below. It is needed because TLS can also write during a read.
	batching bool
	batch    []byte
}

// Write implements net.Conn.
func (b *batcher) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.batching {
		return b.Conn.Write(p)
	}
	b.batch = append(b.batch, p...)
	if len(b.batch) >= batchSize {
		if err := b.flushLocked(); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func (b *batcher) begin() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.batching = true
}

// end stops batching, and flushes the buffered bytes.
func (b *batcher) end() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.batching = false
	return b.flushLocked()
}

func (b *batcher) flushLocked() error {
	if len(b.batch) == 0 {
		return nil
	}
	_, err := b.Conn.Write(b.batch)
	b.batch = b.batch[:0]
	return err
}
