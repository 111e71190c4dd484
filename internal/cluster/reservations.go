package cluster

import "slices"

// This file maintains State.reserved, an index that finds a worker's job without searching all jobs.

// reservations calls f with each worker that j has reserved. j may be nil.
func (j *Job) reservations(f func(worker string)) {
	if j == nil {
		return
	}
	if j.Phase.Holds() {
		for _, m := range j.Members {
			f(m.Worker)
		}
	}
	for _, i := range j.Invited {
		f(i.Worker)
	}
}

// put adds a job to the state, or replaces the job with the same id. It keeps the indexes of renamed jobs and reserved
// workers up to date.
func (s *State) put(j *Job) {
	if j.Key != j.ID && idOf(j.Key) != j.ID {
		s.renamed = union(s.renamed, map[string]string{j.Key: j.ID})
	}
	if j.Archived {
		s.dropRecent(j)
		s.rearchive(j, j)
		return
	}
	old := s.jobs[j.ID]
	s.putRecent(j)
	if old != nil && old.Phase == j.Phase && same(old.Members, j.Members) && same(old.Invited, j.Invited) {
		return
	}
	old.reservations(func(worker string) { delete(s.reserved, worker) })
	j.reservations(func(worker string) { s.reserved[worker] = j.ID })
}

// same reports whether two slices have the same length and refer to the same memory.
func same[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// memberOf returns the running or waiting job of which a worker is a member, or nil.
func (s *State) memberOf(worker string) *Job {
	if j := s.jobs[s.reserved[worker]]; j != nil && j.Invitation(worker) == nil {
		return j
	}
	return nil
}

// unreserve takes the given workers away from all other jobs that have invited them, or that hold them while waiting.
func (s *State) unreserve(job string, workers map[string]bool) {
	for worker := range workers {
		old := s.jobs[s.reserved[worker]]
		if old == nil || old.ID == job {
			continue
		}
		j := *old
		j.uninvite(workers)
		if j.Phase == Waiting {
			j.Members = slices.DeleteFunc(slices.Clone(old.Members), func(m Member) bool { return workers[m.Worker] })
		}
		s.put(&j)
	}
}
