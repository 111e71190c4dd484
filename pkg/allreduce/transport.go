package allreduce

import (
	"context"
	"time"

	"google.golang.org/grpc/metadata"
)

// dialer opens streams to the right neighbour. It has two implementations: wireDialer uses our own package rawgrpc, and
// grpcDialer uses grpc-go.
type dialer interface {
	// open opens a stream and returns once the neighbour has accepted it. The context limits only this wait, and not
	// the lifetime of the stream. An error with the gRPC code Unavailable means that a retry may succeed.
	open(ctx context.Context, md metadata.MD) (rightStream, error)
	// reached reports whether a network connection to the neighbour is established.
	reached() bool
	close() error
}

// rightStream is the outgoing stream to the right neighbour. One goroutine may call send while another is blocked in
// wait.
type rightStream interface {
	// send writes one segment and returns once payload may be overwritten. It blocks for as long as the neighbour
	// accepts no data, and only hangUp interrupts it.
	send(h Header, payload []byte) error
	// closeSend notifies the neighbour that this rank is leaving the ring cleanly.
	closeSend() error
	// wait blocks until the neighbour ends the stream, and returns the final status. Both nil and the gRPC code Aborted
	// mean that the neighbour left cleanly.
	wait() error
	// hangUp aborts the stream immediately. It may be called more than once.
	hangUp()
	// release frees the stream's memory. It must be called only after the last send has returned.
	release()
}

// leftStream is the stream that the left neighbour has opened.
type leftStream interface {
	// accept notifies the neighbour that its stream has been accepted.
	accept() error
	// take returns the next segment from shared memory, polling for at most the duration spin. It returns nil if none
	// arrives. The caller must then wait for recv, which delivers either the segment itself or a wakeup message (a
	// doorbell), after which take should be called again.
	take(spin time.Duration) (*Segment, error)
	// near reports whether the neighbour sends its segments through shared memory.
	near() bool
	// recv returns the next message from the network stream, or io.EOF if the neighbour has left cleanly. The message
	// is either a segment or a wakeup message (a doorbell), which has Kind 0 and signals new data in shared memory. If
	// possible, recv writes the payload directly into the vector that is being summed, which its argument gives access
	// to.
	recv(into *inPlace) (*Segment, error)
	// release frees the stream's memory as soon as all received segments have been freed. It must be called only after
	// the last receive has returned.
	release()
}
