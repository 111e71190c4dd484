// Package ringlink defines the messages that the ranks of an all-reduce exchange, and the link that carries them.
// Package allreduce implements the link with gRPC streams and shared memory, and package linktest tests implementations.
package ringlink

import (
	"context"
	"time"
)

// Link connects one rank to its two neighbours in the ring. It sends to the right neighbour and receives from the left
// neighbour. A Link is not safe for concurrent use, and it cannot be used after any error.
type Link interface {
	// Send sends a segment to the right neighbour. It returns as soon as the caller may overwrite payload, without
	// waiting for delivery. If the link's buffer is full, Send blocks for at most wait. The buffer must hold at least
	// allreduce.Options.Window segments, or the ring could deadlock.
	Send(ctx context.Context, wait time.Duration, h Header, payload []byte) error

	// Recv returns the next segment from the left neighbour, blocking for at most wait. Segments arrive in the order in
	// which they were sent. The caller must call the segment's Free function exactly once.
	Recv(ctx context.Context, wait time.Duration) (*Segment, error)
}

// Segment is a received message.
type Segment struct {
	Header Header
	// Payload holds the numbers in little-endian order.
	Payload []byte
	// Free releases the segment's memory. The segment must not be used afterwards.
	Free func()

	InPlace bool // InPlace is true if the payload was written directly into the vector. Payload is then empty.
}
