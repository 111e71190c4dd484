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
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// These constants rate-limit checkpoint uploads. After each upload, the job's next upload is delayed by
	// throttleFactor times the duration of the finished one, so that uploads run for about 3% of the time. The delay is
	// at least minUploadGap. It is at most maxUploadGap, because a longer delay would put too much training at risk.
	throttleFactor = 33
	maxUploadGap   = 5 * time.Minute
	minUploadGap   = 2 * time.Second
	// A failed upload is retried with exponential backoff from retryMin to retryMax. It is abandoned after maxTries
	// attempts, which take about half an hour. The job's next checkpoint is uploaded regardless.
	retryMin = time.Second
	retryMax = 5 * time.Minute
	maxTries = 14
	// A worker that shuts down first finishes its uploads, unless they make no progress for drainTimeout. It retries
	// failed uploads only for drainRetries, which is long enough for a leader election.
	drainTimeout = time.Minute
	drainRetries = 5 * time.Second
)

// Upload describes a checkpoint or model that is queued for upload.
//
// The field Keep applies to uploads to S3. It is the number of the job's newest files to keep there; older files are
// deleted after the upload. If Keep is 0, nothing is uploaded and all of the job's files in S3 are deleted.
type Upload struct {
	Entry checkpoint.Entry
	State *checkpoint.State // State, if not nil, is uploaded from memory instead of the file in Entry.
	// modelOf is the job's id if the file is a model, and empty if it is a checkpoint.
	modelOf string
	Keep    int
	tries   int // number of failed attempts
	due     time.Time
}

// Replicator uploads checkpoints to one destination in the background, so that training never waits for an upload. If a
// job has several checkpoints waiting, only the newest is uploaded. A nil Replicator does nothing.
type Replicator struct {
	// Send performs an upload immediately, bypassing the queue. It returns fs.ErrNotExist if the file has been deleted.
	// Such an upload is not retried, because a newer checkpoint will follow.
	Send func(ctx context.Context, job string, u Upload) error
	// destination describes where the uploads go, for logs and warnings.
	destination string
	warning     *session.Warning
	log         *zap.Logger
	// wake signals the upload goroutine that the queue has changed. It has a buffer of one.
	wake chan struct{}

	mu     sync.Mutex        // guards the fields below
	left   map[string]Upload // queued uploads, by job id
	busy   string            // the job whose upload is under way, or ""
	failed bool              // true if the last upload failed
	// throttled is the job whose uploads are rate-limited. Its next upload waits until throttledUntil.
	throttled      string
	throttledUntil time.Time
	advanced       time.Time // when an upload last made progress
}

func newReplicator(send func(context.Context, string, Upload) error, destination string, out *session.Outbox, log *zap.Logger) *Replicator {
	return &Replicator{Send: send, destination: destination, warning: session.NewWarning("copying to "+destination, out), log: log,
		wake: make(chan struct{}, 1), left: map[string]Upload{}}
}

// change calls the given function with r.mu held, and then wakes up the upload goroutine.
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

// Add queues an upload. It replaces any upload that is already queued for the same job.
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

// Forget clears the local record that a job has a warning about failed uploads, without notifying the leader. A later
// failure then raises the warning again.
func (r *Replicator) Forget(job string) {
	if r != nil {
		r.warning.Forget(job)
	}
}

// Throttle rate-limits the uploads of the given job, which should be the job that is training now, or "" if there is
// none. Uploads of other jobs are not delayed. Each call also cancels the current delay.
func (r *Replicator) Throttle(job string) {
	r.change(func() { r.throttled, r.throttledUntil = job, time.Time{} })
}

// Idle reports whether a newly queued upload would start immediately.
func (r *Replicator) Idle() (idle bool) {
	r.change(func() { idle = r.busy == "" && !time.Now().Before(r.throttledUntil) })
	return idle
}

// next removes and returns the upload that has been due for the longest time. If no upload is due, it returns an empty
// job id and how long to sleep before checking again.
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
	wait = time.Until(u.due)
	if wait > 0 {
		return "", Upload{}, wait
	}
	delete(r.left, job)
	r.busy = job
	return job, u, 0
}

// finished records the end of an upload, and sets the delay before the job's next upload. A failed upload is queued
// again with backoff, unless a newer upload is queued for the job or maxTries has been reached.
func (r *Replicator) finished(job string, u Upload, took time.Duration, failed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	rest := min(max(throttleFactor*took, minUploadGap), maxUploadGap)
	r.busy, r.failed = "", failed
	if failed {
		// Limit the delay after a failure. The failed upload probably spent most of its time waiting rather than
		// sending.
		rest = min(rest, time.Minute)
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

// run performs the queued uploads one at a time, until ctx is done.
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
		log.Warn("could not delete the copies of a deleted job; check that the S3 credentials for --copy-checkpoints allow deleting")
	default:
		log.Warn("could not upload a checkpoint or model")
		r.warning.Raise(job, fmt.Sprintf("could not copy the job's state to %s; the upload is retried: %v", r.destination, err))
	}
}

// drain is called when the worker shuts down. It lifts the rate limit and waits until all queued uploads have finished,
// keep failing, or stall.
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
			r.log.Error("stopping before all checkpoints and models were uploaded; keep --data-dir and start this worker again, or some training steps will be repeated", zap.String("to", r.destination))
		}
	})
}

func cursorOf(c checkpoint.Cursor) *pb.Cursor {
	return &pb.Cursor{Epoch: int32(c.Epoch), Step: int64(c.Step)}
}

// These are the topics under which checkpoint reports are queued for the leader. A report replaces an older one with
// the same job and topic.
const factSaved, factCopied = "checkpoint", "copy of a checkpoint"

func savedMessage(job string, e checkpoint.Entry, copied bool) *pb.ConnectRequest {
	return &pb.ConnectRequest{Message: &pb.ConnectRequest_CheckpointSaved{CheckpointSaved: &pb.CheckpointSaved{
		JobId: job, Cursor: cursorOf(e.Cursor), Sha256: e.SHA256, Bytes: e.Bytes, Copied: copied,
	}}}
}

// Replicate calls the given function, and uploads checkpoints in the background while it runs. After the function has
// returned, Replicate waits for the remaining uploads.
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
		// If checkpoints are saved in Config.CheckpointDir, do not wait for their upload to the coordinators. That
		// directory outlives the coordinators' copies.
		if r != d.Stores || d.conf.CheckpointDir == "" {
			draining.Go(r.drain)
		}
	}
	draining.Wait()
	cancel()
	running.Wait()
	return err
}
