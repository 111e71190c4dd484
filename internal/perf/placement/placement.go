// Package placement decides which of some workers train a job, in which order, and with which lanes.
// The scheduler, "lockstep validate" and "lockstep train" ask it, and the plans of the field scale share its prices.
//
// # Method
//
// Every question has the same answer: list candidate rings, price a step of each, and take the lowest [Score].
// A running job changes only if that gains [Margin], and its remaining steps repay the pause.
//
//	Choose  for a job without a ring  the first n workers; each worker alone
//	Grow    for workers on offer      the members and the first n others; each worker alone
//	Review  for a measured ring       another order; without slow links; other lanes; without stragglers;
//	                                  the fastest n members; each worker alone
//
// Prices come from package cost. Measurements correct them: paces give the relative speeds of the workers, and
// [Job.Measure] fits computing time and link rate to the steps. A [Meter] averages the noise out of both.
// The caller keeps the clock, and backs off after a change.
//
// # Cost
//
// A question prices about 2√lanes rings, each in O(lanes × workers). Nothing here reads a clock or does I/O.
package placement

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// Job holds the cost, limits and measurements of a job.
type Job struct {
	// Cost is unknown if it has no operations. Then the job takes all workers.
	Cost cost.Job
	Limits
	// Prefer is the number of workers that it takes even if fewer are faster.
	Prefer int
	// Link is what it counts on between machines.
	Link cost.Link
	// Slowdown is the measured computing time over the estimated one; 0 means 1.
	Slowdown float64
	// Done counts its finished steps, and StepTime is how long the last ones took; 0 if unknown.
	Done     int64
	StepTime time.Duration
	// Age is how long its ring has trained.
	Age time.Duration

	// Measure sets these: the seconds of a step, and the measured waiting time over the estimated one.
	measured, waitFactor float64
}

// Worker describes a candidate for a ring. Measurements are zero if unknown.
type Worker struct {
	cost.Worker
	ID, Machine string
	// Origin names the NAT that it is behind; empty if it accepts connections.
	Origin string
	// Capacity is the number of lanes that fit into its memory.
	Capacity int
	// Stateless means that it can train only in a ring with a worker that has the job's state.
	Stateless bool
	// Lanes is the number of lanes that it has now.
	Lanes int
	// Pace is the records per second that it has computed in this job, with PaceLanes lanes if that was in the present ring.
	Pace      float64
	PaceLanes int
	// Step is the seconds of a step in the present ring, and Wait the part in which it only waited.
	Step, Wait float64
	// Tuning means that the ring still tuned itself in those steps, and Unfinished that the only step has not ended.
	Tuning, Unfinished bool
	// Probes maps other workers to the time of a transfer of probeBytes.
	Probes map[string]time.Duration
	// Strikes counts how often it had to leave the job lately.
	Strikes int

	lag float64 // see paced
}

// Limits says which sets of workers can run a job.
type Limits struct {
	Lanes, Min, Max int
	// Verifies means that workers also compute their neighbours' lanes, so none may have more than the smallest can hold.
	Verifies bool
}

// Capacity returns how many of some lanes fit into a worker's bytes of memory: all, if those or the need are unknown.
func Capacity(need cost.Memory, lanes int, bytes int64, threads int) int {
	if bytes <= 0 || len(need.ByLanes) == 0 {
		return lanes
	}
	return need.MaxLanes(float64(bytes), threads)
}

// Room adds up the capacities of workers.
type Room struct{ Workers, sum, least int }

// With returns the room with one more worker.
func (r Room) With(capacity int) Room {
	if r.Workers == 0 {
		return Room{1, capacity, capacity}
	}
	return Room{r.Workers + 1, r.sum + capacity, min(r.least, capacity)}
}

// Holds reports whether the workers are enough for a job.
func (r Room) Holds(l Limits) bool {
	if l.Verifies {
		r.sum = r.Workers * r.least
	}
	return r.Workers >= l.Min && r.least > 0 && r.sum >= l.Lanes
}

// RoomOf returns the room of some workers.
func RoomOf[W any](workers []W, capacity func(W) int) (r Room) {
	for _, w := range workers {
		r = r.With(capacity(w))
	}
	return r
}

// Fit returns base and as many of the others as make n workers. If their memory does not hold the job, it
// prefers larger ones, and takes fewer or more than n. It returns nil if nothing helps.
func Fit[W any](l Limits, base, others []W, n int, capacity func(W) int) []W {
	all := slices.Concat(base, others[:min(len(others), max(n-len(base), 0))])
	if RoomOf(all, capacity).Holds(l) {
		return all
	}
	all = slices.Concat(base, others)
	slices.SortStableFunc(all[len(base):], func(a, b W) int { return cmp.Compare(capacity(b), capacity(a)) })
	var r Room
	var best []W
	for i, w := range all[:min(len(all), l.Max)] {
		if r = r.With(capacity(w)); i+1 >= len(base) && r.Holds(l) && (i < n || best == nil) {
			best = all[:i+1]
		}
	}
	return best
}

func capacity(w Worker) int { return w.Capacity }

// runsOn reports whether a ring is large enough for the job, and has its state.
func (j *Job) runsOn(ring []Worker) bool {
	return RoomOf(ring, capacity).Holds(j.Limits) && slices.ContainsFunc(ring, hasState)
}

func hasState(w Worker) bool { return !w.Stateless }

// withState returns the workers as they are after a copy of the state.
func withState(workers []Worker) []Worker {
	workers = slices.Clone(workers)
	for i := range workers {
		workers[i].Stateless = false
	}
	return workers
}

// local reports whether the workers are on one machine.
func local(workers []Worker) bool {
	return !slices.ContainsFunc(workers, func(w Worker) bool { return w.Machine != workers[0].Machine })
}

func filter(workers []Worker, keep func(Worker) bool) (out []Worker) {
	for _, w := range workers {
		if keep(w) {
			out = append(out, w)
		}
	}
	return out
}

func without(workers, others []Worker) []Worker {
	if len(others) == 0 {
		return workers
	}
	return filter(workers, func(w Worker) bool { return !slices.ContainsFunc(others, func(o Worker) bool { return o.ID == w.ID }) })
}

// ids returns the ids of workers in alphabetical order.
func ids(workers []Worker) (out []string) {
	for _, w := range workers {
		out = append(out, w.ID)
	}
	slices.Sort(out)
	return out
}
