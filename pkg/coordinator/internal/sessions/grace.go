package sessions

import (
	"time"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

// maxGraceFactor limits how long a leader waits while no missing member of a job returns, as a multiple of WorkerTTL.
const maxGraceFactor = 5

// arrivalGrace decides whether a leader may take absent workers for lost; see cluster.View.Settled.
//
//	         all members are back, or nobody arrives or queues any more, or no member returns for long
//	waiting -----------------------------------------------------------------------------------------> settled
//	   ^                                                                                                  |
//	   +------------------------------- admissions become congested --------------------------------------+
//
// A new leader starts waiting. There is no limit on the wait while members return, because thousands take minutes.
// The table's lock guards it.
type arrivalGrace struct {
	settled    bool
	congested  bool      // at the last update
	began      time.Time // when the wait began
	returned   int       // the members that have opened a session since then
	lastReturn time.Time // when that number last rose
}

// settledLocked updates t.grace, and reports whether absent workers are lost.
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

// countMembersLocked counts the workers that jobs have reserved: those that are missing, and those whose
// session has opened since the given time.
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

// Settled reports whether the last View found that absent workers count as lost.
func (t *Table) Settled() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.grace.settled
}
