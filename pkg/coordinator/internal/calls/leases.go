package calls

import (
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
)

// The leader uses a lease to track whether a job's client is still connected. A client holds its lease while it has a
// Watch stream open on the job.
//
// An open stream alone is weak evidence: if the client's machine goes to sleep, the stream takes many minutes to time
// out. A client that polls must therefore also keep polling. Other clients give their streams a deadline, and reopen
// them. The Watch, Poll, Append and Weights requests of every release count as signs of life. After the job has
// succeeded, a Poll with the busy flag counts as a stream.
//
//	        its last stream ends                Grace
//	held ---------------------------> in doubt -------> lapsed
//	  '---------------------------------------------------^
//	                    no poll for TTL
//
// A client that returns gets its lapsed lease back, unless another client has taken the job over in the meantime.

const (
	// Grace is how long a client has to open a Watch stream on its job before it is considered gone. The time starts
	// when the job is submitted, when a connection breaks, or when a new leader is elected.
	Grace = 5 * time.Second
	// TTL is how long a polling client may stay silent before it is considered disconnected.
	TTL = 30 * time.Second
)

// leases tracks, for each job, whether its client is still connected. The zero value is ready to use.
type leases struct {
	mu   sync.Mutex        // guards the jobs map and the leases in it
	jobs map[string]*lease // keyed by job id
}

// lease is the leader's in-memory record of one job's client. Its timestamps start at the time when this leader first
// sees the job.
type lease struct {
	// streams counts the open Watch streams of each client. The key is the client's lease number, a fencing token that
	// rises with every takeover of the job. Only the streams of the current owner keep the lease alive.
	streams map[uint64]int
	changed time.Time // changed is when the owner last opened or closed a stream.
	heard   time.Time // heard is when the owner last polled or transferred data.
	polls   bool      // polls is set once the client has polled, even if its job does not require polling.

	wait
	feed liveFeed
}

// with calls f with the leader's record of a job's client (its lease), while holding the lock. It creates the record if
// necessary.
func (ls *leases) with(j *cluster.Job, now time.Time, f func(*lease)) {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	c := ls.jobs[j.ID]
	if c == nil {
		c = &lease{streams: map[uint64]int{}, changed: now, heard: now, wait: storedWait(j, now)}
		if ls.jobs == nil {
			ls.jobs = map[string]*lease{}
		}
		ls.jobs[j.ID] = c
	}
	f(c)
}

// watching records that a client has opened or closed a Watch stream on the job. The client is identified by its lease
// number. The argument streams is 1 for an opened stream, and -1 for a closed one.
func (ls *leases) watching(j *cluster.Job, number uint64, streams int, now time.Time) {
	ls.with(j, now, func(c *lease) {
		c.streams[number] += streams
		if c.streams[number] == 0 {
			delete(c.streams, number)
		}
		if !j.Call.Replaced(number) {
			c.changed = now
		}
	})
}

// heardFrom records that the client that sends the job's batches has made a request, and so is still alive.
func (ls *leases) heardFrom(j *cluster.Job, now time.Time) {
	ls.with(j, now, func(c *lease) { c.heard = now })
}

// silence returns how long the client has not polled. It returns 0 if that is less than TTL, or if the client is not
// expected to poll.
func (c *lease) silence(j *cluster.Job, now time.Time) time.Duration {
	if silent := now.Sub(c.heard); silent >= TTL && (c.polls || needsClient(j)) {
		return silent
	}
	return 0
}

// claim finds the first of the jobs whose client is gone, and renews that job's lease for the caller. If there is no
// such job, inDoubt reports whether some job's client has disconnected so recently that it may still return.
func (ls *leases) claim(jobs []*cluster.Job, now time.Time) (claimed *cluster.Job, inDoubt bool) {
	for _, j := range jobs {
		ls.with(j, now, func(c *lease) {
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

// track makes sure that there is a lease for each of the given jobs that depends on a client or could be taken over by
// one. It forgets the leases of all other jobs.
func (ls *leases) track(jobs []*cluster.Job, now time.Time) {
	open := map[string]bool{}
	for _, j := range jobs {
		if needsClient(j) || j.AttachKey != "" && isOpen(j) {
			open[j.ID] = true
			ls.with(j, now, func(*lease) {})
		}
	}

	ls.mu.Lock()
	defer ls.mu.Unlock()
	for id, c := range ls.jobs {
		switch {
		case open[id]:
		case len(c.streams) == 0:
			delete(ls.jobs, id)
		// The job no longer needs a client, but some Watch streams are still open. Reset the lease, and keep counting
		// the streams, because the job may be resumed before they end.
		default:
			*c = lease{streams: c.streams, changed: now, heard: now}
		}
	}
}
