package cluster

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// How many lanes the memory of a worker can hold, and how many workers a job needs therefore.

// LacksMemory begins the reason of a job that the memory of all present workers together cannot hold.
const LacksMemory = "waiting for memory: "

// capacity returns the number of lanes of j that fit into the memory of w: all, if either is unknown.
func capacity(j *Job, w Worker) int {
	if w.Memory <= 0 || len(j.Cost.Memory.ByLanes) == 0 {
		return j.Lanes
	}
	return j.Cost.Memory.MaxLanes(float64(w.Memory), w.Threads)
}

// room adds up the capacities of workers.
type room struct{ workers, sum, least int }

func (r room) with(lanes int) room {
	if r.workers == 0 {
		return room{1, lanes, lanes}
	}
	return room{r.workers + 1, r.sum + lanes, min(r.least, lanes)}
}

// holds reports whether the workers are enough for j. Workers that verify also compute their neighbours'
// lanes, so none may have more than the smallest can hold.
func (r room) holds(j *Job) bool {
	if j.Verifies {
		r.sum = r.workers * r.least
	}
	return r.workers >= j.MinWorkers && r.least > 0 && r.sum >= j.Lanes
}

func roomOf(j *Job, workers []Worker) (r room) {
	for _, w := range workers {
		r = r.with(capacity(j, w))
	}
	return r
}

// suffice reports whether j can run on the workers: they are enough, and one has its state.
func (p *planner) suffice(j *Job, workers []Worker) bool {
	return roomOf(j, workers).holds(j) && p.continues(j, workers)
}

// fit returns base and as many of the others as make n workers. If their memory does not hold j, it
// prefers larger ones, and takes fewer or more than n. It returns nil if nothing helps.
func (p *planner) fit(j *Job, base, others []Worker, n int) []Worker {
	all := slices.Concat(base, others[:min(len(others), max(n-len(base), 0))])
	if roomOf(j, all).holds(j) {
		return all
	}
	all = slices.Concat(base, others)
	slices.SortStableFunc(all[len(base):], func(a, b Worker) int { return cmp.Compare(capacity(j, b), capacity(j, a)) })
	var r room
	best := 0
	for i, w := range all[:min(len(all), j.maxMembers())] {
		if r = r.with(capacity(j, w)); i+1 >= len(base) && r.holds(j) && (i < n || best == 0) {
			best = i + 1
		}
	}
	if best == 0 {
		return nil
	}
	return all[:best]
}

// never stands for a number of workers that a job cannot get.
const never = math.MaxInt32

// need returns the fewest workers with which j can run: workers.min, or more for its memory. It counts on those
// that the job has if they are enough, otherwise on the largest. It is never if all together are too small.
func (p *planner) need(j *Job) int {
	if least := capacity(j, p.smallest); least*j.MinWorkers >= j.Lanes {
		return j.MinWorkers
	}
	if n, ok := p.needs[j.ID]; ok {
		return n
	}
	n := len(p.fit(j, nil, p.workersOf(j), 0))
	var r room
	for i := 0; n == 0 && i < len(p.largest) && r.workers < j.maxMembers(); i++ {
		if w := p.ranked[p.largest[i]]; p.welcome(j, w) {
			if r = r.with(capacity(j, w)); r.holds(j) {
				n = r.workers
			}
		}
	}
	if n == 0 { // perhaps with those that have fewer threads
		welcome, _ := split(p.ranked, func(w Worker) bool { return p.welcome(j, w) })
		if n = cmp.Or(len(p.fit(j, nil, welcome, 0)), never); len(welcome) < j.MinWorkers {
			n = j.MinWorkers
		}
	}
	p.needs[j.ID] = n
	return n
}

// measureMemory sets largest, smallest and ample.
func (p *planner) measureMemory() {
	memory := func(rank int) int64 { return cmp.Or(p.ranked[rank].Memory, math.MaxInt64) }
	p.largest, p.smallest, p.ample = make([]int, len(p.ranked)), Worker{Memory: math.MaxInt64}, Worker{Threads: math.MaxInt32}
	for rank, w := range p.ranked {
		p.largest[rank] = rank
		p.smallest.Memory, p.smallest.Threads = min(p.smallest.Memory, memory(rank)), max(p.smallest.Threads, w.Threads)
		p.ample.Memory, p.ample.Threads = max(p.ample.Memory, memory(rank)), min(p.ample.Threads, w.Threads)
	}
	slices.SortStableFunc(p.largest, func(a, b int) int { return cmp.Compare(memory(b), memory(a)) })
}

// lacksMemory says why the present workers cannot hold j, and what to do.
func (p *planner) lacksMemory(j *Job) string {
	w := p.ranked[p.largest[slices.IndexFunc(p.largest, func(rank int) bool { return p.welcome(j, p.ranked[rank]) })]]
	workers, has := j.maxMembers(), gigabytes(float64(w.Memory))
	if lanes := capacity(j, w); lanes > 0 && lanes*workers >= j.Lanes {
		if w.Memory == 0 {
			has = "the size of " + w.ID
		}
		return fmt.Sprintf("%sthe job needs %s of %s, and the %d alive are too few or too small: start more workers, or change the job: %s",
			LacksMemory, count(max((j.Lanes+lanes-1)/lanes, j.MinWorkers), "worker"), has, len(p.alive), j.MemoryAdvice)
	}
	lanes, advice := (j.Lanes+workers-1)/workers, j.MemoryAdvice+", or larger workers"
	if j.Cost.Memory.Need(lanes, 1) <= float64(w.Memory) {
		advice = "start the workers with fewer --threads"
	}
	return fmt.Sprintf("%sthe job needs about %s of memory on each worker, but the largest has %s: %s",
		LacksMemory, gigabytes(j.Cost.Memory.Need(lanes, w.Threads)), has, advice)
}

func gigabytes(bytes float64) string { return fmt.Sprintf("%.1f GB", bytes/1e9) }

// assignLanes divides the lanes of j among workers that can hold it, by their throughputs. None gets more than fit.
func assignLanes(j *Job, workers []Worker) [][]int {
	lanes := shard.AssignLanes(j.Lanes, len(workers), throughputs(j, workers))
	limits, counts, excess := make([]int, len(workers)), make([]int, len(workers)), 0
	least := roomOf(j, workers).least
	for i, w := range workers {
		if limits[i] = capacity(j, w); j.Verifies {
			limits[i] = least
		}
		counts[i] = min(len(lanes[i]), max(limits[i], 1))
		excess += len(lanes[i]) - counts[i]
	}
	if excess == 0 {
		return lanes
	}
	for ; excess > 0; excess-- { // to the worker whose part grows least, of those that have room
		best := 0
		for i := range workers {
			if counts[best] >= limits[best] || counts[i] < limits[i] && (counts[i]+1)*len(lanes[best]) < (counts[best]+1)*len(lanes[i]) {
				best = i
			}
		}
		counts[best]++
	}
	all := slices.Concat(lanes...)
	for i, n := range counts {
		lanes[i], all = all[:n:n], all[n:]
	}
	return lanes
}
