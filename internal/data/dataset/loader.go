package dataset

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/augment"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Loader prefetches batches in a background goroutine. It allocates depth+1 batches and reuses them, where depth is the
// argument of [Set.Loader].
type Loader struct {
	ready  chan *nn.Batch // filled batches, in order; closed after err is set
	free   chan *nn.Batch // empty batches that are waiting to be filled
	last   *nn.Batch      // the batch that Next returned most recently
	err    error          // why there are no further batches; set before ready is closed
	cancel context.CancelFunc
	done   sync.WaitGroup
}

// feed holds the state of reading successive batches. It belongs to a Loader's goroutine or to a BatchReader.
type feed struct {
	loader  *Loader
	reader  *reader
	sampler *shard.Sampler
	lanes   []int
	// choose, if not nil, selects the lanes to read in each step, given the number of tokens in every lane.
	choose    func(tokens []float64) []int
	tokens    []float64 // the number of tokens of each lane in the current step
	epoch     int
	step      int
	ids       []int64
	workspace *augment.Workspace // scratch space for augmentation
	expected  expected
	end       int // the step at which to stop, counted across epochs; 0 means no limit
}

// Loader starts a Loader that reads the micro-batches of the given lanes, beginning at (epoch, step). A lane is one of
// the fixed slices of a global batch. The loader continues through the epochs indefinitely, except that it stops after
// one pass with a sequential sampler.
//
// lanes must be in ascending order, and the sampler must have been created from the set's manifest. depth is the number
// of batches to read ahead, and is at least 1. The caller must close the loader. Canceling ctx also stops it.
func (s *Set) Loader(ctx context.Context, sampler *shard.Sampler, lanes []int, epoch, step, depth int) *Loader {
	return s.start(ctx, &feed{sampler: sampler, lanes: slices.Clone(lanes), epoch: epoch, step: step}, len(lanes), depth)
}

// LoaderFunc is like [Set.Loader], but the lanes to read can change from step to step. In every step, the loader's
// goroutine calls choose with the token count of each lane, as BatchReader.Tokens returns it. choose returns the lanes
// to read, in ascending order. room is the maximum number of lanes that it may return.
func (s *Set) LoaderFunc(ctx context.Context, sampler *shard.Sampler, choose func(tokens []float64) []int, room, epoch, step, depth int) *Loader {
	return s.start(ctx, &feed{sampler: sampler, choose: choose, epoch: epoch, step: step}, room, depth)
}

// start returns a running Loader. It allocates batches that can each hold maxLanes lanes, and starts the goroutine that
// fills them with the records that f reads.
func (s *Set) start(ctx context.Context, f *feed, maxLanes, depth int) *Loader {
	depth = max(depth, 1)
	ctx, cancel := context.WithCancel(ctx)
	// Each channel can hold all of the batches, so sending never blocks.
	l := &Loader{
		ready:  make(chan *nn.Batch, depth+1),
		free:   make(chan *nn.Batch, depth+1),
		cancel: cancel,
	}
	f.loader, f.reader, f.end = l, s.newReader(), s.end
	f.reader.ctx = ctx
	if l.err = f.check(); l.err != nil {
		close(l.ready)
		return l
	}
	rows := f.sampler.MaxLaneCount() * maxLanes
	for range cap(l.free) {
		b := f.reader.newBatch(rows, maxLanes)
		s.augment.Extend(b)
		l.free <- b
	}
	f.workspace = augment.NewWorkspace(s.m.RecordBytes())
	l.done.Add(1)
	go f.run(ctx)
	return l
}

// Next returns the batch of the next step, which is valid until Next or Close is called. The batch may be empty if the
// last step of an epoch has few records.
//
// Next returns io.EOF after the last batch of a sequential sampler. It also returns an error if reading fails or ctx is
// canceled.
func (l *Loader) Next(ctx context.Context) (*nn.Batch, error) {
	if l.last != nil {
		l.free <- l.last
		l.last = nil
	}
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	default:
	}
	select {
	case b, ok := <-l.ready:
		if !ok {
			return nil, l.err
		}
		l.last = b
		return b, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Close stops reading and waits for the loader's goroutine.
func (l *Loader) Close() {
	l.cancel()
	l.done.Wait()
}

// check returns an error if the sampler does not match the dataset being read, or if the lanes, the epoch or the step
// are out of range.
func (f *feed) check() error {
	if f.sampler.Records() != f.reader.set.m.Records {
		return fmt.Errorf("dataset: the sampler expects %d records, but the dataset has %d; this is a bug in lockstep",
			f.sampler.Records(), f.reader.set.m.Records)
	}
	for i, lane := range f.lanes {
		if lane < 0 || lane >= f.sampler.Lanes() || i > 0 && lane <= f.lanes[i-1] {
			return fmt.Errorf("dataset: cannot load the batch slices (lanes) %v, which must be ascending and below %d; this is a bug in lockstep",
				f.lanes, f.sampler.Lanes())
		}
	}
	if f.epoch < 0 || f.step < 0 || f.step > f.sampler.StepsPerEpoch() {
		return fmt.Errorf("dataset: cannot start reading at step %d of epoch %d, which does not exist; an epoch has %d steps",
			f.step, f.epoch, f.sampler.StepsPerEpoch())
	}
	return nil
}

// run fills batches until ctx ends, the pass is over or reading fails.
func (f *feed) run(ctx context.Context) {
	defer f.loader.done.Done()
	defer close(f.loader.ready)
	defer f.reader.cursor.Release()
	for {
		select {
		case b := <-f.loader.free:
			if f.loader.err = f.fill(b); f.loader.err != nil {
				return
			}
			f.loader.ready <- b
		case <-ctx.Done():
			f.loader.err = ctx.Err()
			return
		}
	}
}

// fill reads the records of the current step (f.epoch, f.step) into b, and advances to the next step.
func (f *feed) fill(b *nn.Batch) (err error) {
	defer panics.Catch(&err)
	if f.step == f.sampler.StepsPerEpoch() {
		if !f.sampler.Endless() {
			return io.EOF
		}
		f.epoch, f.step = f.epoch+1, 0
	}
	if f.ended(f.epoch, f.step) {
		return io.EOF
	}
	if f.choose != nil {
		tokens, err := f.countTokens()
		if err != nil {
			return err
		}
		f.lanes = f.choose(tokens)
	}
	// Make sure that the shards for this step are being fetched. Then ask the sampler which records each lane gets.
	f.followWindows()
	b.Epoch, b.Step = f.epoch, f.step
	b.EpochOffset, b.StepOffset = f.sampler.Start()
	b.Lanes = append(b.Lanes[:0], f.lanes...)
	b.Rows = append(b.Rows[:0], 0)
	b.Records = b.Records[:0]
	for _, lane := range f.lanes {
		f.ids = f.sampler.MicroBatch(f.ids, f.epoch, f.step, lane)
		b.Records = append(b.Records, f.ids...)
		b.Rows = append(b.Rows, len(b.Records))
	}
	f.reader.resize(b, len(b.Records))
	for row, id := range b.Records {
		if err := f.reader.read(b, row, id); err != nil {
			return fmt.Errorf("epoch %d step %d: %w", f.epoch+1, f.step+1, core.Public(err))
		}
	}
	f.reader.set.augment.Apply(b, f.workspace)
	f.step++
	return nil
}

// BatchReader reads the batch for any lanes and any step on demand, without reading ahead. It is not safe for
// concurrent use. It keeps the shards of the shuffle windows that it read last open until the Set is closed.
type BatchReader struct {
	feed  feed
	batch *nn.Batch
	width int // the number of lanes that batch can hold
}

// BatchReader returns a reader that produces the same batches as a Loader with this sampler.
func (s *Set) BatchReader(sampler *shard.Sampler) *BatchReader {
	r := &BatchReader{feed: feed{reader: s.newReader(), sampler: sampler}}
	r.feed.workspace = augment.NewWorkspace(s.m.RecordBytes())
	return r
}

// Read returns the batch for the given lanes, which must be in ascending order. The batch is valid until the next call.
func (r *BatchReader) Read(lanes []int, epoch, step int) (*nn.Batch, error) {
	f, set := &r.feed, r.feed.reader.set
	f.lanes, f.epoch, f.step = lanes, epoch, step
	if err := f.check(); err != nil {
		return nil, err
	}
	if r.batch == nil || len(lanes) > r.width {
		r.batch, r.width = f.reader.newBatch(f.sampler.MaxLaneCount()*len(lanes), len(lanes)), len(lanes)
		set.augment.Extend(r.batch)
	}
	return r.batch, f.fill(r.batch)
}
