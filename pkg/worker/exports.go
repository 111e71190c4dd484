package worker

import (
	"context"
	"fmt"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// exports passes the state of a generation to the peer service, which sends it to ranks
// that are behind. It offers one state at a time.
type exports struct {
	mu      sync.Mutex // guards what follows; held while the state is encoded
	offer   export
	encode  func() ([]byte, error) // nil if nothing is on offer
	data    []byte                 // the result of encode
	changed chan struct{}          // closed and replaced when the offer changes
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
// which waits for an encoding in progress.
func (e *exports) publish(want *pb.FetchStateRequest, encode func() ([]byte, error)) (withdraw func()) {
	e.put(exportOf(want), encode)
	return func() { e.put(export{}, nil) }
}

func (e *exports) put(offer export, encode func() ([]byte, error)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.offer, e.encode, e.data = offer, encode, nil
	close(e.changed)
	e.changed = make(chan struct{})
}

// take returns the encoded state that matches want. It waits until that is offered or ctx
// ends, because the other worker may be a little ahead of this one. The state is encoded
// only once, for all requests.
func (e *exports) take(ctx context.Context, want export) ([]byte, error) {
	for {
		data, changed, err := e.look(want)
		if data != nil || err != nil {
			return data, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, fmt.Errorf("job %s: this worker has no state of generation %d at epoch %d step %d: %w",
				want.job, want.generation, want.epoch, want.step, ctx.Err())
		}
	}
}

// look returns the encoded state if it is on offer, otherwise a channel that is closed when
// the offer changes.
func (e *exports) look(want export) ([]byte, <-chan struct{}, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.encode == nil || e.offer != want {
		return nil, e.changed, nil
	}
	if e.data == nil {
		data, err := e.encoded()
		if err != nil {
			return nil, nil, err
		}
		e.data = data
	}
	return e.data, nil, nil
}

// encoded calls encode. It turns a panic into an error, because it runs on the goroutine of
// a request.
func (e *exports) encoded() (data []byte, err error) {
	defer panics.Catch(&err)
	return e.encode()
}
