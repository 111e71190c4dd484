package sessions

import (
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
)

// maxGraceFactor bounds the grace period for reconnecting workers. The leader stops waiting once no missing worker has
// reconnected for maxGraceFactor times WorkerTTL.
const maxGraceFactor = 5

// arrivalGrace keeps a leader from declaring workers lost too early.
//
// A new leader starts without sessions, so right after an election every worker looks absent. The leader therefore
// waits for the workers of its jobs to reconnect. Only when the wait has ended, which is called settled, do absent
// workers count as lost (see cluster.View.Settled).
//
//	         all workers are back, or no more workers arrive or queue, or none has returned for a long time
//	waiting -----------------------------------------------------------------------------------------> settled
//	   ^                                                                                                  |
//	   +------------------------- workers start to queue for admission again -----------------------------+
//
// The wait has no time limit as long as workers keep returning, because admitting thousands of them takes minutes.
// Table.mu guards all fields.
type arrivalGrace struct {
	settled    bool
	congested  bool      // whether workers were queuing for admission at the last update
	began      time.Time // when the wait began
	returned   int       // how many of the jobs' workers have reconnected since the wait began
	lastReturn time.Time // when the number of reconnected workers last increased
}

// settledLocked updates the grace period for reconnecting workers. It reports whether the scheduler may treat absent
// workers as lost.
func (t *Table) settledLocked(now time.Time, jobs []*cluster.Job) bool {
	s, congested := &t.grace, t.congestedLocked(now)
	if congested && !s.congested && s.settled {
		*s = arrivalGrace{began: now, lastReturn: now}
	}
	s.congested = congested
	if s.settled {
		return true
	}
	missing, returned := t.countMembersLocked(jobs, s.began)
	if returned > s.returned {
		s.returned, s.lastReturn = returned, now
	}
	ttl := t.WorkerTTL
	quiet := now.Sub(t.since) >= ttl+t.paced.Load().Spread && now.Sub(t.arrivals.last[0]) >= t.ReconnectGrace
	s.settled = !congested && (missing == 0 || quiet) || now.Sub(s.lastReturn) >= maxGraceFactor*ttl
	return s.settled || missing == 0
}

// countMembersLocked counts the workers that the given jobs have reserved. It returns how many of them have no usable
// session, and how many have opened a session since the given time.
func (t *Table) countMembersLocked(jobs []*cluster.Job, since time.Time) (missing, returned int) {
	count := func(worker string) {
		s := t.sessions[worker]
		if s == nil || !s.usableLocked() {
			missing++
		}
		if s != nil && !s.opened.Before(since) {
			returned++
		}
	}
	for _, j := range jobs {
		for _, m := range j.Members {
			if j.Phase.Holds() {
				count(m.Worker)
			}
		}
		for _, i := range j.Invited {
			count(i.Worker)
		}
	}
	return missing, returned
}

// Settled reports whether the grace period for reconnecting workers was over at the last call of View. Only then do
// absent workers count as lost.
func (t *Table) Settled() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.grace.settled
}
