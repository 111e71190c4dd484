package worker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// releaseTimeout is how long an examination waits until the worker is released from the job that it examines.
const releaseTimeout = 10 * time.Second

// budget divides the memory of a worker between the job that it trains and the model that it examines.
// A nil budget has no limit.
type budget struct {
	limit  int64          // bytes that this process may use; 0 if unknown
	engine *tensor.Engine // of the trainer; may be nil

	mu        sync.Mutex // guards what follows
	job       string     // that has a trainer; empty if none
	training  float64    // bytes
	examining float64
	copying   float64 // a state that is being saved
}

// exceeds reports whether a number of bytes is more than the limit.
func (b *budget) exceeds(bytes float64) bool { return b.limit > 0 && bytes > float64(b.limit) }

// train reserves need bytes for the trainer of a job, in place of its earlier reservation, and as much of
// cache as is left, which it returns. It waits for an examination that is in the way.
func (b *budget) train(job string, need float64, cache int64) int64 {
	if b.limit > 0 {
		cache = max(min(cache, b.limit-int64(need)), 0)
	}
	_ = b.await(context.Background(), func() bool { // an examination has a deadline
		b.job, b.training = job, need+float64(cache)
		return b.examining == 0 || !b.exceeds(b.training+b.examining)
	})
	return cache
}

// release returns the memory of the trainer, which must be unreachable, to the system.
func (b *budget) release() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.engine != nil {
		b.engine.Release()
	}
	machine.Reclaim(b.training)
	b.job, b.training = "", 0
}

// examine reserves memory for examining the model of a job, after the trainer of that job has gone. The caller
// must call release when that memory is unreachable.
func (b *budget) examine(ctx context.Context, job string, need float64) (release func(), err error) {
	if b.exceeds(4 * need) {
		return nil, fmt.Errorf("the model needs about %.1f GB, more than a quarter of this worker's memory", need/1e9)
	}
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	_ = b.await(ctx, func() bool { return b.job != job }) // otherwise both must fit
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.exceeds(b.training + b.copying + need) {
		return nil, fmt.Errorf("the model needs about %.1f GB, and job %s leaves less of this worker's memory", need/1e9, b.job)
	}
	b.examining = need
	return func() {
		machine.Reclaim(need)
		b.mu.Lock()
		defer b.mu.Unlock()
		b.examining = 0
	}, nil
}

// spare reports whether a number of bytes fit besides all that is reserved.
func (b *budget) spare(bytes int64) bool {
	if b == nil {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.exceeds(b.training + b.examining + b.copying + float64(bytes))
}

// reserveCopy reserves bytes for a copy of the state, if all reservations then fit into a fraction of a known limit.
func (b *budget) reserveCopy(bytes int64, fraction float64) bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.copying > 0 || b.training+b.examining+float64(bytes) > fraction*float64(b.limit) {
		return false
	}
	b.copying = float64(bytes)
	return true
}

// releaseCopy returns the memory of that copy, which must be unreachable, to the system.
func (b *budget) releaseCopy() {
	b.mu.Lock()
	defer b.mu.Unlock()
	machine.Reclaim(b.copying)
	b.copying = 0
}

// await calls ok with the lock held until it returns true or ctx ends.
func (b *budget) await(ctx context.Context, ok func() bool) error {
	for {
		b.mu.Lock()
		done := ok()
		b.mu.Unlock()
		if done {
			return nil
		}
		if err := ctxtime.Sleep(ctx, 5*time.Millisecond); err != nil {
			return err
		}
	}
}
