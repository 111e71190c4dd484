package forkjoin

import "time"

// patience decides when a helper that waits for a part goes to sleep.
type patience struct {
	threads int       // of the pool
	jobs    uint64    // that the pool had started at the last poll
	last    time.Time // of the last poll
	shared  bool      // the helper has lost its CPU during this wait
	polls   int       // since the last job
	idle    int       // those of the polls since the pool was last kept awake
}

// exhausted counts a poll that found no part, and reports whether the helper should sleep.
func (p *patience) exhausted(now time.Time, jobs uint64, awake bool) bool {
	if !p.last.IsZero() && now.Sub(p.last) > displaced {
		p.shared = true
	}
	p.last = now

	if jobs != p.jobs { // the work goes on, with jobs that are too small for this helper's group
		p.jobs = jobs
		p.polls, p.idle = 0, 0
	}

	p.polls++
	p.idle++
	if awake {
		p.idle = 0
	}

	if p.shared {
		return p.polls >= sharedPolls
	}
	return p.idle >= idlePolls || p.polls >= helperPolls*p.threads
}
