package cluster

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/perf/placement"
)

// This file computes how many lanes (slices of the global batch) fit into a worker's memory, and from that how many
// workers a job needs.

// LacksMemory is the prefix of Job.Reason for a job that does not fit into the combined memory of all live workers.
const LacksMemory = "waiting for memory: "

// capacity returns how many of j's lanes (slices of the global batch) fit into the memory of worker w.
func (j *Job) capacity(w Worker) int {
	return placement.Capacity(j.Cost.Memory, j.Lanes, w.Memory, w.Threads)
}

// freeCapacity returns how many of the job's lanes (slices of the global batch) fit into the memory that other programs
// currently leave free on a worker.
//
// Free memory fluctuates, and the operating system may be able to provide more than it reports. The result therefore
// only guides the choice of workers and lanes. No job waits because of it, and a worker may always keep the lanes that
// it has.
func (j *Job) freeCapacity(w Worker) int {
	lanes := placement.Capacity(j.Cost.Memory, j.Lanes, w.AvailableMemory, w.Threads)
	if isMember(j, w) {
		lanes = max(lanes, len(j.Member(w.ID).Lanes))
	}
	return min(lanes, j.capacity(w))
}

func (j *Job) limits() placement.Limits {
	return placement.Limits{Lanes: j.Lanes, Min: j.MinWorkers, Max: j.maxMembers(), Verifies: j.Verifies}
}

// fit returns a set of workers with enough memory for the job, or nil if there is none. It starts with the first list
// of workers, and adds workers from the second list until there are n. If those have too little memory, it prefers
// workers with more memory, and may return fewer or more than n. See [placement.Fit].
func (j *Job) fit(base, others []Worker, n int) []Worker {
	return placement.Fit(j.limits(), base, others, n, j.capacity)
}

// suffice reports whether j can run on the given workers. There must be enough of them, with enough memory, and one of
// them must hold the job's training state if it has any.
func (p *planner) suffice(j *Job, workers []Worker) bool {
	return placement.RoomOf(workers, j.capacity).Holds(j.limits()) && p.continues(j, workers)
}

// never is a number of workers that is larger than any cluster. It stands for an impossible need, or for an unlimited
// quota.
const never = math.MaxInt32

// need returns the smallest number of workers on which a job can run. That is the job's workers.min setting, or more if
// the job needs the memory of more workers. The calculation uses the job's current workers if they are enough, and
// otherwise the workers with the most memory.
//
// need returns the constant never if the job does not fit even on all of the workers.
func (p *planner) need(j *Job) int {
	if least := j.capacity(p.smallest); least*j.MinWorkers >= j.Lanes {
		return j.MinWorkers
	}
	if n, ok := p.needs[j.ID]; ok {
		return n
	}
	n := len(j.fit(nil, p.workersOf(j), 0))
	var r placement.Room
	for i := 0; n == 0 && i < len(p.largest) && r.Workers < j.maxMembers(); i++ {
		if w := p.ranked[p.largest[i]]; p.eligible(j, w) {
			r = r.With(j.capacity(w))
			if r.Holds(j.limits()) {
				n = r.Workers
			}
		}
	}
	if n == 0 { // The job may still fit on workers with fewer threads, which need less memory.
		eligible, _ := split(p.ranked, func(w Worker) bool { return p.eligible(j, w) })
		n = cmp.Or(len(j.fit(nil, eligible, 0)), never)
		if len(eligible) < j.MinWorkers {
			n = j.MinWorkers
		}
	}
	p.needs[j.ID] = n
	return n
}

// measureMemory sorts the workers by memory, and stores the order in p.largest. It also builds two imaginary workers
// for quick checks: no real worker can hold less of a job than p.smallest, or more than p.roomiest.
func (p *planner) measureMemory() {
	memory := func(rank int) int64 { return cmp.Or(p.ranked[rank].Memory, math.MaxInt64) }
	p.largest, p.smallest, p.roomiest = make([]int, len(p.ranked)), Worker{Memory: math.MaxInt64, AvailableMemory: math.MaxInt64}, Worker{Threads: math.MaxInt32}
	for rank, w := range p.ranked {
		p.largest[rank] = rank
		p.smallest.Memory, p.smallest.Threads = min(p.smallest.Memory, memory(rank)), max(p.smallest.Threads, w.Threads)
		p.smallest.AvailableMemory = min(p.smallest.AvailableMemory, cmp.Or(w.AvailableMemory, math.MaxInt64))
		p.roomiest.Memory, p.roomiest.Threads = max(p.roomiest.Memory, memory(rank)), min(p.roomiest.Threads, w.Threads)
	}
	slices.SortStableFunc(p.largest, func(a, b int) int { return cmp.Compare(memory(b), memory(a)) })
}

// lacksMemory returns a message that explains why j does not fit into the memory of the live workers, and what the user
// can do.
func (p *planner) lacksMemory(j *Job) string {
	w := p.ranked[p.largest[slices.IndexFunc(p.largest, func(rank int) bool { return p.eligible(j, p.ranked[rank]) })]]
	workers, has := j.maxMembers(), gigabytes(float64(w.Memory))
	if lanes := j.capacity(w); lanes > 0 && lanes*workers >= j.Lanes {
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
