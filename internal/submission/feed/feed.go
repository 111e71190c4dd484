// Package feed streams batches from the user's data loader to a job on a cluster, while the job trains. It serves jobs
// that set the field feed, which are submitted with only a sample of their training data.
//
//	loader --Put--> encoder --> queue --uploads--> the coordinators' window --> workers
//	   ^-------- Request --------'  ^-- PollFeed -------'
//
// The [Feeder] encodes and queues the batches, and uploads them in shards (runs of consecutive batches), several at
// once. The coordinators keep a bounded window of shards, from which the workers read.
//
// The loader sends only the batches that a [Request] asks for, so Put never waits for the cluster. The queue includes
// the shards that are being uploaded. It has space for queueBytes, estimated from the largest record so far, but for at
// least two batches.
//
// The cluster tracks the job's position, so a restarted loader is told where to continue. Batches that such a loader
// repeats are compared with those that the job has trained on (replay.go). Steps are numbered from 0, and continue
// across epochs.
package feed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// The feeder uploads consecutive batches together, as a shard. It sends a shard as soon as the shard holds
	// shardBytes, or the shard's first batch has waited for the linger time.
	shardBytes = 16 << 20
	linger     = 100 * time.Millisecond
	// queueBytes bounds the batches that wait for their upload, assuming that each is like the largest so far. The
	// queue always holds at least two batches.
	queueBytes = 2 * maxUploads * shardBytes
	// pollEvery is the interval between polls of the cluster while the loader is idle. It is also the pause after a
	// failed upload.
	pollEvery = time.Second
)

// Request asks the data loader to send its batches in order. The loader must stop just before the step given in the
// Until field.
type Request struct {
	// From, if not nil, is the step that the loader must seek to. It may be earlier than the loader's current step.
	From  *int64 `json:"from,omitempty"`
	Until int64  `json:"until"`
	// Replay asks the loader to also send the batches that come before the step in the From field, if it has to produce
	// them anyway in order to seek. They are compared with the batches that the job has already trained on.
	Replay bool `json:"replay,omitempty"`
}

// Cluster is the part of client.Client that a Feeder needs.
type Cluster interface {
	PollFeed(ctx context.Context, id string) (*pb.PollFeedResponse, error)
	AppendFeed(ctx context.Context, id string, shard batchfile.Shard, sent func()) error
}

// Feeder uploads the batches of a data loader to one job.
type Feeder struct {
	// Callbacks lists the step intervals at which the loader may pause to wait for a callback. Queued batches are
	// uploaded without delay at those steps, as at the end of an epoch. It may be nil.
	Callbacks *pb.StepCallbacks

	ask     func(Request)
	warn    io.Writer
	arrived chan struct{} // arrived wakes Run when a batch or an error arrives. Its capacity is 1.
	encoder encoder       // encoder is used only by the goroutine that calls Buffer, Put and End.

	mu sync.Mutex // mu guards the fields below.
	// queue holds the batches that the job has not accepted yet. They are consecutive, and end just before the step
	// that the loader will send next.
	queue    []batchfile.Batch
	expected int64 // the step that the loader sends next
	// until is the step up to which batches have been requested from the loader. It is 0 before the first request.
	until   int64
	seeking bool // seeking is true after the loader was asked to seek, while batches from its old position may still arrive.
	// repeated is set if the job already has a batch for the step that the loader will send next. It holds that batch's
	// digest, and is empty if the step is new to the job.
	repeated string
	replay   replay
	largest  int // largest is the largest average record size of any batch so far, in bytes.
	err      error
}

// New returns a Feeder. The Feeder calls the given function whenever it needs more batches from the data loader, and
// prints warnings to the given writer.
func New(ask func(Request), warn io.Writer) *Feeder {
	return &Feeder{ask: ask, warn: warn, arrived: make(chan struct{}, 1)}
}

// Buffer returns an empty slice into which the caller can read the next file for Put. It reuses the memory of an
// earlier file if one is free.
func (f *Feeder) Buffer() []byte {
	spare := f.encoder.spare
	f.encoder.spare = nil
	return spare[:0]
}

// Put hands the feeder the batch for one step, as a safetensors file. The caller must not modify the file afterwards.
// If the batch is invalid, Run returns the error.
func (f *Feeder) Put(step int64, file []byte) {
	f.encoder.start(file, func(batch batchfile.Batch, err error) {
		if err == nil {
			err = f.enqueue(step, batch)
		}
		if err != nil {
			f.Fail(fmt.Errorf("invalid batch for step %d: %w", step+1, err))
		}
		f.wake()
	})
}

// End stops the job early, just before the given step. The job succeeds with the weights that it has at that point.
func (f *Feeder) End(step int64) {
	f.encoder.await(0)
	if err := f.enqueue(step, batchfile.End()); err != nil {
		f.Fail(err)
	}
	f.wake()
}

// Fail makes Run return an error.
func (f *Feeder) Fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = cmp.Or(f.err, err)
	f.wake()
}

func (f *Feeder) failure() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

func (f *Feeder) wake() { signal(f.arrived) }

func (f *Feeder) enqueue(step int64, batch batchfile.Batch) error {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.replay.add(step, batch)
	switch {
	case step > f.expected && !f.seeking:
		return fmt.Errorf("the data loader sent no batch for step %d", f.expected+1)
	// Drop any other unexpected batch. It was either replayed for comparison, or sent before the loader saw a seek
	// request.
	case step != f.expected:
		return nil
	case f.repeated == "":
		f.queue = append(f.queue, batch)
	default:
		if err := f.replay.compare(f.warn, step+1, f.repeated == batch.Digest().String()); err != nil {
			f.err = cmp.Or(f.err, err)
			return nil
		}
	}

	f.expected++
	f.seeking, f.repeated = false, ""
	f.largest = max(f.largest, len(batch)/batch.Records())
	return nil
}

// Run uploads batches to the job. It returns only after an error or when ctx is done, so run it concurrently with
// client.Client.Watch.
func (f *Feeder) Run(ctx context.Context, c Cluster, id string, spec *job.Spec) error {
	inFlight := &uploads{ended: make(chan struct{}, 1)}
	defer inFlight.cancel()

	failures := 0 // failures counts the uploads that have failed in a row.
	for ctx.Err() == nil {
		// Check for loader errors in every iteration, even while the job accepts no batches.
		if err := f.failure(); err != nil {
			return err
		}
		if ended, err := inFlight.collect(); err != nil {
			if failures == maxFailures {
				return err
			}
			failures++
			_ = ctxtime.Sleep(ctx, pollEvery) // Ignore the error: the loop condition checks ctx.
		} else if ended > 0 {
			failures = 0
		}

		wanted, err := c.PollFeed(ctx, id)
		if errors.Is(err, client.ErrUnreachable) {
			// Keep retrying. The concurrent Watch call gives up if the outage lasts too long.
			continue
		}
		if err != nil {
			return err
		}
		// Poll again if the job has no space for more batches at the moment.
		if wanted.Until <= wanted.Next {
			continue
		}

		// Drop the batches that the job has accepted, and ask the loader for more. If the loader must seek, the uploads
		// in flight are obsolete.
		if r := f.follow(wanted, spec); r != nil {
			if r.From != nil {
				inFlight.cancel()
			}
			f.ask(*r)
		}
		first, ok := inFlight.next(wanted)
		if !ok {
			inFlight.await(ctx)
			continue
		}

		batches, err := f.awaitShard(ctx, int(first-wanted.Next), int64(spec.FeedSteps), inFlight.ended)
		if err != nil {
			return err
		}
		if len(batches) > 0 {
			shard := batchfile.Shard{First: first, Batches: batches}
			shard.Chain = f.chain(wanted, shard.End())
			inFlight.start(ctx, shard, func(ctx context.Context, sent func()) error {
				return c.AppendFeed(ctx, id, shard, sent)
			})
		}
	}
	return ctx.Err()
}

// chain returns the running hash (hash chain) of all batches before the given step. It starts from the cluster's hash
// of the batches that the job has received, and adds the queued batches. The result's All field is zero if the cluster
// does not know its hash.
func (f *Feeder) chain(wanted *pb.PollFeedResponse, end int64) (c batchfile.Chain) {
	f.mu.Lock()
	defer f.mu.Unlock()

	known := wanted.Next == 0 || c.All.UnmarshalText([]byte(wanted.BatchesSha256)) == nil
	for _, b := range f.queue[:end-wanted.Next] {
		c.Add(b.Digest())
	}
	if !known {
		c.All = batchfile.Digest{}
	}
	return c
}

// follow aligns the queue with the next step that the job needs. It returns the next request for the loader, or nil if
// there is nothing new to ask for.
func (f *Feeder) follow(wanted *pb.PollFeedResponse, spec *job.Spec) *Request {
	f.mu.Lock()
	defer f.mu.Unlock()

	capacity := 2 // The queue holds at least two batches.
	if f.largest > 0 {
		capacity = max(capacity, queueBytes/f.largest/spec.GlobalBatch)
	}
	steps, _ := spec.Length(spec.FeedSteps)
	if wanted.Next >= int64(steps) {
		f.queue = nil
		return nil
	}
	r := &Request{Until: min(wanted.Until, wanted.Next+int64(capacity), int64(steps))}

	first := f.expected - int64(len(f.queue))
	if f.repeated != "" {
		first++
	}
	// Normally the job has just accepted some batches from the head of the queue, which can be dropped. Otherwise the
	// loader must seek to the job's position. It is asked to repeat the last batch that the job received, so that the
	// two can be compared.
	if taken := wanted.Next - first; f.until > 0 && taken >= 0 && taken <= int64(len(f.queue)) {
		f.queue = slices.Delete(f.queue, 0, int(taken))
	} else {
		f.queue, f.seeking = nil, true
		f.expected, f.repeated = wanted.Next, wanted.LastSha256
		if f.repeated != "" {
			f.expected--
		}
		r.From, r.Replay = new(f.expected), f.replay.seek(wanted)
	}

	if r.From == nil && r.Until <= f.until {
		return nil
	}
	f.until = r.Until
	return r
}

// awaitShard waits for the next run of consecutive batches to upload, and returns them. It skips the given number of
// queued batches, which are already being uploaded. It returns no batches if none arrives within pollEvery, or if an
// upload finishes first.
func (f *Feeder) awaitShard(ctx context.Context, skip int, stepsPerEpoch int64, ended <-chan struct{}) ([]batchfile.Batch, error) {
	timer := time.NewTimer(pollEvery)
	defer timer.Stop()

	for lingers := false; ; {
		shard, complete, err := f.peek(skip, stepsPerEpoch)
		if complete || err != nil {
			return shard, err
		}
		// Once the first batch has arrived, wait only briefly for more to fill the shard.
		if len(shard) > 0 && !lingers {
			timer.Reset(linger)
			lingers, ended = true, nil
		}

		select {
		case <-f.arrived:
		case <-ended:
			return nil, nil
		case <-timer.C:
			return shard, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// peek returns the queued batches that the next upload would contain, after skipping the given number. It also reports
// whether they should be sent now, because the upload has reached its full size or because the data loader is about to
// pause.
func (f *Feeder) peek(skip int, stepsPerEpoch int64) (shard []batchfile.Batch, complete bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	bytes := 0
	for _, b := range f.queue[min(skip, len(f.queue)):] {
		shard = append(shard, b)
		bytes += len(b)
		if bytes >= shardBytes || len(shard) == batchfile.MaxSteps {
			return shard, true, f.err
		}
	}
	// The loader pauses when it has sent all requested batches. It may also wait for a callback at the end of an epoch.
	pauses := f.expected >= f.until || f.expected%stepsPerEpoch == 0
	for _, every := range f.Callbacks.GetEvery() {
		pauses = pauses || every > 0 && (f.expected+f.Callbacks.Offset)%every == 0
	}
	return shard, len(shard) > 0 && pauses, f.err
}
