package calls

import (
	"time"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// quickCallback is the time up to which a job that waits for its client still counts as running.
	quickCallback = 3 * time.Second
	// repollWithin tells the polls of release 0.7 apart, which lack the field busy. A client that wants an epoch repeats a poll
	// that had none at once. One that is busy in its callback polls every ten seconds.
	repollWithin = 3 * time.Second
)

// wait says whether a supervised or fed job waits for its client; pkg/cluster/clients.go has the consequences.
//
// A wait begins when rank 0 offers an epoch, or lacks a batch. It outlasts generations and suspensions, and ends when the client
// does something that needs workers, or rank 0 has gone on. Both sides repeat themselves, which corrects the effect of
// messages that overtake each other. A new leader learns of suspended jobs from their cluster.Cause.
type wait struct {
	emptyAnswer time.Time // when the client last polled in vain

	since      time.Time // when the wait began; zero if the job does not wait
	forBatch   bool      // and not for a decision
	at         callback  // that needs a decision
	generation uint64    // that offered it last
	storeFull  bool      // the last shard has not fitted
}

// callback is a place at which a job waits for a decision: the end of an epoch, or a step within it.
type callback struct {
	epoch int32
	step  int64 // 0 for the end
}

func callbackOf(e *pb.EpochResult) callback {
	if e.Partial {
		return callback{e.Epoch, e.GlobalStep}
	}
	return callback{epoch: e.Epoch}
}

// decidedBy reports whether a poll has the decision on c, or on a later callback.
func (c callback) decidedBy(r *pb.PollEpochRequest) bool {
	return r.Decided > c.epoch || c.step > 0 && r.DecidedStep >= c.step
}

// needsClient reports whether a job depends on a client now.
func needsClient(j *cluster.Job) bool { return (j.Supervised || j.Fed) && !j.Phase.Ended() }

// storedWait returns the wait of a job that an earlier leader has suspended, or zero.
func storedWait(j *cluster.Job, now time.Time) wait {
	if !j.SuspendedForClient() {
		return wait{}
	}
	why := j.Why()
	return wait{since: now.Add(-quickCallback), at: callback{why.Epoch, why.Step}, forBatch: j.SuspendedForBatch(), storeFull: why.Kind == cluster.AwaitsStore}
}

// offered records that rank 0 waits for a decision.
func (w *leases) offered(j *cluster.Job, at callback, now time.Time) {
	w.with(j, now, func(c *lease) {
		if c.since.IsZero() || c.at != at || c.forBatch {
			c.since, c.at = now, at
		}
		c.generation, c.forBatch = j.Generation, false
	})
}

// notOffered records that rank 0 does not wait. In a new generation, it may not have reached the end of the epoch yet.
func (w *leases) notOffered(j *cluster.Job, now time.Time) {
	w.with(j, now, func(c *lease) {
		if c.generation == j.Generation && !c.forBatch {
			c.since = time.Time{}
		}
	})
}

// polled records a poll of a client.
func (w *leases) polled(j *cluster.Job, r *pb.PollEpochRequest, now time.Time) {
	w.with(j, now, func(c *lease) {
		returns := j.Phase != cluster.Running && now.Sub(c.heard) >= TTL
		wantsEpoch := returns || now.Sub(c.emptyAnswer) < repollWithin
		if r.Busy != nil {
			wantsEpoch = !*r.Busy
		}

		if !c.forBatch && (c.at.decidedBy(r) || wantsEpoch) {
			c.since = time.Time{}
		}
		c.heard, c.polls = now, true
	})
}

// polledInVain records that the answer to a poll had no epoch.
func (w *leases) polledInVain(j *cluster.Job, now time.Time) {
	w.with(j, now, func(c *lease) { c.emptyAnswer = now })
}

// fetched records that the client has taken a chunk of an epoch's weights. The wait begins anew, because a transfer
// that advances is work.
func (w *leases) fetched(j *cluster.Job, at callback, now time.Time) {
	w.with(j, now, func(c *lease) {
		c.heard, c.since = now, now
		c.at, c.generation = at, j.Generation
		c.forBatch = false
	})
}

// starved records that rank 0 waits for a batch.
func (w *leases) starved(j *cluster.Job, now time.Time) {
	w.with(j, now, func(c *lease) {
		if c.since.IsZero() || !c.forBatch {
			c.since, c.forBatch = now, true
		}
	})
}

// supplied records that the client owes the job no batch.
func (w *leases) supplied(j *cluster.Job, now time.Time) {
	w.with(j, now, func(c *lease) {
		if c.forBatch {
			c.since, c.forBatch = time.Time{}, false
		}
	})
}

// uploading records a part of a shard. A transfer that advances is work, unless the last one was in vain.
func (w *leases) uploading(j *cluster.Job, now time.Time) {
	w.with(j, now, func(c *lease) {
		c.heard = now
		if c.forBatch && !c.storeFull {
			c.since, c.forBatch = time.Time{}, false
		}
	})
}

// Wait returns the wait of a job, if it has lasted longer than a quick callback.
func (w *leases) Wait(j *cluster.Job, now time.Time) (wait cluster.ClientWait, waits bool) {
	if !needsClient(j) {
		return wait, false
	}

	w.with(j, now, func(c *lease) {
		wait = cluster.ClientWait{For: now.Sub(c.since), Silent: c.silence(j, now), NoAttachKey: j.AttachKey == ""}
		switch {
		case !c.forBatch:
			wait.Kind = cluster.AwaitsCallback
			wait.Epoch, wait.Step = c.at.epoch, c.at.step
		case c.storeFull:
			wait.Kind, wait.Step = cluster.AwaitsStore, j.Feed.Next+1
		default:
			wait.Kind, wait.Step = cluster.AwaitsBatch, j.Feed.Next+1
		}
		waits = !c.since.IsZero() && wait.For >= quickCallback && (c.forBatch || j.Supervised)
	})
	return wait, waits
}

// Waits takes all recent jobs, and returns their waits by their ids.
func (w *leases) Waits(jobs []*cluster.Job, now time.Time) map[string]cluster.ClientWait {
	w.track(jobs, now)

	waits := map[string]cluster.ClientWait{}
	for _, j := range jobs {
		if wait, ok := w.Wait(j, now); ok {
			waits[j.ID] = wait
		}
	}
	return waits
}
