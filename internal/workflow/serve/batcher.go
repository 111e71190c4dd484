package serve

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// A batch has at most maxBatch records, and no more than can be computed in about batchTime. A larger batch would gain
// little throughput, and would cost latency and memory.
const (
	maxBatch  = 256
	batchTime = 100 * time.Millisecond
)

// batcher implements dynamic batching without a goroutine or timer of its own. When a request gets a free compute
// thread, it predicts its own records together with those of the other waiting requests.
type batcher struct {
	compute func([]*dataset.Record) ([]model.Prediction, error)
	threads semaphore
	fit     atomic.Int64 // fit is how many records can be computed in batchTime, estimated from the previous batch.

	mu      sync.Mutex // guards waiting
	waiting []*submission
}

// submission holds records of one request while they wait to be merged into a batch with other requests' records. Its
// predictions are valid once the done channel is closed.
type submission struct {
	records     []*dataset.Record
	taken, done chan struct{}
	predictions []model.Prediction
	err         error
}

// limit returns the maximum number of records of a batch.
func (b *batcher) limit() int { return int(min(max(b.fit.Load(), 1), maxBatch)) }

// predict returns a prediction for each record.
func (b *batcher) predict(ctx context.Context, records []*dataset.Record) ([]model.Prediction, error) {
	t := &submission{records: records, taken: make(chan struct{}), done: make(chan struct{})}
	b.mu.Lock()
	b.waiting = append(b.waiting, t)
	b.mu.Unlock()
	// Yield, so that requests which have arrived but are waiting for a CPU can join the batch. Otherwise a small model
	// would finish each request before the next one is even read.
	runtime.Gosched()
	// Wait until another request takes this submission into its batch, or until a thread is free to start a batch here.
	select {
	case <-t.taken:
	case b.threads <- struct{}{}:
		b.run(b.take(t, b.limit()))
		b.threads.release()
	case <-ctx.Done():
		b.take(t, 0)
		return nil, ctx.Err()
	}
	<-t.done
	return t.predictions, t.err
}

// take removes a batch from the queue. The batch starts with the caller's own submission, followed by the oldest other
// submissions that fit within the record limit. take returns nil if another request has already taken the caller's
// submission.
func (b *batcher) take(first *submission, limit int) []*submission {
	b.mu.Lock()
	defer b.mu.Unlock()
	at := slices.Index(b.waiting, first)
	if at < 0 {
		return nil
	}
	b.waiting = slices.Delete(b.waiting, at, at+1)
	batch, records := []*submission{first}, len(first.records)
	for _, t := range b.waiting {
		records += len(t.records)
		if records > limit {
			break
		}
		close(t.taken)
		batch = append(batch, t)
	}
	b.waiting = slices.Delete(b.waiting, 0, len(batch)-1)
	return batch
}

// run computes a batch. If that fails, it computes each submission alone, so that no request fails because
// of another.
func (b *batcher) run(batch []*submission) {
	if len(batch) == 0 {
		return
	}
	var records []*dataset.Record
	for _, t := range batch {
		records = append(records, t.records...)
	}
	predictions, err := b.measure(records)
	for _, t := range batch {
		switch {
		case err == nil:
			t.predictions, predictions = predictions[:len(t.records):len(t.records)], predictions[len(t.records):]
		case len(batch) == 1:
			t.err = err
		default:
			t.predictions, t.err = b.measure(t.records)
		}
		close(t.done)
	}
}

// measure predicts the records, and adjusts the batch size limit to the time that this took.
func (b *batcher) measure(records []*dataset.Record) (_ []model.Prediction, err error) {
	defer panics.Catch(&err)
	began := time.Now()
	predictions, err := b.compute(records)
	b.fit.Store(int64(len(records)) * int64(batchTime) / int64(max(time.Since(began), 1)))
	return predictions, err
}
