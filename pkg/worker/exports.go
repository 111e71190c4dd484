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

// A rank that passes a state on is one chunk behind its source, so a state has many.
const minChunks, minChunkBytes = 256, 512

// exports passes the state of a generation to the peer service, which sends it to ranks
// that are behind. It offers one state at a time, and encodes it from the replica's own memory for
// each request.
type exports struct {
	mu      sync.RWMutex // guards what follows; held for reading while the state is read
	offer   export
	size    int64
	encode  func(io.Writer) error // nil if nothing is on offer
	changed chan struct{}         // closed and replaced when the offer changes
}

// export identifies a state.
type export struct {
	job         string
	generation  uint64
	epoch, step int64
}

func exportOf(r *pb.FetchStateRequest) export {
	return export{r.GetJobId(), r.GetGeneration(), int64(r.GetCursor().GetEpoch()), r.GetCursor().GetStep()}
}

func newExports() *exports { return &exports{changed: make(chan struct{})} }

// publish offers a state. The state must not change until the caller has called withdraw,
// which fails the transfers in progress without waiting for their receivers.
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

// serve sends the state that matches want, in chunks. It waits until that is offered or ctx
// ends, because the other worker may be a little ahead of this one. It turns a panic into an
// error, because it runs on the goroutine of a request.
func (e *exports) serve(ctx context.Context, want export, send func(*pb.StateChunk) error) (err error) {
	defer panics.Catch(&err)
	e.mu.RLock()
	defer e.mu.RUnlock()
	for e.encode == nil || e.offer != want {
		if ctx.Err() != nil {
			return fmt.Errorf("job %s: this worker has no state of generation %d at epoch %d step %d: %w",
				want.job, want.generation, want.epoch, want.step, ctx.Err())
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

// unlocked gives up the read lock during wait.
func (e *exports) unlocked(wait func()) {
	e.mu.RUnlock()
	defer e.mu.RLock()
	wait()
}

// errWithdrawn ends a transfer whose state may have changed.
var errWithdrawn = errors.New("the generation ended during the transfer of its state")

// chunkWriter sends a state while it is encoded. Its caller holds the read lock of exports.
type chunkWriter struct {
	exports *exports
	offer   chan struct{} // exports.changed when the transfer began
	size    int           // of a chunk
	total   int64         // 0 after the first chunk
	send    func(*pb.StateChunk) error
}

func (w *chunkWriter) Write(p []byte) (n int, err error) {
	for data := range slices.Chunk(p, w.size) {
		// Each chunk needs its own buffer: gRPC may use a message after Send has returned.
		chunk := &pb.StateChunk{Data: slices.Clone(data), TotalBytes: w.total}
		w.total = 0
		if w.exports.unlocked(func() { err = w.send(chunk) }); err != nil {
			return n, err
		}
		if w.exports.changed != w.offer {
			return n, errWithdrawn
		}
		n += len(data)
	}
	return n, nil
}
