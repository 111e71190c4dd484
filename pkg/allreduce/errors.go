package allreduce

import (
	"errors"
	"fmt"
)

// ErrTimeout means that a neighbour did not connect, send or receive before the deadline.
var ErrTimeout = errors.New("no answer within the deadline")

// ErrLeft means that a neighbour closed its connection cleanly. That neighbour is still alive, so the cause of the
// broken ring lies elsewhere.
var ErrLeft = errors.New("it has left the ring of workers, usually because it is stopping or another worker failed")

// ErrClosed means that this process has closed the link.
var ErrClosed = errors.New("this worker has already closed its connections to the job's other workers")

// ErrStale means that the ring has been replaced by a newer generation, that is, by a new set of members. The caller
// should abandon any work that it began on the old ring.
var ErrStale = errors.New("the job's set of workers has changed, so training continues with the new set")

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
		return fmt.Sprintf("the all-reduce between the workers failed (round %d), because of worker %s: %v", e.Round, who, e.Err)
	}
	return fmt.Sprintf("cannot communicate with the neighbouring worker %s: %v", who, e.Err)
}

// Unwrap returns the cause.
func (e *NeighbourError) Unwrap() error { return e.Err }
