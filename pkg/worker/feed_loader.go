package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
)

// feedTimeout limits how long calls for batches may fail or stand still before the generation ends.
const feedTimeout = time.Minute

// fedData is the training data of a fed job.
type fedData struct {
	*disk.Feed
	job  *prepare.Job
	work *activity
}

// fedBatch has some lanes of a step, and the digest of all.
type fedBatch struct {
	*nn.Batch
	digest batchfile.Digest
	err    error
}

// read reads some lanes of a global step, through elections. Its error is batchfile.ErrEnd, batchfile.ErrUnfit or a brokenError.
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
			return fedBatch{err: &brokenError{err: fmt.Errorf("read the batch of step %d: %s", step+1, status.Convert(b.err).Message())}}
		}
	}
}

func (d *fedData) attempt(ctx context.Context, into *dataset.FedReader, lanes []int, step int) (b fedBatch) {
	defer panics.Catch(&b.err)
	ctx, cancel := progress.WithStallTimeout(d.work.watching(ctx), feedTimeout)
	defer cancel()

	var from io.Reader
	perEpoch := d.job.StepsPerEpoch()
	b.Batch, b.digest, b.err = into.Read(lanes, step/perEpoch, step%perEpoch, func(firsts []uint32) (_ io.Reader, err error) {
		from, err = d.Read(ctx, step, firsts)
		return from, err
	})
	if errors.Is(b.err, batchfile.ErrDamaged) {
		_, verdict := io.Copy(io.Discard, from) // the leader knows whether another copy would help
		b.err = cmp.Or(verdict, b.err)
	}

	if b.err == nil && d.job.Plan.ChecksTargets() {
		if _, err := d.job.Plan.CheckTargets(b.Batch); err != nil {
			b.err = fmt.Errorf("%w: %w", batchfile.ErrUnfit, err)
		}
	}
	return b
}

// fedLoader implements batches. It reads one step ahead, as far as allow lets it.
type fedLoader struct {
	data    *fedData
	readers [3]*dataset.FedReader // for even steps, odd steps and the lanes of other ranks
	stored  chan int              // holds the newest argument of allow
	ready   chan fedBatch
	cancel  context.CancelFunc
	running sync.WaitGroup

	digest batchfile.Digest // of the batch that Next has returned last
	waited time.Duration    // in Next
}

// open returns the loader of some lanes from a global step on. It must be closed.
func (d *fedData) open(ctx context.Context, lanes []int, step int) (l *fedLoader, err error) {
	l = &fedLoader{data: d, stored: make(chan int, 1), ready: make(chan fedBatch)}
	spec := d.job.Spec
	for i := range l.readers {
		if l.readers[i], err = dataset.NewFedReader(spec.Data, d.job.Train.Manifest, spec.Lanes, spec.GlobalBatch); err != nil {
			return nil, err
		}
	}

	ctx, l.cancel = context.WithCancel(ctx)
	l.running.Go(func() { l.run(ctx, lanes, step) })
	return l, nil
}

func (l *fedLoader) run(ctx context.Context, lanes []int, step int) {
	for stored := 0; ; step++ {
		for step >= stored {
			select {
			case stored = <-l.stored:
			case <-ctx.Done():
				return
			}
		}

		b := l.data.read(ctx, l.readers[step%2], lanes, step)
		select {
		case l.ready <- b:
		case <-ctx.Done():
			return
		}
	}
}

// allow lets the loader read the steps before one.
func (l *fedLoader) allow(stored int) {
	select {
	case <-l.stored:
	default:
	}
	l.stored <- stored
}

// Next implements batches.
func (l *fedLoader) Next(ctx context.Context) (*nn.Batch, error) {
	l.data.work.pause()
	defer l.data.work.resume()

	began := time.Now()
	select {
	case b := <-l.ready:
		l.digest = b.digest
		l.waited += time.Since(began)
		return b.Batch, b.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// readLanes returns the lanes of another rank, which are valid until the next call.
func (l *fedLoader) readLanes(ctx context.Context, lanes []int, step int) (*nn.Batch, error) {
	l.data.work.pause()
	defer l.data.work.resume()

	b := l.data.read(ctx, l.readers[2], lanes, step)
	return b.Batch, b.err
}

// Close implements batches.
func (l *fedLoader) Close() {
	l.cancel()
	l.running.Wait()
}
