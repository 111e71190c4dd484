package cluster

import "slices"

// Which workers have a state from which a job may continue. Ranks differ by one step, so a state
// counts as the most advanced one if it is at most a step behind.

// newest returns the most advanced state of j that the workers have, less one step.
func newest(j *Job, workers []Worker) (at Cursor) {
	for _, w := range workers {
		if held := w.Held[j.Key].Back(j.StepsPerEpoch); held.Compare(at) > 0 {
			at = held
		}
	}
	return at
}

// required returns the earliest state from which j may continue: its Floor, or the most advanced state of its
// members. Those that are lost or had an error do not count, but those that are suspected or suspended do.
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
	if at = newest(j, members); at.Compare(j.floorCursor()) < 0 {
		at = j.floorCursor()
	}
	p.requires[j.ID] = at
	return at
}

// holds reports whether w has a state from which j may continue.
func (p *planner) holds(j *Job, w Worker) bool {
	at, ok := w.Held[j.Key]
	return ok && at.Compare(p.required(j)) >= 0
}

// stateless reports whether j may start with workers that have none of its states.
func (p *planner) stateless(j *Job) bool {
	if floor := j.Floor(); floor != nil {
		return floor.durable() && p.required(j) == floor.Cursor
	}
	return p.required(j) == Cursor{}
}

// continues reports whether one of the workers has the state of j, or there is none yet.
func (p *planner) continues(j *Job, workers []Worker) bool {
	return j.Floor() == nil && p.stateless(j) || slices.ContainsFunc(workers, func(w Worker) bool { return p.holds(j, w) })
}

// advanced reports whether some workers have a state of j that is as advanced as any that all have.
func advanced(j *Job, some, all []Worker) bool {
	best := newest(j, all)
	return slices.ContainsFunc(some, func(w Worker) bool { return w.Held[j.Key].Compare(best) >= 0 })
}

// lendable returns the workers of a waiting job that another job may take: all but one that
// holds a state which would be lost. For that one the job must be suspended.
func (p *planner) lendable(from *Job) []Worker {
	workers := p.workersOf(from)
	i := slices.IndexFunc(workers, func(w Worker) bool { return p.holds(from, w) && !barred(from, w) })
	if i < 0 || from.stepsBetween(from.floorCursor(), p.required(from)) <= 0 {
		return workers
	}
	return slices.Delete(workers, i, i+1)
}
