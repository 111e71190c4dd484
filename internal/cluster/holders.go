package cluster

import "slices"

// This file determines which workers hold a training state from which a job may continue. The workers of a ring can be
// one step apart, so a state counts as up to date if it is at most one step behind the most advanced state.

// newest returns the earliest training position that still counts as up to date among the given workers. Workers of one
// ring can be a step apart, so the result is one step before the most advanced position that any of them has reached in
// the job.
func newest(j *Job, workers []Worker) (at Cursor) {
	for _, w := range workers {
		if held := w.Held[j.Key].Back(j.StepsPerEpoch); held.Compare(at) > 0 {
			at = held
		}
	}
	return at
}

// required returns the earliest training position from which a job may continue. That is the later of two positions:
// the job's newest complete checkpoint, and one step before its most advanced worker.
//
// Workers that are lost or had an error are ignored. Workers that are only suspected of a fault, or temporarily kept
// out of the job, do count.
func (p *planner) required(j *Job) Cursor {
	at, ok := p.requires[j.ID]
	if ok {
		return at
	}
	var members []Worker
	for _, m := range j.Members {
		if w, ok := p.alive[m.Worker]; ok && j.Phase.Holds() && !barred(j, w) {
			members = append(members, w)
		}
	}
	at = newest(j, members)
	if at.Compare(j.floorCursor()) < 0 {
		at = j.floorCursor()
	}
	p.requires[j.ID] = at
	return at
}

// holds reports whether worker w has a training state that is recent enough for j to continue from.
func (p *planner) holds(j *Job, w Worker) bool {
	at, ok := w.Held[j.Key]
	return ok && at.Compare(p.required(j)) >= 0
}

// mayStartWithoutState reports whether j may start on workers that hold none of its training state. That is the case if
// the job has no progress to lose, or if a durable checkpoint covers its progress.
func (p *planner) mayStartWithoutState(j *Job) bool {
	if floor := j.Floor(); floor != nil {
		return floor.durable() && p.required(j) == floor.Cursor
	}
	return p.required(j) == Cursor{}
}

// continues reports whether one of the workers holds an up-to-date training state of j, or j has no training state yet.
func (p *planner) continues(j *Job, workers []Worker) bool {
	return j.Floor() == nil && p.mayStartWithoutState(j) || slices.ContainsFunc(workers, func(w Worker) bool { return p.holds(j, w) })
}

// advanced reports whether a subset of the workers is enough to preserve j's progress. The subset must include a worker
// whose training state is at most one step behind the most advanced state among all of the workers.
func advanced(j *Job, subset, all []Worker) bool {
	best := newest(j, all)
	return slices.ContainsFunc(subset, func(w Worker) bool { return w.Held[j.Key].Compare(best) >= 0 })
}

// lendable returns the workers that another job may take from a waiting job, the donor. If the donor has progress
// beyond its last checkpoint that would otherwise be lost, one worker that holds this progress is left out. To free
// that worker too, the donor must be suspended, which saves a checkpoint.
func (p *planner) lendable(donor *Job) []Worker {
	workers := p.workersOf(donor)
	i := slices.IndexFunc(workers, func(w Worker) bool { return p.holds(donor, w) && !barred(donor, w) })
	if i < 0 || donor.stepsBetween(donor.floorCursor(), p.required(donor)) <= 0 {
		return workers
	}
	return slices.Delete(workers, i, i+1)
}
