package offload

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// A batch is complete when its items cost batchCost. It has at most maxImages images and maxRecords records.
const (
	batchCost  = 1 << 20
	maxImages  = 32
	maxRecords = 256
)

// localBatches is the number of first batches that no pool gets: a small dataset is ready before
// another machine would have parsed the tokenizer.
const localBatches = 16

// maxRemote bounds the tasks that a pool runs at once.
const maxRemote = 1024

// largePool is the size of a pool, per local thread, from which this machine only reads, checks and writes.
const largePool = 4

// sizeEvery is the number of batches after which the size of the pool is asked again.
const sizeEvery = 8

var errWrong = errors.New("another machine has encoded a batch wrongly")

// maxMemory bounds the bytes of the images that are decoded at once. Queued batches take half as much again.
const maxMemory = 2 << 30

// Queue encodes the items of records in parallel, and completes the records in their order. One
// goroutine uses it, and runs all callbacks. The first error ends the queue, and is returned from then on.
type Queue struct {
	ctx     context.Context
	cancel  context.CancelFunc
	encoder Encoder
	pool    *checkedPool
	setup   func() ([]byte, error)

	// A batch takes a token from one of these channels while it runs.
	local, remote chan struct{}
	remoteTokens  int // that exist
	poolSize      int
	offered       int // batches that the pool could have got

	open       *batch   // is being filled, or nil
	started    []*batch // the oldest first
	count      int      // of all batches that were started
	cost, room int64    // of the started batches, and its bound
	err        error
}

// batch holds consecutive records. Its goroutine owns results and err until done is closed.
type batch struct {
	items   []Item
	records []record
	cost    int64
	results []Result
	err     error
	done    chan struct{}
}

type record struct {
	items    int
	complete func([]Result) error
}

// NewQueue returns a queue that uses a number of threads, and the pool of ctx if it has one. Close it.
func NewQueue(ctx context.Context, threads int, tokenizers ...*tokenizer.Tokenizer) *Queue {
	memory := min(cmp.Or(machine.Memory()/8, maxMemory), maxMemory)
	if !imagefile.HasBudget(ctx) {
		ctx = imagefile.WithBudget(ctx, imagefile.NewBudget(memory))
	}
	q := &Queue{encoder: tokenizers, room: memory / 2, local: make(chan struct{}, threads), remote: make(chan struct{}, maxRemote)}
	q.ctx, q.cancel = context.WithCancel(ctx)
	q.pool, _ = ctx.Value(poolKey{}).(*checkedPool)
	q.setup = sync.OnceValues(func() ([]byte, error) { return setupOf(q.encoder) })
	for range threads {
		q.local <- struct{}{}
	}
	return q
}

// Idle reports whether all records are complete.
func (q *Queue) Idle() bool { return q.open == nil && len(q.started) == 0 && q.err == nil }

// Add queues a record. complete gets the results of its items, after all earlier records are
// complete. Add completes old records while the queue is full.
func (q *Queue) Add(complete func([]Result) error, items ...Item) error {
	if q.err != nil {
		return q.err
	}
	if q.open == nil {
		q.open = &batch{done: make(chan struct{})}
	}
	b, cost := q.open, 0
	for _, item := range items {
		cost += item.cost()
	}
	b.items, b.records = append(b.items, items...), append(b.records, record{len(items), complete})
	if b.cost += int64(max(cost, batchCost/maxRecords)); b.cost >= batchCost {
		q.start()
	}
	for q.err == nil && (len(q.started) > 2*(cap(q.local)+q.remoteTokens) || q.cost > q.room) {
		q.completeOldest()
	}
	return q.err
}

// Flush completes all records.
func (q *Queue) Flush() error {
	if q.open != nil && q.err == nil {
		q.start()
	}
	for q.err == nil && len(q.started) > 0 {
		q.completeOldest()
	}
	return q.err
}

// Close drops the records that are not complete, and waits for the queue's goroutines.
func (q *Queue) Close() {
	q.cancel()
	for _, b := range q.started {
		<-b.done
	}
}

// start runs the open batch.
func (q *Queue) start() {
	b := q.open
	q.open, q.started, q.cost = nil, append(q.started, b), q.cost+b.cost
	q.count++
	local, remote := q.placesFor(b.items)
	go func() {
		defer close(b.done)
		defer panics.Catch(&b.err)
		b.results, b.err = q.run(b.items, local, remote)
	}()
}

// placesFor returns the channels from which a batch may take its token.
func (q *Queue) placesFor(items []Item) (local, remote chan struct{}) {
	if q.pool == nil || q.count <= localBatches || len(items) == 0 || slices.ContainsFunc(items, func(i Item) bool { return i.Local != nil }) {
		return q.local, nil
	}

	if q.offered%sizeEvery == 0 {
		q.poolSize = min(q.pool.Size(), maxRemote)
		q.pool.sample.grow(q.poolSize)
	}
	q.offered++
	q.resize(max(q.poolSize, 1)) // earlier batches may wait for nothing but a remote token

	switch {
	case q.poolSize == 0:
		return q.local, nil
	case q.poolSize >= largePool*cap(q.local):
		return nil, q.remote
	}
	return q.local, q.remote
}

// resize brings the number of remote tokens to size, as far as they are not in use.
func (q *Queue) resize(size int) {
	for ; q.remoteTokens < size; q.remoteTokens++ {
		q.remote <- struct{}{}
	}
	for ; q.remoteTokens > size; q.remoteTokens-- {
		select {
		case <-q.remote:
		default:
			return
		}
	}
}

// run encodes items with the first token that is free. One of the channels may be nil.
func (q *Queue) run(items []Item, local, remote chan struct{}) ([]Result, error) {
	select {
	case <-q.ctx.Done():
		return nil, q.ctx.Err()
	case token := <-local:
		defer func() { local <- token }()
		return q.encoder.encodeAll(q.ctx, items)
	case token := <-remote:
		results := q.send(items)
		if remote <- token; results == nil {
			return q.run(items, q.local, nil)
		}
		return results, q.check(items, results)
	}
}

// check compares some of the pool's results with those of this machine: a sample of the batches, and
// every broken image, since that is left out of the dataset.
func (q *Queue) check(items []Item, results []Result) error {
	sampled := q.pool.sample.next()
	var again []Item
	var got []Result
	for i, r := range results {
		if sampled || r.Broken != "" {
			again, got = append(again, items[i]), append(got, r)
		}
	}
	if len(again) == 0 {
		return nil
	}
	want, err := q.run(again, q.local, nil)
	if err != nil || slices.EqualFunc(got, want, Result.equal) {
		return err
	}
	if !q.pool.wrong.Swap(true) {
		q.pool.Forget()
	}
	return errWrong
}

// send returns the results that the pool makes of items, or nil if that fails.
func (q *Queue) send(items []Item) (results []Result) {
	setup, err := q.setup()
	if err != nil || q.pool.wrong.Load() {
		return nil
	}
	input, err := pack(items, filesOf(items)...)
	if err != nil {
		return nil
	}
	output, err := q.pool.Run(q.ctx, Task{Setup: setup, Input: input})
	if err == nil {
		results, err = UnpackResults(output)
	}
	if err != nil || !slices.EqualFunc(results, items, q.encoder.fits) {
		return nil
	}
	return results
}

// completeOldest waits for the oldest batch, and completes its records.
func (q *Queue) completeOldest() {
	b := q.started[0]
	<-b.done
	q.started, q.cost, q.err = slices.Delete(q.started, 0, 1), q.cost-b.cost, b.err
	for _, r := range b.records {
		if q.err = cmp.Or(q.err, q.ctx.Err()); q.err != nil {
			return
		}
		q.err, b.results = r.complete(b.results[:r.items]), b.results[r.items:]
	}
}
