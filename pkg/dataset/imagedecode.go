package dataset

import (
	"cmp"
	"context"
	"encoding/binary"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// maxDecodeMemory bounds the bytes of the files and full-size images that are decoded at once.
const maxDecodeMemory = 2 << 30

// decodeMemory returns that bound for this machine: at most an eighth of its memory.
func decodeMemory() int64 { return min(cmp.Or(machine.Memory()/8, maxDecodeMemory), maxDecodeMemory) }

func (o *Images) each(ctx context.Context, e *env, s split, m *shard.Manifest, f func(*Record) error) error {
	q := &decodeQueue{o: o.of(m.Fit), s: s, m: m, f: f, budget: decodeMemory()}
	threads := int64(cmp.Or(max(e.decoding.Threads, 0), runtime.GOMAXPROCS(0)))
	threads = max(min(threads, q.budget/(4*m.RecordBytes())), 1) // the slots take at most half as much again
	q.slots, q.memory, q.minWeight = make([]decodeSlot, 2*threads), semaphore.NewWeighted(q.budget), q.budget/threads
	defer q.wait()
	err := q.o.files(ctx, e, s, func(file imageFile) error { return q.add(ctx, file) })
	for !q.failed && q.delivered < q.added { // these images precede an error of the walk
		if err := q.deliver(ctx); err != nil {
			return err
		}
	}
	return err
}

// decodeQueue decodes and resizes images in parallel, and passes them to f in the order of their
// files. Files are read and f is called on the caller's goroutine. A decoder starts when its memory
// fits into the budget; an image that needs more is decoded alone.
type decodeQueue struct {
	o *Images
	s split
	m *shard.Manifest
	f func(*Record) error

	memory    *semaphore.Weighted // of budget bytes
	budget    int64
	minWeight int64 // of a decoder, which limits their number

	slots            []decodeSlot // a ring buffer
	added, delivered int64
	failed           bool // add or deliver has returned an error
}

// decodeSlot holds one image. Its decoder owns it until decoding is done.
type decodeSlot struct {
	decoding sync.WaitGroup
	class    string
	record   Record
	image    imagefile.Image // without its pixels
	reasons  int             // how many reasons to skip files were known when the file was read
	panicked error
}

// add reads a file and starts to decode it. If the queue is full, it first delivers the oldest image.
func (q *decodeQueue) add(ctx context.Context, file imageFile) error {
	if q.added-q.delivered == int64(len(q.slots)) {
		if err := q.deliver(ctx); err != nil {
			return err
		}
	}
	slot := &q.slots[q.added%int64(len(q.slots))]
	q.added++
	slot.reasons = len(q.skipped())
	r := &slot.record
	if r.planes == nil {
		r.planes = [][]byte{make([]byte, q.o.channelCount()*q.o.Height*q.o.Width), make([]byte, 2)}[:len(q.m.Planes)]
	}
	r.Number, r.File, r.Err = file.number, file.Name, nil
	slot.class = file.class
	class := slices.Index(q.m.Fit.Classes, file.class)
	if class < 0 && !q.s.unlabelled {
		r.Err = file.bad(q.s, nil, "class %q is not in the training set%s", file.class, suggest.DidYouMean(file.class, q.m.Fit.Classes))
		return nil
	}
	if len(r.planes) > 1 {
		binary.LittleEndian.PutUint16(r.planes[1], uint16(max(class, 0)))
	}
	data, err := file.read()
	if err != nil {
		r.Err = file.bad(q.s, err, "%v", err)
		return nil
	}
	weight := min(max(int64(cap(data))+imagefile.Memory(data), q.minWeight), q.budget)
	if err := q.memory.Acquire(ctx, weight); err != nil {
		q.failed = true
		return err
	}
	slot.decoding.Go(func() {
		defer q.memory.Release(weight)
		defer panics.Catch(&slot.panicked)
		q.decode(slot, file, data)
	})
	return nil
}

// decode turns a file into the record of a slot.
func (q *decodeQueue) decode(slot *decodeSlot, file imageFile, data []byte) {
	image, err := imagefile.Decode(data, q.o.rules())
	if err != nil {
		slot.record.Err = file.bad(q.s, errBroken, "%v", err)
		return
	}
	q.o.encoder().Encode(slot.record.planes[0], image)
	image.RGB = [3][]byte{}
	slot.image = *image
}

// deliver waits for the oldest image and passes it to f.
func (q *decodeQueue) deliver(ctx context.Context) (err error) {
	defer func() { q.failed = err != nil }()
	if err := ctx.Err(); err != nil {
		return err
	}
	slot := &q.slots[q.delivered%int64(len(q.slots))]
	q.delivered++
	if slot.decoding.Wait(); slot.panicked != nil {
		return slot.panicked
	}
	if slot.record.Err == nil {
		q.s.seen.addImage(&slot.image)
	}
	progress.Report(ctx, "decoding the images of "+q.s.files.Path, q.delivered, q.s.images)
	known := len(q.skipped())
	err = q.f(&slot.record)
	if all := q.skipped(); len(all) > known { // keeps reasons in the order of their files, although the walk is ahead
		copy(all[slot.reasons:], slices.Concat(all[known:], all[slot.reasons:known]))
	}
	return err
}

// skipped returns the summary's reasons to skip files so far.
func (q *decodeQueue) skipped() []Skipped {
	if q.s.seen == nil {
		return nil
	}
	return q.s.seen.Skipped
}

// wait returns when no decoder runs.
func (q *decodeQueue) wait() {
	for i := range q.slots {
		q.slots[i].decoding.Wait()
	}
}
