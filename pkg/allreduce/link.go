package allreduce

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Link connects one rank to its two neighbours in the ring. It sends to the right neighbour and receives from the left
// neighbour. A Link is not safe for concurrent use, and it cannot be used after any error.
type Link interface {
	// Send sends a segment to the right neighbour. It returns as soon as the caller may overwrite payload, without
	// waiting for delivery. If the link's buffer is full, Send blocks for at most wait. The buffer must hold at least
	// Options.Window segments, or the ring could deadlock.
	Send(ctx context.Context, wait time.Duration, h Header, payload []byte) error

	// Recv returns the next segment from the left neighbour, blocking for at most wait. Segments arrive in the order in
	// which they were sent. The caller must call the segment's Free function exactly once.
	Recv(ctx context.Context, wait time.Duration) (*Segment, error)
}

// Segment is a received message.
type Segment struct {
	Header Header
	// Payload holds the numbers in little-endian order, split into the buffers that the transport delivered. A number
	// may span two buffers.
	Payload [][]byte
	// Free releases the segment's memory. The segment must not be used afterwards.
	Free func()

	inPlace bool // inPlace is true if the payload was written directly into the vector. Payload is then empty.
}

// ErrTimeout means that a neighbour did not connect, send or receive before the deadline.
var ErrTimeout = errors.New("no answer within the deadline")

// ErrLeft means that a neighbour closed its connection cleanly. That neighbour is still alive, so the cause of the
// broken ring lies elsewhere.
var ErrLeft = errors.New("left the ring")

// ErrClosed means that this process has closed the link.
var ErrClosed = errors.New("the ring is closed")

// ErrStale means that the ring has been replaced by a newer generation, that is, by a new set of members. The caller
// should abandon any work that it began on the old ring.
var ErrStale = errors.New("a newer generation has taken over")

// NeighbourError reports a failure in communicating with a neighbour. It identifies the worker with which this rank
// lost contact, which is not necessarily the worker that caused the failure.
type NeighbourError struct {
	WorkerID string // WorkerID is the neighbour's Member.ID, or "rank N" if the ring was given no IDs.
	Address  string // Address is the neighbour's network address, if it is known.
	Round    int    // Round is the round in which the operation failed, or -1 if no operation was running.
	Err      error
}

// Error returns a message that includes the worker, its address and the round.
func (e *NeighbourError) Error() string {
	who := e.WorkerID
	if e.Address != "" {
		who += " at " + e.Address
	}
	if e.Round >= 0 {
		return fmt.Sprintf("ring round %d: neighbour %s: %v", e.Round, who, e.Err)
	}
	return fmt.Sprintf("neighbour %s: %v", who, e.Err)
}

// Unwrap returns the cause.
func (e *NeighbourError) Unwrap() error { return e.Err }
