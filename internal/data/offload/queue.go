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
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// A batch is full when the total cost of its items, roughly their size in bytes, reaches batchCost. It holds at most
// maxImages images and maxRecords records.
const (
	batchCost  = 1 << 20
	maxImages  = 32
	maxRecords = 256
)

// localBatches is the number of initial batches that are always encoded locally. A small dataset is finished before
// another machine would even have parsed the tokenizer.
const localBatches = 16

// maxRemote is the maximum number of tasks that run on other machines at once.
const maxRemote = 1024

// largePool decides when this machine stops encoding batches itself: once other machines can run this many tasks for
// each local thread. It then only reads the input, spot-checks the results and writes them.
const largePool = 4

// sizeEvery is how often, in batches, the queue asks how many tasks the other machines can run at once.
const sizeEvery = 8

var errWrong = errors.New("another machine helped to encode the data, but its result differs from this machine's in a spot check")

// maxMemory limits the memory, in bytes, for the images that are being decoded at once. Queued batches may take another
// 50% of that.
const maxMemory = 2 << 30

// Queue encodes the images and texts of records in parallel, and delivers the results in the order of the records. Only
// one goroutine may use it, and all callbacks run on that goroutine. The first error stops the queue, and all later
// calls return it.
type Queue struct {
	ctx     context.Context
	cancel  context.CancelFunc
	encoder Encoder
	pool    *checkedPool
	setup   func() ([]byte, error)

	// These channels are semaphores for the local threads and the remote slots. A running batch holds a token from one
	// of them.
	local, remote chan struct{}
	remoteTokens  int // the size of the semaphore for remote tasks, counting both free and taken slots
	poolSize      int
	offered       int // the number of batches that were eligible for the remote pool

	open       *batch   // the batch that is being filled, or nil
	started    []*batch // the batches whose results are not yet delivered, oldest first
	count      int      // the total number of batches started
	cost, room int64    // the approximate size in bytes of the undelivered batches, and the limit on that size
	err        error
}

// batch holds consecutive records that are encoded together. Until the channel "done" is closed, only the encoding
// goroutine may access the results and the error.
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

// NewQueue returns a queue that uses the given number of local threads, and the remote Pool in ctx if there is one. The
// caller must close the queue.
func NewQueue(ctx context.Context, threads int, tokenizers ...*tokenizer.Tokenizer) *Queue {
	q := &Queue{encoder: tokenizers, local: make(chan struct{}, threads), remote: make(chan struct{}, maxRemote)}
	q.ctx, q.cancel = context.WithCancel(ctx)
	q.pool, _ = ctx.Value(poolKey{}).(*checkedPool)
	q.setup = sync.OnceValues(func() ([]byte, error) { return setupOf(q.encoder) })
	for range threads {
		q.local <- struct{}{}
	}
	return q
}

// limitMemory sets the limits that depend on the machine's memory. Finding that out takes longer than predicting a row
// of numbers, so it waits until the queue gets its first record. Tables without texts and images never add one.
func (q *Queue) limitMemory() {
	memory := min(cmp.Or(machine.Memory()/8, maxMemory), maxMemory)
	if !imagefile.HasBudget(q.ctx) {
		q.ctx = imagefile.WithBudget(q.ctx, imagefile.NewBudget(memory))
	}
	q.room = memory / 2
}

// Idle reports whether the results of all records have been delivered without an error.
func (q *Queue) Idle() bool { return q.open == nil && len(q.started) == 0 && q.err == nil }

// Add queues the items of one record. The complete callback receives their results after the callbacks of all earlier
// records have run. If the queue is full, Add waits for older records and runs their callbacks.
func (q *Queue) Add(complete func([]Result) error, items ...Item) error {
	if q.err != nil {
		return q.err
	}
	if q.room == 0 {
		q.limitMemory()
	}
	if q.open == nil {
		q.open = &batch{done: make(chan struct{})}
	}
	b, cost := q.open, 0
	for _, item := range items {
		cost += item.cost()
	}
	b.items, b.records = append(b.items, items...), append(b.records, record{len(items), complete})
	b.cost += int64(max(cost, batchCost/maxRecords))
	if b.cost >= batchCost {
		q.start()
	}
	for q.err == nil && (len(q.started) > 2*(cap(q.local)+q.remoteTokens) || q.cost > q.room) {
		q.completeOldest()
	}
	return q.err
}

// Flush waits for all queued records and runs their callbacks.
func (q *Queue) Flush() error {
	if q.open != nil && q.err == nil {
		q.start()
	}
	for q.err == nil && len(q.started) > 0 {
		q.completeOldest()
	}
	return q.err
}

// Close drops the pending records, and waits for the queue's goroutines to exit.
func (q *Queue) Close() {
	q.cancel()
	for _, b := range q.started {
		<-b.done
	}
}

// start begins to encode the batch that was being filled, on a new goroutine.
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

// placesFor decides whether a batch may run locally, remotely or either way. It returns the semaphore for each allowed
// place, and nil for the other.
func (q *Queue) placesFor(items []Item) (local, remote chan struct{}) {
	if q.pool == nil || q.count <= localBatches || len(items) == 0 || slices.ContainsFunc(items, func(i Item) bool { return i.Local != nil }) {
		return q.local, nil
	}

	if q.offered%sizeEvery == 0 {
		q.poolSize = min(q.pool.Size(), maxRemote)
		q.pool.sample.grow(q.poolSize)
	}
	q.offered++
	// Keep at least one slot in the semaphore for remote tasks, even if no other machine is available now. Earlier
	// batches that may only run remotely would otherwise wait forever.
	q.resize(max(q.poolSize, 1))

	switch {
	case q.poolSize == 0:
		return q.local, nil
	case q.poolSize >= largePool*cap(q.local):
		return nil, q.remote
	}
	return q.local, q.remote
}

// resize sets the number of slots in the semaphore that limits concurrent remote tasks. Slots that are in use are not
// removed.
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

// run encodes the items locally or remotely, depending on which semaphore has a free token first. One of the channels
// may be nil. If the remote attempt fails, run falls back to a local thread.
func (q *Queue) run(items []Item, local, remote chan struct{}) ([]Result, error) {
	select {
	case <-q.ctx.Done():
		return nil, q.ctx.Err()
	case token := <-local:
		defer func() { local <- token }()
		return q.encoder.encodeAll(q.ctx, items)
	case token := <-remote:
		results, _ := q.send(items, Piece{})
		remote <- token
		if results == nil {
			return q.run(items, q.local, nil)
		}
		return results, q.check(items, results)
	}
}

// check recomputes some remote results locally, and returns an error if they differ. It checks a sample of the batches.
// It also checks every image that was reported as broken, because such an image is dropped from the dataset.
func (q *Queue) check(items []Item, results []Result) error {
	sampled := q.pool.sample.next()
	var again []Item
	var got []Result
	for i, r := range results {
		if sampled || r.isBroken() {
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

// send encodes the items on the remote pool. It returns the results and the output that they were decoded from, or nil
// if that fails or the results are malformed.
func (q *Queue) send(items []Item, piece Piece) (results []Result, output []byte) {
	setup, err := q.setup()
	if err != nil || q.pool.wrong.Load() {
		return nil, nil
	}
	input, err := pack(items, filesOf(items)...)
	if err != nil {
		return nil, nil
	}
	output, err = q.pool.Run(q.ctx, Task{Setup: setup, Input: input, Piece: piece})
	if err == nil {
		results, err = UnpackResults(output)
	}
	fits := func(r Result, item Item) bool { return q.encoder.fits(r, item, piece.Shard != 0) }
	if err != nil || !slices.EqualFunc(results, items, fits) {
		return nil, nil
	}
	return results, output
}

// completeOldest waits for the oldest batch, and passes its results to the callbacks of its records.
func (q *Queue) completeOldest() {
	b := q.started[0]
	<-b.done
	q.started, q.cost, q.err = slices.Delete(q.started, 0, 1), q.cost-b.cost, b.err
	for _, r := range b.records {
		q.err = cmp.Or(q.err, q.ctx.Err())
		if q.err != nil {
			return
		}
		q.err, b.results = r.complete(b.results[:r.items]), b.results[r.items:]
	}
}
