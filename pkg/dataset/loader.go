package dataset

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/augment"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Loader reads batches ahead of their use. It owns one goroutine and depth+1
// batches, which it uses again and again.
type Loader struct {
	ready  chan *nn.Batch // batches in order; closed when err holds the reason
	free   chan *nn.Batch // batches to fill
	last   *nn.Batch      // what Next returned last
	err    error          // why there are no further batches; set before ready is closed
	cancel context.CancelFunc
	done   sync.WaitGroup
}

// feed holds the data of a Loader's goroutine.
type feed struct {
	loader   *Loader
	reader   *reader
	sampler  *shard.Sampler
	lanes    []int
	choose   func(tokens []float64) []int // sets lanes in every step; may be nil
	tokens   []float64                    // by lane
	epoch    int
	step     int
	ids      []int64
	varied   *augment.Workspace // what augmentation works on
	expected expected
	end      int // as Set.end
}

// Loader starts to read the micro-batches of lanes from (epoch, step) on: step
// after step, epoch after epoch without end, or to the end of the one pass of a
// sequential sampler. lanes must ascend; depth (at least 1) is how many batches
// are read ahead. The loader must be closed; the end of ctx stops it too.
//
// The sampler must be made from the manifest of the set.
func (s *Set) Loader(ctx context.Context, sampler *shard.Sampler, lanes []int, epoch, step, depth int) *Loader {
	return s.start(ctx, &feed{sampler: sampler, lanes: slices.Clone(lanes), epoch: epoch, step: step}, len(lanes), depth)
}

// LoaderFunc is Loader for lanes that change from step to step. The loader's goroutine calls choose
// with the tokens of each lane, as BatchReader.Tokens counts them, and reads the lanes that it
// returns: at most room, ascending.
func (s *Set) LoaderFunc(ctx context.Context, sampler *shard.Sampler, choose func(tokens []float64) []int, room, epoch, step, depth int) *Loader {
	return s.start(ctx, &feed{sampler: sampler, choose: choose, epoch: epoch, step: step}, room, depth)
}

// start returns the loader of a feed, whose batches have room for a number of lanes.
func (s *Set) start(ctx context.Context, f *feed, room, depth int) *Loader {
	depth = max(depth, 1)
	ctx, cancel := context.WithCancel(ctx)
	l := &Loader{
		ready:  make(chan *nn.Batch, depth+1), // both have room for all batches:
		free:   make(chan *nn.Batch, depth+1), // to send never waits
		cancel: cancel,
	}
	f.loader, f.reader, f.end = l, s.newReader(), s.end
	f.reader.ctx = ctx
	if l.err = f.check(); l.err != nil {
		close(l.ready)
		return l
	}
	rows := f.sampler.MaxLaneCount() * room
	for range cap(l.free) {
		b := f.reader.newBatch(rows, room)
		s.augment.Extend(b)
		l.free <- b
	}
	f.varied = augment.NewWorkspace(s.m.RecordBytes())
	l.done.Add(1)
	go f.run(ctx)
	return l
}

// Next returns the batch of the next step; it is valid until Next or Close is
// called. A batch may have no records if the last step of an epoch is short. Next
// returns io.EOF after the last batch of a sequential sampler, and an error of
// reading or of ctx otherwise.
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

// check refuses what cannot be read.
func (f *feed) check() error {
	if f.sampler.Records() != f.reader.set.m.Records {
		return fmt.Errorf("dataset: the sampler has %d records, the set has %d", f.sampler.Records(), f.reader.set.m.Records)
	}
	for i, lane := range f.lanes {
		if lane < 0 || lane >= f.sampler.Lanes() || i > 0 && lane <= f.lanes[i-1] {
			return fmt.Errorf("dataset: lanes %v: must ascend below %d", f.lanes, f.sampler.Lanes())
		}
	}
	if f.epoch < 0 || f.step < 0 || f.step > f.sampler.StepsPerEpoch() {
		return fmt.Errorf("dataset: no step %d of epoch %d", f.step, f.epoch)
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

// fill reads the batch at the cursor and moves the cursor.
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
			return fmt.Errorf("epoch %d step %d: %w", f.epoch, f.step, core.Public(err))
		}
	}
	f.reader.set.augment.Apply(b, f.varied)
	f.step++
	return nil
}

// BatchReader reads the batches of any lanes and steps, without reading ahead. One goroutine at a
// time may use it. It holds the shards of its last windows until the Set is closed.
type BatchReader struct {
	feed  feed
	batch *nn.Batch
	width int // the number of lanes that batch has room for
}

// BatchReader returns a reader of the batches that a Loader with this sampler gives.
func (s *Set) BatchReader(sampler *shard.Sampler) *BatchReader {
	r := &BatchReader{feed: feed{reader: s.newReader(), sampler: sampler}}
	r.feed.varied = augment.NewWorkspace(s.m.RecordBytes())
	return r
}

// Read returns the batch of some lanes, which must ascend. It is valid until the next call.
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
