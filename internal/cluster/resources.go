package cluster

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/perf/placement"
)

// Usable describes the workers that a new job may use, whether they are busy or not.
type Usable struct {
	// Workers lists the usable workers, fastest first. Machines holds one of those workers for each machine, sorted by
	// id.
	Workers, Machines []Worker
	// Threads is the median number of threads per worker.
	Threads int
	// BitsPerSecond is the highest network bandwidth that a job on exactly these machines has measured recently, or 0.
	BitsPerSecond float64
	// AssumedBitsPerSecond is the network bandwidth that the scheduler assumes for a new job.
	AssumedBitsPerSecond float64
}

// UsableBy returns the workers that a new job of the user could use: those that are not drained and have the required
// labels, up to the user's worker limit.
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

// spans reports whether j last ran on exactly the given set of machines. A bandwidth measured on another set does not
// carry over, because the slowest link may be a different one.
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
