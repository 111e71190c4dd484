package coordinator

import (
	"maps"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

const (
	// quickCallback is the time up to which a job that waits for its client still counts as running.
	quickCallback = 3 * time.Second
	// repollWithin tells the polls of release 0.7 apart, which lack the field busy. A client that wants an epoch repeats a poll
	// that had none at once. One that is busy in its callback polls every ten seconds.
	repollWithin = 3 * time.Second
	// clientTTL is the time without a call after which a client counts as not connected.
	clientTTL = 30 * time.Second
)

// clientWaits tracks which supervised or fed jobs wait for their clients; pkg/cluster/clients.go has the consequences.
//
// A wait begins when rank 0 offers an epoch, or lacks a batch. It outlasts generations and suspensions, and ends when the client
// does something that needs workers, or rank 0 has gone on. Both sides repeat themselves, which corrects the effect of
// messages that overtake each other. A new leader learns of suspended jobs from their reasons.
type clientWaits struct {
	mu   sync.Mutex            // guards jobs and its values
	jobs map[string]*jobClient // by the job's id
}

// jobClient is what the leader knows about the client of one job.
type jobClient struct {
	heard       time.Time // its last call, or when the leader first saw the job
	emptyAnswer time.Time // when it last polled in vain

	since      time.Time // when the wait began; zero if the job does not wait
	forBatch   bool      // and not for a decision
	epoch      int32     // that needs a decision
	generation uint64    // that offered the epoch last
}

// needsClient reports whether a job depends on a client now.
func needsClient(j *cluster.Job) bool { return (j.Supervised || j.Fed) && !j.Phase.Ended() }

// with calls f with the lock and the client of j.
func (w *clientWaits) with(j *cluster.Job, now time.Time, f func(*jobClient)) {
	w.mu.Lock()
	defer w.mu.Unlock()

	c := w.jobs[j.ID]
	if c == nil {
		c = &jobClient{heard: now}
		if j.SuspendedForClient() {
			c.since, c.epoch = now.Add(-quickCallback), j.Cursor.Epoch
			c.forBatch = j.SuspendedForBatch()
		}
		if w.jobs == nil {
			w.jobs = map[string]*jobClient{}
		}
		w.jobs[j.ID] = c
	}
	f(c)
}

// offered records that rank 0 waits for the decision on an epoch.
func (w *clientWaits) offered(j *cluster.Job, epoch int32, now time.Time) {
	w.with(j, now, func(c *jobClient) {
		if c.since.IsZero() || c.epoch != epoch || c.forBatch {
			c.since, c.epoch = now, epoch
		}
		c.generation, c.forBatch = j.Generation, false
	})
}

// notOffered records that rank 0 does not wait. In a new generation, it may not have reached the end of the epoch yet.
func (w *clientWaits) notOffered(j *cluster.Job, now time.Time) {
	w.with(j, now, func(c *jobClient) {
		if c.generation == j.Generation && !c.forBatch {
			c.since = time.Time{}
		}
	})
}

// polled records a poll of a client that has decided on a number of epochs. busy is nil if it does not say.
func (w *clientWaits) polled(j *cluster.Job, decided int32, busy *bool, now time.Time) {
	w.with(j, now, func(c *jobClient) {
		returns := j.Phase != cluster.Running && now.Sub(c.heard) >= clientTTL
		wantsEpoch := returns || now.Sub(c.emptyAnswer) < repollWithin
		if busy != nil {
			wantsEpoch = !*busy
		}

		if !c.forBatch && (decided > c.epoch || wantsEpoch) {
			c.since = time.Time{}
		}
		c.heard = now
	})
}

// polledInVain records that the answer to a poll had no epoch.
func (w *clientWaits) polledInVain(j *cluster.Job, now time.Time) {
	w.with(j, now, func(c *jobClient) { c.emptyAnswer = now })
}

// fetched records that the client has taken a chunk of an epoch's weights. The wait begins anew, because a transfer
// that advances is work.
func (w *clientWaits) fetched(j *cluster.Job, epoch int32, now time.Time) {
	w.with(j, now, func(c *jobClient) {
		c.heard, c.since = now, now
		c.epoch, c.generation = epoch, j.Generation
		c.forBatch = false
	})
}

// heardFrom records a call of the client that feeds a job.
func (w *clientWaits) heardFrom(j *cluster.Job, now time.Time) {
	w.with(j, now, func(c *jobClient) { c.heard = now })
}

// starved records that rank 0 waits for a batch.
func (w *clientWaits) starved(j *cluster.Job, now time.Time) {
	w.with(j, now, func(c *jobClient) {
		if c.since.IsZero() || !c.forBatch {
			c.since, c.forBatch = now, true
		}
	})
}

// supplied records that the client owes the job no batch.
func (w *clientWaits) supplied(j *cluster.Job, now time.Time) {
	w.with(j, now, func(c *jobClient) {
		if c.forBatch {
			c.since, c.forBatch = time.Time{}, false
		}
	})
}

// silent reports whether a job needs a client that has stopped polling.
func (w *clientWaits) silent(j *cluster.Job, now time.Time) bool {
	wait, _ := w.of(j, now)
	return wait.Silent > 0
}

// of returns the wait of a job, if it has lasted longer than a quick callback.
func (w *clientWaits) of(j *cluster.Job, now time.Time) (wait cluster.ClientWait, waits bool) {
	if !needsClient(j) {
		return wait, false
	}

	w.with(j, now, func(c *jobClient) {
		wait = cluster.ClientWait{Epoch: c.epoch, For: now.Sub(c.since), NoAttachKey: j.AttachKey == ""}
		if c.forBatch {
			wait.Step = j.Feed.Next + 1
		}
		waits = !c.since.IsZero() && wait.For >= quickCallback
		if silent := now.Sub(c.heard); silent >= clientTTL {
			wait.Silent = silent
		}
	})
	return wait, waits
}

// all returns the waits of the jobs by their ids, and forgets the clients of all jobs that have ended.
func (w *clientWaits) all(jobs []*cluster.Job, now time.Time) map[string]cluster.ClientWait {
	waits, open := map[string]cluster.ClientWait{}, map[string]bool{}
	for _, j := range jobs {
		if !needsClient(j) {
			continue
		}
		open[j.ID] = true
		if wait, ok := w.of(j, now); ok {
			waits[j.ID] = wait
		}
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.jobs, func(id string, _ *jobClient) bool { return !open[id] })
	return waits
}
