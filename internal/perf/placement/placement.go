// Package placement decides which workers train a job, in which order, and how many lanes (slices of the batch) each
// computes. The scheduler, "lockstep validate" and "lockstep train" use it, and the planner behind the job field scale
// uses the same estimates.
//
// # Terms
//
//	ring    the workers that train a job, in all-reduce order
//	member  a worker in the job's current ring
//	price   the estimated time of a step on a ring
//	pace    a worker's measured throughput, in records per second
//
// # Method
//
// Every decision works in the same way: list candidate rings, estimate the step time of each, and take the lowest
// [Score]. A running job changes its ring only if that gains a factor of [Margin], and if the remaining steps make up
// for the pause.
//
//	method  purpose                   candidates
//	Choose  for a job without a ring  the first n workers; each worker alone
//	Grow    for workers on offer      the members and the first n others; each worker alone
//	Review  for a measured ring       another order; without slow links; other lanes; without stragglers;
//	                                  the fastest n members; each worker alone
//
// The estimates come from package cost, and measurements correct them. Paces give the relative speeds of the workers,
// and [Job.Measure] fits the compute time and the link bandwidth to the measured steps. A [Meter] averages out the
// noise in both. The caller keeps track of time, and backs off after a change.
//
// # Cost
//
// A decision evaluates about 2√lanes rings, each in O(lanes × workers) time. The package reads no clock and does no
// I/O.
package placement

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// Job holds the cost, limits and measurements of a job.
type Job struct {
	// Cost is the job's cost model. If it has no operations, the cost is unknown and the job takes all workers.
	Cost cost.Job
	Limits
	// Prefer is the number of workers that the job takes even if fewer would be faster.
	Prefer int
	// Link is the bandwidth and latency that the job assumes between machines.
	Link cost.Link
	// Slowdown is the ratio of the measured to the estimated compute time; 0 means 1.
	Slowdown float64
	// Done is the number of finished steps. StepTime is the recent time per step, or 0 if unknown.
	Done     int64
	StepTime time.Duration
	// Age is how long the job has trained on its current set of workers.
	Age time.Duration

	// Job.Measure sets these two fields. The first is the measured step time in seconds. The second is the ratio of the
	// measured to the estimated time that a step waits for the all-reduce.
	measured, waitFactor float64
}

// Worker describes a worker that could train a job. Its measurements are zero if unknown.
type Worker struct {
	cost.Worker
	ID, Machine string
	Cores       Cores
	// Origin identifies the NAT that the worker is behind. It is empty if the worker accepts incoming connections.
	Origin string
	// Capacity is the number of lanes (batch slices) that fit into the worker's memory.
	Capacity int
	// Stateless is true if the worker lacks the job's training state, and so can train only together with a worker that
	// has it.
	Stateless bool
	// Lanes is the number of lanes (batch slices) that the worker currently computes.
	Lanes int
	// Pace is the worker's measured throughput in this job, in records per second. PaceLanes is the number of lanes
	// (batch slices) that the worker computed during the measurement. It is set only if the job had its current set of
	// workers at that time.
	Pace      float64
	PaceLanes int
	// Step is the measured time of a training step on the job's current set of workers, in seconds. Wait is the part of
	// that time that this worker spent waiting and not computing.
	Step, Wait float64
	// Tuning is true if the ring was still tuning its all-reduce during the measured steps. Unfinished is true if the
	// only measured step has not ended yet.
	Tuning, Unfinished bool
	// Probes maps the ids of other workers to the measured time for sending them probeBytes bytes.
	Probes map[string]time.Duration
	// Strikes counts how often the worker has recently been removed from the job.
	Strikes int

	lag float64 // the factor by which the worker is slower than estimated; set by paced
}

// Limits holds the constraints that determine which sets of workers can run a job.
type Limits struct {
	Lanes, Min, Max int
	// Verifies is true if each worker also recomputes its neighbor's lanes (batch slices). No worker may then have more
	// lanes than fit into the smallest worker's memory.
	Verifies bool
}

// Capacity returns how many of a job's lanes (batch slices) fit into a worker with the given bytes of memory. If the
// worker's memory or the job's requirement is unknown, all lanes are assumed to fit.
func Capacity(need cost.Memory, lanes int, bytes int64, threads int) int {
	if bytes <= 0 || len(need.ByLanes) == 0 {
		return lanes
	}
	return need.MaxLanes(float64(bytes), threads)
}

// Room sums up how many lanes (batch slices) a set of workers can hold in memory.
type Room struct{ Workers, sum, least int }

// With returns the totals after adding a worker that can hold the given number of lanes.
func (r Room) With(capacity int) Room {
	if r.Workers == 0 {
		return Room{1, capacity, capacity}
	}
	return Room{r.Workers + 1, r.sum + capacity, min(r.least, capacity)}
}

// Holds reports whether there are enough workers, with enough memory, for a job with the given limits.
func (r Room) Holds(l Limits) bool {
	if l.Verifies {
		r.sum = r.Workers * r.least
	}
	return r.Workers >= l.Min && r.least > 0 && r.sum >= l.Lanes
}

// RoomOf sums up the memory capacities of the given workers.
func RoomOf[W any](workers []W, capacity func(W) int) (r Room) {
	for _, w := range workers {
		r = r.With(capacity(w))
	}
	return r
}

// Fit picks a set of workers with enough memory for a job. It keeps all workers in the first slice, and adds workers
// from the front of the second slice until there are n. If that set lacks the memory, it adds the workers with the most
// memory instead, and may return fewer or more than n. It returns nil if no choice works.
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
		r = r.With(capacity(w))
		if i+1 >= len(base) && r.Holds(l) && (i < n || best == nil) {
			best = all[:i+1]
		}
	}
	return best
}

func capacity(w Worker) int { return w.Capacity }

// runsOn reports whether a set of workers can run the job. They must be numerous enough and have enough memory, and one
// of them must have the job's training state.
func (j *Job) runsOn(ring []Worker) bool {
	return RoomOf(ring, capacity).Holds(j.Limits) && slices.ContainsFunc(ring, hasState)
}

func hasState(w Worker) bool { return !w.Stateless }

// withState returns a copy of the workers in which all are marked as having the job's training state.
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
