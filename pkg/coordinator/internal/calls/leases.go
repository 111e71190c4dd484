package calls

import (
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

// A client holds its lease while it watches its job. One that polls must also go on with that: if its machine sleeps,
// the stream takes many minutes to time out. Others give their streams a deadline, and renew them.
// Every release's Watch, Poll, Append and Weights count. Once the job has succeeded, a busy Poll counts as a stream.
//
//	        its last stream ends                Grace
//	held ---------------------------> in doubt -------> lapsed
//	  '---------------------------------------------------^
//	                    no poll for TTL
//
// A lease that has lapsed is held again when its client returns, unless a repeated call has claimed it.

const (
	// Grace is how long a client may take to watch its job after submitting it, after a broken connection or after an election.
	Grace = 5 * time.Second
	// TTL is the time without a poll after which a client counts as not connected.
	TTL = 30 * time.Second
)

// leases has a lease for the client of each job. The zero value is ready.
type leases struct {
	mu   sync.Mutex        // guards jobs and its values
	jobs map[string]*lease // by the job's id
}

// lease tracks the client of one job on the leader. Its times begin when the leader first sees the job.
type lease struct {
	streams map[uint64]int // of Watch, by the number of the lease; those of replaced clients hold nothing
	changed time.Time      // when a stream last began or ended
	heard   time.Time      // the owner's last poll or transfer
	polls   bool           // it has polled, perhaps although its job does not need that

	wait
	feed liveFeed
}

// with calls f with the lock and the lease of j.
func (w *leases) with(j *cluster.Job, now time.Time, f func(*lease)) {
	w.mu.Lock()
	defer w.mu.Unlock()

	c := w.jobs[j.ID]
	if c == nil {
		c = &lease{streams: map[uint64]int{}, changed: now, heard: now, wait: storedWait(j, now)}
		if w.jobs == nil {
			w.jobs = map[string]*lease{}
		}
		w.jobs[j.ID] = c
	}
	f(c)
}

// watching adds to the number of a client's streams.
func (w *leases) watching(j *cluster.Job, number uint64, streams int, now time.Time) {
	w.with(j, now, func(c *lease) {
		c.streams[number] += streams
		if c.streams[number] == 0 {
			delete(c.streams, number)
		}
		if !j.Call.Replaced(number) {
			c.changed = now
		}
	})
}

// heardFrom records a request of the client that feeds a job.
func (w *leases) heardFrom(j *cluster.Job, now time.Time) {
	w.with(j, now, func(c *lease) { c.heard = now })
}

// silence returns for how long a client that should poll has not, or 0 if that is less than TTL.
func (c *lease) silence(j *cluster.Job, now time.Time) time.Duration {
	if silent := now.Sub(c.heard); silent >= TTL && (c.polls || needsClient(j)) {
		return silent
	}
	return 0
}

// claim renews for the caller the first lease of some jobs that has lapsed. If there is none, it reports whether one is in doubt.
func (w *leases) claim(jobs []*cluster.Job, now time.Time) (claimed *cluster.Job, inDoubt bool) {
	for _, j := range jobs {
		w.with(j, now, func(c *lease) {
			switch {
			case c.streams[j.Call.OwnersLease()] > 0 && c.silence(j, now) == 0:
			case now.Sub(c.changed) < Grace:
				inDoubt = true
			default:
				c.changed, c.heard = now, now
				c.polls = false
				claimed = j
			}
		})
		if claimed != nil {
			return claimed, false
		}
	}
	return nil, inDoubt
}

// track keeps a lease for those of the recent jobs that have a client, and forgets the others.
func (w *leases) track(jobs []*cluster.Job, now time.Time) {
	open := map[string]bool{}
	for _, j := range jobs {
		if needsClient(j) || j.AttachKey != "" && isOpen(j) {
			open[j.ID] = true
			w.with(j, now, func(*lease) {})
		}
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	for id, c := range w.jobs {
		switch {
		case open[id]:
		case len(c.streams) == 0:
			delete(w.jobs, id)
		default: // the job may be resumed before its streams end
			*c = lease{streams: c.streams, changed: now, heard: now}
		}
	}
}
