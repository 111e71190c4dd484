package calls

import (
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

const (
	// feedPeriod is the least time over which the waits of a fed job are summed.
	feedPeriod = 5 * time.Second
	// notableWait is the fraction of the time from which users are told of them.
	notableWait = 0.2
	// checkpointPatience is how long a ring waits for a durable checkpoint, besides the time that its size needs.
	checkpointPatience = 2 * time.Minute
)

// liveFeed holds what only the leader knows about the generation of a fed job.
type liveFeed struct {
	generation uint64

	step  *int64    // that the ring has asked for last; nil before
	since time.Time // when the period began; zero before the first batch
	spent feedTimes // since then
	limit string    // of the last period

	uploaded time.Time // when the last upload ended

	blocked time.Time // when the ring began to wait for a durable checkpoint; zero before the first time
	first   int64     // that wait is over once the window begins after this step
}

// feedTimes sums how long a ring has waited for each cause, and how long its client has uploaded.
type feedTimes struct {
	client, checkpoint, read time.Duration
	uploading                time.Duration
}

// countUpload adds the time of an upload, as far as the one before has not covered it.
func (f *liveFeed) countUpload(began, now time.Time) {
	if began.Before(f.uploaded) {
		began = f.uploaded
	}
	f.spent.uploading += now.Sub(began)
	f.uploaded = now
}

// limit says what has slowed the job in a period, or returns "".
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

// withFeed calls f with the lock and the feed of j's generation, unless a later one has replaced that.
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

// FeedLimit says what slows a running fed job, or returns "".
func (c *Clients) FeedLimit(j *cluster.Job) (limit string) {
	if j.Fed && j.Phase == cluster.Running {
		c.withFeed(j, func(f *liveFeed) { limit = f.limit })
	}
	return limit
}

// ringStep returns the step that the ring of a fed job has asked for last, or -1.
func (c *Clients) ringStep(j *cluster.Job) int64 {
	step := int64(-1)
	c.withFeed(j, func(f *liveFeed) {
		if f.step != nil {
			step = *f.step
		}
	})
	return step
}

// checkpointOverdue reports whether a ring that has used up its full window should discard it. After the deadline it
// discards each further window at once, until a checkpoint frees one.
func (c *Clients) checkpointOverdue(j *cluster.Job) (overdue bool) {
	c.withFeed(j, func(f *liveFeed) {
		if f.blocked.IsZero() || j.Feed.First() > f.first {
			f.blocked, f.first = time.Now(), j.Feed.First()
		}

		overdue = time.Since(f.blocked) > checkpointPatience+blobstore.ReadTime(int64(j.Cost.StateBytes))
		if overdue {
			f.first = j.Feed.Next
		}
	})
	return overdue
}

// countFeedWait records that a ring has waited for a batch since began, and before that for some reads.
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
		case f.since.IsZero() && len(j.Feed.Shards) == 0: // a loader may take long to start
		case f.since.IsZero():
			f.since, f.spent = now, feedTimes{}
		case period >= feedPeriod:
			f.limit = f.spent.limit(period)
			f.since, f.spent = now, feedTimes{}
		}
	})
}
