package forkjoin

import "time"

// patience decides when an idle helper thread should stop polling for work and go to sleep.
type patience struct {
	threads int       // number of threads in the pool
	jobs    uint64    // number of jobs that the pool had started at the last poll
	last    time.Time // time of the last poll
	shared  bool      // whether the helper was preempted during this wait
	polls   int       // number of polls since the pool last started a job
	idle    int       // number of polls since the pool last started a job or had KeepAwake on
}

// exhausted records a poll that found no work, and reports whether the helper thread should go to sleep.
func (p *patience) exhausted(now time.Time, jobs uint64, awake bool) bool {
	if !p.last.IsZero() && now.Sub(p.last) > preemptedAfter {
		p.shared = true
	}
	p.last = now

	// The pool is still running jobs, although they have too few work items to need this helper thread. Restart the
	// countdown to sleep.
	if jobs != p.jobs {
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
