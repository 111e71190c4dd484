package cluster

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/perf/placement"
)

// Usable describes the workers that a new job may use, whether they are busy or not.
type Usable struct {
	// Workers lists them, the fastest first, and Machines has one of them for each machine, by id.
	Workers, Machines []Worker
	// Threads is the median of their threads.
	Threads int
	// BitsPerSecond is the highest link rate that a job on all of these machines has measured lately, or 0.
	BitsPerSecond float64
	// AssumedBitsPerSecond is the rate that the scheduler counts on for a new job.
	AssumedBitsPerSecond float64
}

// UsableBy returns the workers in service that have some labels, up to the limit of a user.
func UsableBy(s *State, v View, user, required string) Usable {
	p := newPlanner(s, v)
	all := slices.DeleteFunc(slices.Clone(p.ranked), func(w Worker) bool { return !s.Serves(w.ID, w.Labels, required) })
	u := Usable{Workers: all[:min(len(all), p.quota(user))]}
	if len(u.Workers) == 0 {
		return u
	}

	var threads []int
	machines := map[string]bool{}
	for _, w := range u.Workers {
		threads = append(threads, max(w.Threads, 1))
		if !machines[machine(w)] {
			machines[machine(w)] = true
			u.Machines = append(u.Machines, w)
		}
	}
	slices.SortFunc(u.Machines, func(a, b Worker) int { return cmp.Compare(a.ID, b.ID) })
	slices.Sort(threads)
	u.Threads = threads[(len(threads)-1)/2]

	spanning := slices.DeleteFunc(slices.Clone(p.jobs), func(j *Job) bool { return !j.spans(machines) })
	u.BitsPerSecond = highestLink(spanning, v.Now)
	u.AssumedBitsPerSecond = cmp.Or(p.clusterLink, placement.AssumedRate)
	return u
}

// spans reports whether the last ring of j was on exactly these machines. Another ring may have another slowest link.
func (j *Job) spans(machines map[string]bool) bool {
	seen := map[string]bool{}
	for _, m := range j.Members {
		name := machine(Worker{Address: m.Address, Origin: m.Origin})
		if !machines[name] {
			return false
		}
		seen[name] = true
	}
	return len(seen) == len(machines)
}

// Resources returns the number of workers that have some labels, the median of their threads, and the link
// rate that a new job would count on. The number is 0 unless they are on several machines.
//
// Deprecated: use UsableBy.
func Resources(s *State, v View, required string) (workers, threads int, bitsPerSecond float64) {
	u := UsableBy(s, v, "", required)
	if len(u.Machines) < 2 {
		return 0, 0, 0
	}
	return len(u.Workers), u.Threads, u.AssumedBitsPerSecond
}
