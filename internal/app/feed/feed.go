// Package feed passes the batches of a loader to a job with the field feed, while the job trains.
//
//	loader --Put--> queue --AppendFeed--> the coordinators' window --> workers
//	   ^-- Request --'  ^-- PollFeed ----------'
//
// The loader sends only what a Request allows, so Put never waits, and the queue holds at most queueBytes or two
// batches. The cluster knows where the job is: a loader that starts again is told where to continue. The batches
// that it repeats on the way are compared with the job's (replay.go). Steps count from 0, across epochs.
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

	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/app/pipe"
	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// A shard is sent once it has shardBytes, or its first batch has waited for linger.
	shardBytes = 16 << 20
	linger     = 100 * time.Millisecond
	queueBytes = 4 * shardBytes
	// pollEvery is the time between two polls while the loader sends nothing, and between two failed uploads.
	pollEvery = time.Second
	// maxFailures is the number of uploads in a row that may fail although the leader answers polls. A full store does not count.
	maxFailures = 30
)

// Request tells the loader to send the batches before the step Until, in order.
type Request struct {
	// From, unless it is nil, is the step at which to continue. It may be an earlier one.
	From  *int64 `json:"from,omitempty"`
	Until int64  `json:"until"`
	// Replay asks also for the batches before From, from step 0 on, if the loader must produce them anyway.
	Replay bool `json:"replay,omitempty"`
}

// Cluster is the part of client.Client that a Feeder needs.
type Cluster interface {
	PollFeed(ctx context.Context, id string) (*pb.PollFeedResponse, error)
	AppendFeed(ctx context.Context, id string, first int64, batches []batchfile.Batch) error
}

// Feeder feeds one job.
type Feeder struct {
	ask     func(Request)
	warn    io.Writer
	arrived chan struct{} // has room for one

	mu       sync.Mutex        // guards what follows
	queue    []batchfile.Batch // of the steps before expected
	expected int64             // the step that the loader sends next
	until    int64             // of the last request; 0 before the first
	seeking  bool              // batches from before the last From may still arrive
	repeated string            // the digest of the expected batch, if the job has had that already
	replay   replay
	largest  int // the most bytes of a record so far
	err      error
}

// New returns a feeder that calls ask for more batches, and writes warnings to warn.
func New(ask func(Request), warn io.Writer) *Feeder {
	return &Feeder{ask: ask, warn: warn, arrived: make(chan struct{}, 1)}
}

// Put takes the batch of a step, as a safetensors file, which it does not keep. Run reports a bad one.
func (f *Feeder) Put(step int64, file []byte) {
	batch, err := parse(file)
	if err == nil {
		err = f.enqueue(step, batch)
	}
	if err != nil {
		f.Fail(fmt.Errorf("the batch of step %d: %w", step+1, err))
	}
	f.wake()
}

// End ends the job before a step. The job succeeds, with the weights that it has by then.
func (f *Feeder) End(step int64) {
	if err := f.enqueue(step, batchfile.End()); err != nil {
		f.Fail(err)
	}
	f.wake()
}

// Finish is called once the job has succeeded. It warns if the job had all of its batches from an earlier call.
func (f *Feeder) Finish() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.replay.finish(f.warn)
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

func (f *Feeder) wake() {
	select {
	case f.arrived <- struct{}{}:
	default:
	}
}

func (f *Feeder) enqueue(step int64, batch batchfile.Batch) error {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.replay.add(step, batch)
	switch {
	case step > f.expected && !f.seeking:
		return fmt.Errorf("the loader has skipped step %d", f.expected+1)
	case step != f.expected:
		return nil
	case f.repeated == "":
		f.queue = append(f.queue, batch)
	default:
		f.replay.compare(f.warn, step+1, f.repeated == batch.Digest().String())
	}

	f.expected++
	f.seeking, f.repeated = false, ""
	f.largest = max(f.largest, len(batch)/batch.Records())
	return nil
}

// Run feeds a job. It returns only after an error or when ctx ends, so run it beside client.Client.Watch.
func (f *Feeder) Run(ctx context.Context, c Cluster, id string, spec *job.Spec) error {
	full := false
	for failures := 0; ctx.Err() == nil; {
		if err := f.failure(); err != nil { // also while the job wants no batches
			return err
		}

		wanted, err := c.PollFeed(ctx, id)
		if errors.Is(err, client.ErrUnreachable) { // Watch gives up if that lasts
			continue
		}
		if err != nil {
			return err
		}
		if wanted.Until <= wanted.Next {
			continue
		}

		if r := f.follow(wanted, spec); r != nil {
			f.ask(*r)
		}
		shard, err := f.awaitShard(ctx, int64(spec.FeedSteps))
		if err != nil {
			return err
		}
		if len(shard) == 0 {
			continue
		}

		switch err := c.AppendFeed(ctx, id, wanted.Next, shard); {
		case err == nil:
			failures, full = 0, false
			continue
		case connect.LacksRoom(err): // from a leader of release 0.8; others put it into the job's reason
			if !full {
				pipe.Notify(f.warn, "waiting for the cluster to have room for the batches of %s: %v", id, err)
			}
			full = true
		case failures == maxFailures:
			return err
		default:
			failures++
		}
		_ = ctxtime.Sleep(ctx, pollEvery) // the loop notices the end
	}
	return ctx.Err()
}

// follow makes the queue begin at the step that the job wants, and returns the next request to the loader, if any.
func (f *Feeder) follow(wanted *pb.PollFeedResponse, spec *job.Spec) *Request {
	f.mu.Lock()
	defer f.mu.Unlock()

	room := 2 // batches
	if f.largest > 0 {
		room = max(room, queueBytes/f.largest/spec.GlobalBatch)
	}
	steps, _ := spec.Length(spec.FeedSteps)
	if wanted.Next >= int64(steps) {
		f.queue = nil
		return nil
	}
	r := &Request{Until: min(wanted.Until, wanted.Next+int64(room), int64(steps))}

	first := f.expected - int64(len(f.queue))
	if f.repeated != "" {
		first++
	}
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

// awaitShard returns the batches to send now; none if the loader has sent nothing for pollEvery.
func (f *Feeder) awaitShard(ctx context.Context, stepsPerEpoch int64) ([]batchfile.Batch, error) {
	timer := time.NewTimer(pollEvery)
	defer timer.Stop()

	for lingers := false; ; {
		shard, complete, err := f.peek(stepsPerEpoch)
		if complete || err != nil {
			return shard, err
		}
		if len(shard) > 0 && !lingers {
			timer.Reset(linger)
			lingers = true
		}

		select {
		case <-f.arrived:
		case <-timer.C:
			return shard, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// peek returns the beginning of the queue, and whether it is pointless to wait for more.
func (f *Feeder) peek(stepsPerEpoch int64) (shard []batchfile.Batch, complete bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	bytes := 0
	for _, b := range f.queue {
		shard = append(shard, b)
		bytes += len(b)
		if bytes >= shardBytes || len(shard) == batchfile.MaxSteps {
			return shard, true, f.err
		}
	}
	pauses := f.expected >= f.until || f.expected%stepsPerEpoch == 0 // a loader may wait for the callback of its epoch
	return shard, len(shard) > 0 && pauses, f.err
}
