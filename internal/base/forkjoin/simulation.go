package forkjoin

import (
	"math/bits"
	"slices"
)

// Latencies holds the synchronization costs of a simulated machine, in seconds.
type Latencies struct {
	Line  float64 // time to move a cache line between two cores
	Wake  float64 // time until a sleeping thread runs again
	Futex float64 // time that the caller spends on waking a thread
}

// Simulation models the timing of a Pool with KeepAwake on, on a machine where each thread has its own core. All times
// are in seconds. In the model, a cache line serves one writer at a time, and reaches n readers after log2(n)
// transfers.
type Simulation struct {
	Latencies
	idle   []float64 // for each thread, the time at which it started to poll
	asleep []bool
	began  float64 // start time of the previous job
	woken  float64 // time at which the most recently woken thread starts to run
}

// NewSimulation returns a simulated pool whose threads have just finished a job at time 0.
func NewSimulation(threads int, l Latencies) *Simulation {
	return &Simulation{Latencies: l, idle: make([]float64, threads), asleep: make([]bool, threads)}
}

// simulatedGroup is the state of one group of threads during a simulated job.
type simulatedGroup struct {
	span
	parts, claimed int
	counter        float64   // time at which the cache line with the group's work counter is free again
	ends           []float64 // finish times of the group's parts
}

// Run simulates a parallel job that starts at the given time, and returns the time at which it ends. The slice holds
// the duration of each of the job's work items, and must have at least two elements.
func (s *Simulation) Run(now float64, parts []float64) float64 {
	groups := make([]simulatedGroup, groupCount(min(len(parts), len(s.idle))))
	free := s.start(now, groups, len(parts))
	for range parts {
		thread := slices.Index(free, slices.Min(free))
		at, own, all := free[thread], thread/groupSize, groupCount(len(s.idle))
		for ; own >= len(groups) || groups[own].claimed == groups[own].parts; own = (own + 1) % all {
			at += s.Line
		}
		g := &groups[own]
		g.counter = max(at, g.counter) + s.Line
		// The thread also has to read the job's description, which costs another cache line transfer.
		free[thread] = g.counter + s.Line + parts[g.index(g.claimed)]
		g.ends, g.claimed = append(g.ends, free[thread]), g.claimed+1
	}
	copy(s.idle, free)
	var ends []float64
	for _, g := range groups {
		ends = append(ends, s.countDown(g.ends))
	}
	end := s.countDown(ends)
	if last := slices.Index(free, slices.Max(free)); last == 0 {
		return end
	}
	if end-free[0] > pollTime.Seconds()*float64(callerPolls*len(s.idle)) {
		end += s.Wake
	}
	return max(end, free[0]+float64(s.Line*float64(len(groups)))) + 2*s.Line
}

// start simulates publishing a job of n parts to the thread groups. It returns the time at which each thread of those
// groups is ready to claim a part.
func (s *Simulation) start(now float64, groups []simulatedGroup, n int) (free []float64) {
	patience := pollTime.Seconds() * float64(helperPolls*len(s.idle))
	for thread, idle := range s.idle {
		s.asleep[thread] = s.asleep[thread] || thread > 0 && now-max(idle, s.began) > patience
	}
	s.began, now = now, now+s.Line
	for i := range groups {
		g := &groups[i]
		g.span, now = spanOf(i, len(s.idle)), now+2*s.Line
		g.parts, g.counter = g.share(n), now
		for thread := g.first; thread < g.first+g.size; thread++ {
			at := max(now+float64(s.Line*float64(bits.Len(uint(g.size-1)))), s.idle[thread])
			if s.asleep[thread] {
				// The caller pays for the wake-up only if no earlier wake-up is in progress. Otherwise the previous
				// thread wakes this one.
				if s.woken <= now {
					now += s.Futex
				}
				s.woken = max(s.woken, now) + s.Wake
				at, s.asleep[thread] = s.woken, false
			}
			free = append(free, at)
		}
	}
	free[0] = now + s.Line
	return free
}

// countDown simulates updates of a shared counter at the given times, and returns the time at which the last update
// completes.
func (s *Simulation) countDown(times []float64) (end float64) {
	slices.Sort(times)
	for _, at := range times {
		end = max(end, at) + s.Line
	}
	return end
}

// Delay postpones the end of the previous job by the given number of seconds, for all threads that worked on it.
func (s *Simulation) Delay(by float64) {
	for thread, idle := range s.idle {
		if idle > s.began {
			s.idle[thread] += by
		}
	}
}
