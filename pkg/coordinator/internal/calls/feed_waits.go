package calls

import (
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

const (
	// feedPeriod is the minimum interval over which the leader measures how long a job waits for its client's batches.
	feedPeriod = 5 * time.Second
	// notableWait is the fraction of its time that a job must spend waiting for batches before that is reported to
	// users.
	notableWait = 0.2
	// checkpointTimeout is how long workers with a full batch buffer wait for a durable checkpoint to free it. The
	// time to read a checkpoint of the job's size is added to this.
	checkpointTimeout = 2 * time.Minute
)

// liveFeed is the leader's in-memory state for a job whose client sends the batches. It is reset for each new
// generation, that is, whenever the job's set of workers changes.
type liveFeed struct {
	generation uint64

	step  *int64    // step is the step that the workers requested last. It is nil before their first request.
	since time.Time // since is the start of the current measuring period. It is zero before the first batch.
	spent feedTimes // spent sums the waiting times of the current period.
	limit string    // limit describes what the job mostly waited for in the previous measuring period, if anything.

	uploaded time.Time // when the last upload ended

	// blocked is when the workers began to wait for a durable checkpoint. It is zero if they have never waited.
	blocked time.Time
	// first is the step that the start of the batch buffer must pass to end the workers' wait for a checkpoint. Once
	// the oldest buffered batch is later than this step, a checkpoint has freed the buffer.
	first int64
}

// feedTimes sums how long a job's workers have waited for the client, for a checkpoint and for reading batches. It also
// sums how long the client has spent uploading.
type feedTimes struct {
	client, checkpoint, read time.Duration
	uploading                time.Duration
}

// countUpload adds the duration of an upload to the total. Time that overlaps with the previous upload is not counted
// twice.
func (f *liveFeed) countUpload(began, now time.Time) {
	if began.Before(f.uploaded) {
		began = f.uploaded
	}
	f.spent.uploading += now.Sub(began)
	f.uploaded = now
}

// limit describes for users what the job has mostly waited for during the period. It returns "" if the waits were
// negligible.
func (t feedTimes) limit(period time.Duration) string {
	longest := max(t.client, t.checkpoint, t.read)
	fraction := min(longest.Seconds()/period.Seconds(), 1)

	cause := "the loader"
	switch {
	case fraction < notableWait:
		return ""
	case longest == t.checkpoint:
		cause = "a checkpoint to make room for batches"
	case longest == t.read:
		cause = "the link from the coordinator"
	case t.uploading > period*3/4:
		cause = "the loader's link or the coordinators' disks"
	}
	return fmt.Sprintf("waits %.0f%% of the time for %s", 100*fraction, cause)
}

// withFeed calls f with the job's in-memory feed state, while holding the lock. It does nothing if j is outdated,
// because the job has since moved on to a newer set of workers (generation).
func (c *Clients) withFeed(j *cluster.Job, f func(*liveFeed)) {
	c.with(j, time.Now(), func(l *lease) {
		if l.feed.generation < j.Generation {
			l.feed = liveFeed{generation: j.Generation}
		}
		if l.feed.generation == j.Generation {
			f(&l.feed)
		}
	})
}

// FeedLimit describes the bottleneck of a running job whose client sends the batches. It returns "" if there is no
// bottleneck.
func (c *Clients) FeedLimit(j *cluster.Job) (limit string) {
	if j.Fed && j.Phase == cluster.Running {
		c.withFeed(j, func(f *liveFeed) { limit = f.limit })
	}
	return limit
}

// ringStep returns the step whose batch the job's workers requested last, or -1 if they have not requested any.
func (c *Clients) ringStep(j *cluster.Job) int64 {
	step := int64(-1)
	c.withFeed(j, func(f *liveFeed) {
		if f.step != nil {
			step = *f.step
		}
	})
	return step
}

// checkpointOverdue reports whether the workers have waited too long for a durable checkpoint to free their full batch
// buffer. If so, the caller should discard the used batches. Once the deadline has passed, every further full buffer is
// overdue immediately, until a checkpoint frees one.
func (c *Clients) checkpointOverdue(j *cluster.Job) (overdue bool) {
	c.withFeed(j, func(f *liveFeed) {
		if f.blocked.IsZero() || j.Feed.First() > f.first {
			f.blocked, f.first = time.Now(), j.Feed.First()
		}

		overdue = time.Since(f.blocked) > checkpointTimeout+blobstore.ReadTime(int64(j.Cost.StateBytes))
		if overdue {
			f.first = j.Feed.Next
		}
	})
	return overdue
}

// countFeedWait records that the workers have waited for a batch from the given time until now. If the buffer was full,
// the wait is attributed to a pending checkpoint, and otherwise to the client. The last argument is the additional time
// that the workers report having waited for downloads of batches.
func (c *Clients) countFeedWait(j *cluster.Job, began time.Time, full bool, read time.Duration) {
	now := time.Now()
	waited := now.Sub(began)
	c.Waited(j, waited)

	c.withFeed(j, func(f *liveFeed) {
		f.spent.read += read
		if full {
			f.spent.checkpoint += waited
		} else {
			f.spent.client += waited
		}

		switch period := now.Sub(f.since); {
		// Do not measure before the first batch, because a data loader may take long to start.
		case f.since.IsZero() && len(j.Feed.Shards) == 0:
		case f.since.IsZero():
			f.since, f.spent = now, feedTimes{}
		case period >= feedPeriod:
			f.limit = f.spent.limit(period)
			f.since, f.spent = now, feedTimes{}
		}
	})
}
