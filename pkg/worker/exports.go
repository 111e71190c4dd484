package worker

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// minChunks and minChunkBytes determine the size of the chunks in which a training state is sent to another worker. The
// state is split into at least about minChunks chunks, unless they would be smaller than minChunkBytes.
//
// Small chunks reduce the delay, because a rank that forwards the state always lags one chunk behind its source.
const minChunks, minChunkBytes = 256, 512

// exports holds the training state that this worker offers to other ranks. The training goroutine publishes the state,
// and the peer service sends it to the ranks that are behind. Only one state is offered at a time. It is not copied:
// each request encodes it directly from the trainer's memory.
type exports struct {
	// mu guards the fields below. It is also held for reading while the offered state is being encoded.
	mu      sync.RWMutex
	offer   export
	size    int64
	encode  func(io.Writer) error // nil if nothing is on offer
	changed chan struct{}         // closed and replaced when the offer changes
}

// export identifies a training state that one worker can request from another.
type export struct {
	job         string
	generation  uint64
	epoch, step int64
}

func exportOf(r *pb.FetchStateRequest) export {
	return export{r.GetJobId(), r.GetGeneration(), int64(r.GetCursor().GetEpoch()), r.GetCursor().GetStep()}
}

func newExports() *exports { return &exports{changed: make(chan struct{})} }

// publish offers a training state to other workers. The state must not change until the caller has withdrawn the offer
// by calling the returned function. That call makes any transfers in progress fail, and does not wait for their
// receivers.
func (e *exports) publish(want *pb.FetchStateRequest, size int64, encode func(io.Writer) error) (withdraw func()) {
	e.put(exportOf(want), size, encode)
	return func() { e.put(export{}, 0, nil) }
}

func (e *exports) put(offer export, size int64, encode func(io.Writer) error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.offer, e.size, e.encode = offer, size, encode
	close(e.changed)
	e.changed = make(chan struct{})
}

// serve sends the requested training state to another worker, in chunks. The requesting worker may be slightly ahead of
// this one, so serve first waits until the state is published or ctx is done. It runs on a request's goroutine, and
// therefore converts a panic into an error.
func (e *exports) serve(ctx context.Context, want export, send func(*pb.StateChunk) error) (err error) {
	defer panics.Catch(&err)
	e.mu.RLock()
	defer e.mu.RUnlock()
	for e.encode == nil || e.offer != want {
		if ctx.Err() != nil {
			return fmt.Errorf("job %s: cannot send the training state (generation %d, %s) to another worker, because this worker did "+
				"not have that state before the request ended: %w",
				want.job, want.generation, position{Epoch: int(want.epoch), Step: int(want.step)}, ctx.Err())
		}
		changed := e.changed
		e.unlocked(func() {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		})
	}
	size := int(min(max(e.size/minChunks, minChunkBytes), chunkBytes))
	out := bufio.NewWriterSize(&chunkWriter{exports: e, offer: e.changed, size: size, total: e.size, send: send}, size)
	if err := e.encode(out); err != nil {
		return err
	}
	return out.Flush()
}

// unlocked releases the read lock on e.mu, calls the given function, and acquires the lock again.
func (e *exports) unlocked(wait func()) {
	e.mu.RUnlock()
	defer e.mu.RLock()
	wait()
}

// errWithdrawn aborts the transfer of a training state that is no longer offered, and may therefore have changed.
var errWithdrawn = errors.New("the job's workers changed while its training state was being transferred")

// chunkWriter splits an encoded training state into chunks and sends them as they are written. The caller must hold
// exports.mu for reading.
type chunkWriter struct {
	exports *exports
	// offer is the channel that exports.changed held when the transfer began. If exports.changed holds a different
	// channel now, the training state is no longer on offer.
	offer chan struct{}
	size  int // chunk size in bytes
	// total is the size of the state. It is sent with the first chunk and then set to 0.
	total int64
	send  func(*pb.StateChunk) error
}

func (w *chunkWriter) Write(p []byte) (n int, err error) {
	for data := range slices.Chunk(p, w.size) {
		// Each chunk needs its own buffer: gRPC may use a message after Send has returned.
		chunk := &pb.StateChunk{Data: slices.Clone(data), TotalBytes: w.total}
		w.total = 0
		w.exports.unlocked(func() { err = w.send(chunk) })
		if err != nil {
			return n, err
		}
		if w.exports.changed != w.offer {
			return n, errWithdrawn
		}
		n += len(data)
	}
	return n, nil
}
