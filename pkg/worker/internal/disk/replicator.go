package disk

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// After an upload, that of the job's next checkpoint waits throttleFactor times as long as it took,
	// and at least minUploadGap. So uploads are under way for 3 % of the time. A longer wait than
	// maxUploadGap would put too much work at risk.
	throttleFactor = 33
	maxUploadGap   = 5 * time.Minute
	minUploadGap   = 2 * time.Second
	// A failed upload is tried again after retryMin, which doubles up to retryMax, and is given up
	// after maxTries, about half an hour. The next checkpoint is tried anyway.
	retryMin = time.Second
	retryMax = 5 * time.Minute
	maxTries = 14
	// A worker that stops finishes its uploads, unless they stall for drainTimeout, but retries those that
	// fail only for drainRetries, which outlasts an election.
	drainTimeout = time.Minute
	drainRetries = 5 * time.Second
)

// Upload is the work that is left for a job: sending a file and deleting all but Keep of its older
// ones or, with Keep 0, deleting all.
type Upload struct {
	Entry   checkpoint.Entry
	State   *checkpoint.State // if not nil, it is sent instead of the file
	modelOf string            // the job whose model the file is, or ""
	Keep    int
	tries   int // that failed
	due     time.Time
}

// Replicator sends checkpoints to one destination while training goes on, which never waits for it.
// Only the newest checkpoint of a job is sent. A nil replicator does nothing.
type Replicator struct {
	// Send uploads at once. It returns fs.ErrNotExist if the file is gone: a newer one will follow.
	Send        func(ctx context.Context, job string, u Upload) error
	destination string // for messages
	warning     *session.Warning
	log         *zap.Logger
	wake        chan struct{} // has room for one

	mu             sync.Mutex        // guards what follows
	left           map[string]Upload // by job
	busy           string            // the job whose upload is under way, or ""
	failed         bool              // the last upload did
	throttled      string            // the job whose next upload waits until rested
	throttledUntil time.Time
	advanced       time.Time // when an upload last did
}

func newReplicator(send func(context.Context, string, Upload) error, destination string, out *session.Outbox, log *zap.Logger) *Replicator {
	return &Replicator{Send: send, destination: destination, warning: session.NewWarning("copying to "+destination, out), log: log,
		wake: make(chan struct{}, 1), left: map[string]Upload{}}
}

// change changes the queue.
func (r *Replicator) change(do func()) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	do()
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Add queues an upload in place of the older one of the same job.
func (r *Replicator) Add(job string, u Upload) { r.change(func() { r.left[job] = u }) }

// Cancel takes the upload of a job out of the queue.
func (r *Replicator) Cancel(job string) { r.change(func() { delete(r.left, job) }) }

// pending reports whether an upload of a job is queued or under way.
func (r *Replicator) pending(job string) bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	_, queued := r.left[job]
	return queued || r.busy == job
}

// Forget drops the warning of a job without withdrawing it.
func (r *Replicator) Forget(job string) {
	if r != nil {
		r.warning.Forget(job)
	}
}

// Throttle spaces the uploads of the job that trains now; "" if none does. Those of others need not wait.
func (r *Replicator) Throttle(job string) {
	r.change(func() { r.throttled, r.throttledUntil = job, time.Time{} })
}

// Idle reports whether an upload would begin at once.
func (r *Replicator) Idle() (idle bool) {
	r.change(func() { idle = r.busy == "" && !time.Now().Before(r.throttledUntil) })
	return idle
}

// next takes the upload from the queue that has been due for longest. If none is due, job is "", and
// wait says how long to wait for one.
func (r *Replicator) next() (job string, u Upload, wait time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	u.due = time.Now().Add(retryMax)
	for key, other := range r.left {
		if key == r.throttled && other.due.Before(r.throttledUntil) {
			other.due = r.throttledUntil
		}
		if other.due.Before(u.due) {
			job, u = key, other
		}
	}
	if wait = time.Until(u.due); wait > 0 {
		return "", Upload{}, wait
	}
	delete(r.left, job)
	r.busy = job
	return job, u, 0
}

// finished schedules what follows an upload. One that failed is queued again, unless there is a
// newer one for the job or it failed too often.
func (r *Replicator) finished(job string, u Upload, took time.Duration, failed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	rest := min(max(throttleFactor*took, minUploadGap), maxUploadGap)
	if r.busy, r.failed = "", failed; failed {
		rest = min(rest, time.Minute) // most of the time was probably spent waiting
	}
	if job == r.throttled {
		r.throttledUntil = time.Now().Add(rest)
	}
	if _, newer := r.left[job]; failed && !newer && u.tries+1 < maxTries {
		u.due = time.Now().Add(min(retryMin<<u.tries, retryMax))
		u.tries++
		r.left[job] = u
	}
}

// run sends until ctx ends.
func (r *Replicator) run(ctx context.Context) {
	ctx = progress.With(ctx, func(string, int64, int64) { r.change(func() { r.advanced = time.Now() }) })
	for ctx.Err() == nil {
		job, u, wait := r.next()
		if job == "" {
			select {
			case <-r.wake:
			case <-time.After(wait):
			case <-ctx.Done():
			}
			continue
		}
		began := time.Now()
		err := r.Send(ctx, job, u)
		gone := errors.Is(err, fs.ErrNotExist)
		if !gone && ctx.Err() == nil {
			r.report(job, u, err)
		}
		r.finished(job, u, time.Since(began), err != nil && !gone)
	}
}

func (r *Replicator) report(job string, u Upload, err error) {
	log := r.log.With(zap.String("job", job), zap.String("to", r.destination), zap.Int("try", u.tries+1), zap.Error(err))
	switch {
	case err == nil:
		r.warning.Withdraw(job)
	case u.Keep == 0:
		log.Warn("could not delete the copies of a deleted job; the keys for --copy-checkpoints must allow it")
	default:
		log.Warn("could not copy a file")
		r.warning.Raise(job, fmt.Sprintf("could not copy the job's state to %s; the upload is retried: %v", r.destination, err))
	}
}

// drain waits until everything is sent, or that has failed or stalled.
func (r *Replicator) drain() {
	r.change(func() {
		r.throttled, r.failed, r.advanced = "", false, time.Now()
		for job, u := range r.left {
			u.due, u.tries = time.Time{}, 0
			r.left[job] = u
		}
	})
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		r.mu.Lock()
		over := r.busy == "" && (len(r.left) == 0 || r.failed && time.Since(began) > drainRetries) || time.Since(r.advanced) >= drainTimeout
		r.mu.Unlock()
		if over {
			break
		}
	}
	r.change(func() {
		if r.busy != "" || len(r.left) > 0 {
			r.log.Error("stopping before everything was handed over; keep --data-dir and start this worker again, or steps will be repeated", zap.String("to", r.destination))
		}
	})
}

func cursorOf(c checkpoint.Cursor) *pb.Cursor {
	return &pb.Cursor{Epoch: int32(c.Epoch), Step: int64(c.Step)}
}

// Topics of facts in the outbox.
const factSaved, factCopied = "checkpoint", "copy of a checkpoint"

func savedMessage(job string, e checkpoint.Entry, copied bool) *pb.ConnectRequest {
	return &pb.ConnectRequest{Message: &pb.ConnectRequest_CheckpointSaved{CheckpointSaved: &pb.CheckpointSaved{
		JobId: job, Cursor: cursorOf(e.Cursor), Sha256: e.SHA256, Bytes: e.Bytes, Copied: copied,
	}}}
}

// Replicate runs the replicators while run runs, and then drains them.
func (d *Disk) Replicate(run func() error) error {
	ctx, cancel := context.WithCancel(context.Background())
	var running, draining sync.WaitGroup
	all := []*Replicator{d.Stores}
	if d.bucket != nil {
		all = append(all, d.Copies)
		running.Go(func() { d.bucket.try(ctx, d.conf.ID) })
	}
	for _, r := range all {
		running.Go(func() { r.run(ctx) })
	}
	err := run()
	for _, r := range all {
		if r != d.Stores || d.conf.CheckpointDir == "" { // otherwise that directory outlives the coordinators
			draining.Go(r.drain)
		}
	}
	draining.Wait()
	cancel()
	running.Wait()
	return err
}
