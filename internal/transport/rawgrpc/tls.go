package rawgrpc

import (
	"context"
	"net"
	"sync"

	"google.golang.org/grpc/credentials"
)

// batchSize is the number of bytes from which a batch of TLS records is written.
const batchSize = 256 << 10

// Handshake secures a new connection to authority with creds, for Start. Package tls makes a
// system call for each record of 16 KiB; on this connection a Call writes many records at once.
func Handshake(ctx context.Context, creds credentials.TransportCredentials, authority string, raw net.Conn) (net.Conn, error) {
	below := &batcher{Conn: raw}
	conn, _, err := creds.ClientHandshake(ctx, authority, below)
	switch {
	case err != nil:
		return nil, err
	case conn == net.Conn(below): // no encryption
		return raw, nil
	}
	return &securedConn{conn, below}, nil
}

// securedConn is an encrypted connection whose records can be written in batches.
type securedConn struct {
	net.Conn
	below *batcher
}

// Close implements net.Conn. It closes the socket first: TLS would wait behind a batch that is
// stuck to send its closing alert, and gRPC marks the end of a call itself.
func (c *securedConn) Close() error {
	err := c.below.Close()
	_ = c.Conn.Close() // cannot send the alert
	return err
}

// batcher is a connection that joins the writes between begin and end.
type batcher struct {
	net.Conn

	mu       sync.Mutex // guards what follows; TLS also writes while it reads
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
	if b.batch = append(b.batch, p...); len(b.batch) >= batchSize {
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

// end writes the bytes that are left.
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
