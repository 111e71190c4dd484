package forkjoin

import (
	"math/bits"
	"slices"
)

// Latencies are the seconds that a simulated machine takes to synchronize.
type Latencies struct {
	Line  float64 // to move a cache line between two cores
	Wake  float64 // until a sleeping thread runs
	Futex float64 // what waking it costs the caller
}

// Simulation follows the rules of a Pool that is kept awake, on a machine where each thread has a core. Times are seconds.
// A cache line serves one writer at a time, and reaches n readers after log2(n) moves.
type Simulation struct {
	Latencies
	idle   []float64 // since when each thread polls
	asleep []bool
	began  float64 // of the previous job
	woken  float64 // when the last sleeper runs
}

// NewSimulation returns a pool whose threads have just ended a job, at time 0.
func NewSimulation(threads int, l Latencies) *Simulation {
	return &Simulation{Latencies: l, idle: make([]float64, threads), asleep: make([]bool, threads)}
}

// simulatedGroup is a group during a job.
type simulatedGroup struct {
	span
	parts, claimed int
	counter        float64   // when the line of its counter is free
	ends           []float64 // of its parts
}

// Run returns when a job ends that begins now. The job has at least two parts, which take the given times.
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
		free[thread] = g.counter + s.Line + parts[g.index(g.claimed)] // it reads the job, too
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

// start publishes a job of n parts to the groups, and returns when each thread of these is ready to claim one.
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
				if s.woken <= now { // otherwise the thread before it wakes it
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

// countDown returns when a counter has been changed at each of some times.
func (s *Simulation) countDown(times []float64) (end float64) {
	slices.Sort(times)
	for _, at := range times {
		end = max(end, at) + s.Line
	}
	return end
}

// Delay makes the previous job, and the threads that worked on it, end later.
func (s *Simulation) Delay(by float64) {
	for thread, idle := range s.idle {
		if idle > s.began {
			s.idle[thread] += by
		}
	}
}
