package allreduce

import (
	"context"
	"time"

	"google.golang.org/grpc/metadata"
)

// dialer opens streams to the right neighbour. There are two: one of our own
// (wire.go), and one over a client of grpc-go (grpc.go).
type dialer interface {
	// open returns when the neighbour has taken the stream. ctx bounds only that.
	// An error with the status Unavailable says that it may be there later.
	open(ctx context.Context, md metadata.MD) (rightStream, error)
	// reached reports whether there is a connection.
	reached() bool
	close() error
}

// rightStream is the stream to the right neighbour. One goroutine sends while
// another waits.
type rightStream interface {
	// send returns when payload may be overwritten. It waits until the neighbour
	// takes the segment; only hangUp ends that.
	send(h Header, payload []byte) error
	// closeSend tells the neighbour that this rank leaves in good order.
	closeSend() error
	// wait returns how the neighbour ends the stream: nil or the status Aborted
	// stand for good order.
	wait() error
	// hangUp ends everything at once. It may be called again.
	hangUp()
	// release gives memory back. Nobody sends any more.
	release()
}

// leftStream is the stream that the left neighbour has opened.
type leftStream interface {
	// accept tells the neighbour that it has its place.
	accept() error
	// take returns the next segment if it comes through shared memory within spin, or
	// else nil: then the next one of recv is due, or a doorbell after which take has one.
	take(spin time.Duration) (*Segment, error)
	// near reports whether segments come through shared memory.
	near() bool
	// recv returns the next segment or doorbell of the stream, or io.EOF if the neighbour
	// leaves in good order. A doorbell has no Kind. It offers each payload to into first.
	recv(into *inPlace) (*Segment, error)
	// release gives memory back, as soon as all segments are freed. Nobody receives
	// any more.
	release()
}
