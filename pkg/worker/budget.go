package worker

import (
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// releaseTimeout is how long the worker waits for a finished job's trainer to be freed, before it loads that job's
// model to run it on test data.
const releaseTimeout = 10 * time.Second

// budget divides a worker's memory among three uses: the job that it trains, a copy of that job's state for a
// checkpoint, and a finished model that it examines (runs on test data). A nil budget has no limit.
type budget struct {
	limit int64 // bytes that this process may use; 0 if unknown
	// engine is the trainer's tensor engine, or nil.
	engine *tensor.Engine

	mu sync.Mutex // guards the fields below
	// job is the id of the job whose trainer is allocated, or empty.
	job       string
	training  float64 // bytes reserved for the trainer
	examining float64 // bytes reserved for models that are being examined, or converted from a checkpoint
	copying   float64 // bytes reserved for a copy of the state that is being saved
}

// exceeds reports whether bytes is more than the memory limit.
func (b *budget) exceeds(bytes float64) bool { return b.limit > 0 && bytes > float64(b.limit) }

// train reserves memory for a job's trainer, replacing any earlier reservation for a trainer. The arguments are the
// job's id, the trainer's size in bytes, and the desired size of the cache for the outputs of frozen layers. It returns
// as much of that cache size as the memory limit allows.
//
// If a finished model is being run on test data and holds memory that the trainer needs, the call waits for that run to
// end.
func (b *budget) train(job string, need float64, cache int64) int64 {
	if b.limit > 0 {
		cache = max(min(cache, b.limit-int64(need)), 0)
	}
	// Wait without a timeout. The memory is held by a test run or a download of a model, which have their own deadlines.
	_ = b.await(context.Background(), func() bool {
		b.job, b.training = job, need+float64(cache)
		return b.examining == 0 || !b.exceeds(b.training+b.examining)
	})
	return cache
}

// release ends the trainer's reservation and returns its memory to the operating system. The caller must already have
// dropped all references to the trainer.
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

// examine reserves the given number of bytes for running a finished job's model on test data. It first waits for that
// job's trainer to be freed. The caller must call the returned function once it has dropped all references to the
// memory.
func (b *budget) examine(ctx context.Context, job string, need float64) (release func(), err error) {
	if b.exceeds(4 * need) {
		return nil, fmt.Errorf("the model is too large to evaluate on this worker. It needs about %.1f GB, and an evaluation may use "+
			"at most a quarter of the worker's memory", need/1e9)
	}
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	// Ignore a timeout. If the job's trainer is still allocated, the check below requires that the trainer and the
	// model fit into memory together.
	_ = b.await(ctx, func() bool { return b.job != job })
	return b.borrow(need)
}

// borrow reserves memory for a model that the worker does not train, if it fits beside the current reservations. The
// caller must call the returned function once it has dropped all references to the memory.
func (b *budget) borrow(need float64) (release func(), err error) {
	need = math.Ceil(need) // Whole numbers add up exactly, so the sum of the reservations returns to 0.
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.exceeds(b.training + b.copying + b.examining + need) {
		if b.job == "" {
			return nil, fmt.Errorf("the model needs about %.1f GB of memory, which is more than this worker has free", need/1e9)
		}
		return nil, fmt.Errorf("the model needs about %.1f GB of memory, which is more than this worker has free while it trains job %s", need/1e9, b.job)
	}
	b.examining += need
	return func() {
		machine.Reclaim(need)
		b.mu.Lock()
		defer b.mu.Unlock()
		b.examining -= need
	}, nil
}

// spare reports whether the given number of bytes fits into memory in addition to all current reservations.
func (b *budget) spare(bytes int64) bool {
	if b == nil {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.exceeds(b.training + b.examining + b.copying + float64(bytes))
}

// reserveCopy tries to reserve memory for a copy of the training state, and reports whether it succeeded. It succeeds
// only if there is no other copy, the memory limit is known, and all reservations together stay within the given
// fraction of the limit.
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

// releaseCopy ends the reservation made by reserveCopy and returns the memory to the operating system. The caller must
// already have dropped all references to the copy.
func (b *budget) releaseCopy() {
	b.mu.Lock()
	defer b.mu.Unlock()
	machine.Reclaim(b.copying)
	b.copying = 0
}

// await repeatedly checks the given condition, with b.mu held, until the condition is true or ctx is done.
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
