package calls

import (
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// quickCallback is how long a job may wait for its client program before it is reported as waiting.
const quickCallback = 3 * time.Second

// wait records whether a job is waiting for its client, either for a callback's decision or for a batch.
// internal/cluster/clients.go decides what happens to a job that waits.
//
// A wait begins when the job's first worker pauses for a callback or runs out of batches. It continues even if the job
// changes workers or is suspended. It ends when the client does something that needs workers, or when the first worker
// has resumed training. The client and the worker both report their state repeatedly, so reordered messages have only a
// temporary effect. A new leader reconstructs the wait of a suspended job from the job's cluster.Cause.
type wait struct {
	since      time.Time // when the wait began; zero if the job does not wait
	forBatch   bool      // forBatch is true if the job waits for a batch, and false if it waits for a callback's decision.
	at         callback  // at is the point in training whose callback the job waits for.
	generation uint64    // generation identifies the set of workers that last reported this callback.
	storeFull  bool      // storeFull is true if the last upload of batches did not fit into the blob store.
}

// callback identifies a point in training at which a job pauses until its client decides whether to continue. It is the
// end of an epoch, or a step within an epoch.
type callback struct {
	epoch int32
	step  int64 // step is 0 for the end of the epoch.
}

func callbackOf(e *pb.EpochResult) callback {
	if e.Partial {
		return callback{e.Epoch, e.GlobalStep}
	}
	return callback{epoch: e.Epoch}
}

// decidedBy reports whether a client's poll request carries the decision (continue or stop) for this callback or for a
// later one.
func (c callback) decidedBy(r *pb.PollEpochRequest) bool {
	return r.Decided > c.epoch || c.step > 0 && r.DecidedStep >= c.step
}

// needsClient reports whether a job is unfinished and depends on its client for callbacks or for batches.
func needsClient(j *cluster.Job) bool { return (j.Supervised || j.Fed) && !j.Phase.Ended() }

// storedWait reconstructs what a job is waiting for, if an earlier leader has suspended the job because of its client.
// For any other job it returns the zero value.
func storedWait(j *cluster.Job, now time.Time) wait {
	if !j.SuspendedForClient() {
		return wait{}
	}
	why := j.Why()
	return wait{since: now.Add(-quickCallback), at: callback{why.Epoch, why.Step}, forBatch: j.SuspendedForBatch(), storeFull: why.Kind == cluster.AwaitsStore}
}

// offered records that the job's first worker has paused at a callback, and is waiting for the client's decision.
func (ls *leases) offered(j *cluster.Job, at callback, now time.Time) {
	ls.with(j, now, func(c *lease) {
		if c.since.IsZero() || c.at != at || c.forBatch {
			c.since, c.at = now, at
		}
		c.generation, c.forBatch = j.Generation, false
	})
}

// notOffered records that the job's first worker is not paused at a callback. This ends the wait only if the job still
// has the same set of workers (generation). New workers may simply not have reached the callback again yet.
func (ls *leases) notOffered(j *cluster.Job, now time.Time) {
	ls.with(j, now, func(c *lease) {
		if c.generation == j.Generation && !c.forBatch {
			c.since = time.Time{}
		}
	})
}

// polled records that the client has polled for callbacks. The job stops waiting if the poll carries the pending
// decision, or shows that the client is ready for the next epoch.
func (ls *leases) polled(j *cluster.Job, r *pb.PollEpochRequest, now time.Time) {
	ls.with(j, now, func(c *lease) {
		if !c.forBatch && (c.at.decidedBy(r) || !r.GetBusy()) {
			c.since = time.Time{}
		}
		c.heard, c.polls = now, true
	})
}

// fetched records that the client has downloaded a chunk of the weights for a callback. It restarts the job's waiting
// time, because a transfer that makes progress does not count as idle.
func (ls *leases) fetched(j *cluster.Job, at callback, now time.Time) {
	ls.with(j, now, func(c *lease) {
		c.heard, c.since = now, now
		c.at, c.generation = at, j.Generation
		c.forBatch = false
	})
}

// starved records that the job's workers are waiting for the client to send a batch.
func (ls *leases) starved(j *cluster.Job, now time.Time) {
	ls.with(j, now, func(c *lease) {
		if c.since.IsZero() || !c.forBatch {
			c.since, c.forBatch = now, true
		}
	})
}

// supplied records that the job is not waiting for the client to send a batch.
func (ls *leases) supplied(j *cluster.Job, now time.Time) {
	ls.with(j, now, func(c *lease) {
		if c.forBatch {
			c.since, c.forBatch = time.Time{}, false
		}
	})
}

// uploading records that the client has sent a chunk of batch data. An upload that makes progress ends the job's wait,
// unless the previous upload was rejected because the store was full.
func (ls *leases) uploading(j *cluster.Job, now time.Time) {
	ls.with(j, now, func(c *lease) {
		c.heard = now
		if c.forBatch && !c.storeFull {
			c.since, c.forBatch = time.Time{}, false
		}
	})
}

// Wait returns what a job is waiting for from its client. waits is false unless the job has been waiting for at least
// quickCallback.
func (ls *leases) Wait(j *cluster.Job, now time.Time) (wait cluster.ClientWait, waits bool) {
	if !needsClient(j) {
		return wait, false
	}

	ls.with(j, now, func(c *lease) {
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

// Waits returns what each job is waiting for from its client, by job id. Jobs that are not waiting are left out. The
// argument must list all jobs that are not archived, because Waits forgets the leases of any others.
func (ls *leases) Waits(jobs []*cluster.Job, now time.Time) map[string]cluster.ClientWait {
	ls.track(jobs, now)

	waits := map[string]cluster.ClientWait{}
	for _, j := range jobs {
		if wait, ok := ls.Wait(j, now); ok {
			waits[j.ID] = wait
		}
	}
	return waits
}
