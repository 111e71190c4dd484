package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
)

// feedTimeout is how long requests for batches may keep failing or stalling before the worker reports the ring as
// broken.
const feedTimeout = time.Minute

// fedData reads the training batches of a job whose client uploads them to the coordinators during training.
type fedData struct {
	*disk.Feed
	job  *prepare.Job
	work *activity
}

// fedBatch is the result of reading one step's batch from the leader. Its Batch field holds only the requested lanes
// (slices of the global batch), while its digest is a hash of the whole global batch.
type fedBatch struct {
	*nn.Batch
	digest batchfile.Digest
	err    error
}

// read fetches the given lanes of one step's batch from the leader. It retries temporary failures, so that it survives
// a leader election. The error in the result is batchfile.ErrEnd, batchfile.ErrUnfit, a recovered panic or a
// brokenError.
func (d *fedData) read(ctx context.Context, into *dataset.FedReader, lanes []int, step int) fedBatch {
	for began := time.Now(); ; {
		b := d.attempt(ctx, into, lanes, step)
		switch code := status.Code(b.err); {
		case b.err == nil, errors.Is(b.err, batchfile.ErrEnd):
			return b
		case code == codes.InvalidArgument:
			return fedBatch{err: fmt.Errorf("step %d: %w: %s", step+1, batchfile.ErrUnfit, status.Convert(b.err).Message())}
		case errors.Is(b.err, batchfile.ErrUnfit), errors.As(b.err, new(*panics.Error)):
			return fedBatch{err: fmt.Errorf("step %d: %w", step+1, b.err)}
		case code == codes.FailedPrecondition, time.Since(began) > feedTimeout, ctxtime.Sleep(ctx, feedRetry) != nil:
			return fedBatch{err: &brokenError{err: fmt.Errorf("cannot read the batch of step %d: %s", step+1, status.Convert(b.err).Message())}}
		}
	}
}

func (d *fedData) attempt(ctx context.Context, into *dataset.FedReader, lanes []int, step int) (b fedBatch) {
	defer panics.Catch(&b.err)
	ctx, cancel := progress.WithStallTimeout(d.work.watching(ctx), feedTimeout)
	defer cancel()

	var from io.Reader
	perEpoch, start := d.job.StepsPerEpoch(), &d.job.Spec.Start
	b.Batch, b.digest, b.err = into.Read(lanes, step/perEpoch, start.Step+step%perEpoch, func(firsts []uint32) (_ io.Reader, err error) {
		from, err = d.Read(ctx, step, firsts)
		return from, err
	})
	// Convert the batch's step number back to one that counts from the start of this job. The reader was given the
	// absolute step number, which it needs to divide the records among the lanes.
	if b.err == nil {
		b.Step -= start.Step
		b.EpochOffset, b.StepOffset = start.Epoch, start.Step
	}
	if errors.Is(b.err, batchfile.ErrDamaged) {
		// Read the rest of the stream to get the gRPC status with which the leader ends it. Only the leader can
		// determine whether retrying with another copy of the batch would help.
		_, verdict := io.Copy(io.Discard, from)
		b.err = cmp.Or(verdict, b.err)
	}

	if b.err == nil && d.job.Plan.ChecksTargets() {
		if _, err := d.job.Plan.CheckTargets(b.Batch); err != nil {
			b.err = fmt.Errorf("%w: %w", batchfile.ErrUnfit, err)
		}
	}
	return b
}

// These constants determine how many batches a rank prefetches concurrently from the leader, to hide the network round
// trip.
//
// A rank prefetches as many batches as fit into readAheadBytes after decoding, but at least minReadAhead and at most
// maxReadAhead. Fetching more would take the leader's bandwidth away from the batch that is needed next. Batches larger
// than largeStepBytes are fetched one at a time.
const (
	minReadAhead, maxReadAhead = 2, 16
	readAheadBytes             = 4 << 20
	largeStepBytes             = 128 << 20
)

// readAhead returns how many steps' batches a rank fetches concurrently, given the number of records that it reads per
// step.
func readAhead(m *shard.Manifest, records int) int {
	const buffers = 4 // A reader's internal buffers take about as much memory as this many records.
	bytes := 1
	for _, p := range m.Planes {
		bytes += 4 * p.Count * (records + buffers)
	}

	if bytes > largeStepBytes {
		return 1
	}
	return min(max(readAheadBytes/bytes, minReadAhead), maxReadAhead)
}

// fedLoader loads the batches that a job's client has uploaded to the leader. It prefetches batches up to the limit
// that [fedLoader.allow] sets. It implements the [batches] interface, and is not safe for concurrent use.
type fedLoader struct {
	data  *fedData
	lanes []int
	// readers is a circular buffer of batch decoders, which successive steps use in turn. One of them always holds the
	// batch that Next returned last.
	readers []*dataset.FedReader
	// others is the decoder for the records of other ranks. This rank reads those records in order to verify the other
	// ranks' work.
	others *dataset.FedReader
	ctx    context.Context

	// next is the step whose batch Next will return. stored is the first step whose batch is not available yet.
	next, stored int
	// reads lists the batch fetches that have been started, in step order. The first is for the batch that Next will
	// return.
	reads []fedRead

	// digest is the digest of the batch that Next returned last.
	digest batchfile.Digest
	// waited accumulates the time that Next has spent waiting for batches.
	waited time.Duration
}

// fedRead is a background fetch of one step's batch.
type fedRead struct {
	result chan fedBatch
	cancel context.CancelFunc
}

// open returns a loader for the given lanes (slices of the global batch), starting at the given global step. The caller
// must close the loader.
func (d *fedData) open(ctx context.Context, lanes []int, step int) (_ *fedLoader, err error) {
	spec, sample := d.job.Spec, d.job.Train.Manifest
	perLane := (spec.GlobalBatch + spec.Lanes - 1) / spec.Lanes

	readers := make([]*dataset.FedReader, 2+readAhead(sample, perLane*len(lanes)))
	for i := range readers {
		if readers[i], err = dataset.NewFedReader(spec.Data, sample, spec.Lanes, spec.GlobalBatch); err != nil {
			return nil, err
		}
	}
	return &fedLoader{data: d, lanes: lanes, readers: readers[1:], others: readers[0], ctx: ctx, next: step}, nil
}

// allow tells the loader how far it may prefetch, and starts prefetching. The argument is the first step whose batch
// the coordinators have not stored yet.
//
// If that limit has moved back, the client may upload different batches for the same steps. The loader then discards
// what it has prefetched and fetches it again.
func (l *fedLoader) allow(stored int) {
	if stored < l.stored {
		l.Close()
	}
	l.stored = stored
	l.begin(stored)
}

// begin starts background fetches for the batches before the given step. It stops early if all of the loader's readers
// are in use.
func (l *fedLoader) begin(until int) {
	for step := l.next + len(l.reads); step < until && len(l.reads) < len(l.readers)-1; step++ {
		ctx, cancel := context.WithCancel(l.ctx)
		result := make(chan fedBatch, 1)
		l.reads = append(l.reads, fedRead{result, cancel})

		go func() {
			defer cancel()
			result <- l.data.read(ctx, l.readers[step%len(l.readers)], l.lanes, step)
		}()
	}
}

// Next implements [batches.Next].
func (l *fedLoader) Next(ctx context.Context) (*nn.Batch, error) {
	l.data.work.pause()
	defer l.data.work.resume()

	began := time.Now()
	l.begin(l.next + 1)
	select {
	case b := <-l.reads[0].result:
		l.digest = b.digest
		l.waited += time.Since(began)
		l.next, l.reads = l.next+1, l.reads[1:]
		l.begin(l.stored)
		return b.Batch, b.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// readLanes fetches another rank's part of a step's batch, so that this rank can verify that rank's work. The batch is
// valid until the next call.
func (l *fedLoader) readLanes(ctx context.Context, lanes []int, step int) (*nn.Batch, error) {
	l.data.work.pause()
	defer l.data.work.resume()

	b := l.data.read(ctx, l.others, lanes, step)
	return b.Batch, b.err
}

// Close cancels the fetches in progress and waits for them to end.
func (l *fedLoader) Close() {
	for _, r := range l.reads {
		r.cancel()
	}
	for _, r := range l.reads {
		<-r.result
	}
	l.reads = nil
}
