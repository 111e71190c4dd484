package cluster

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/perf/placement"
)

// This file decides which jobs are suspended to free workers for other jobs. A job is displaced if it has workers
// although its fair share is zero. A displaced job keeps running until a job with a share needs its workers, or until
// its owner exceeds the quota.

// makeRoom suspends other jobs so that the job j can start, provided that its fair share of the workers is not zero. It
// also sets aside the workers that j is waiting for, so that no job further down the queue takes them.
func (p *planner) makeRoom(j *Job) {
	if p.share[j.ID] == 0 {
		return
	}
	workers := p.obtainable(j)
	chosen, _ := p.choose(j, workers)
	// Add the workers of one job after another, until j could start.
	var victims []*Job
	for _, other := range p.victims(j) {
		if chosen != nil {
			break
		}
		more := slices.DeleteFunc(p.usableOf(other, j), func(w Worker) bool { return contains(workers, w) })
		workers, victims = append(workers, more...), append(victims, other)
		chosen, _ = p.choose(j, workers)
	}
	for _, w := range chosen {
		p.claimed[w.ID] = j
	}
	// Do not suspend a job if none of its workers was chosen in the end. Suspend the remaining jobs either all at once
	// or, if any of them may not be suspended yet, not at all.
	victims = slices.DeleteFunc(victims, func(other *Job) bool {
		return !slices.ContainsFunc(chosen, func(w Worker) bool { return p.owner[w.ID] == other })
	})
	if !slices.ContainsFunc(victims, func(other *Job) bool { return !p.maySuspend(other) }) {
		for _, other := range victims {
			p.suspend(other, p.inFavourOf(j, other))
		}
	}
}

func contains(workers []Worker, w Worker) bool {
	return slices.ContainsFunc(workers, func(other Worker) bool { return other.ID == w.ID })
}

// usableOf returns the workers that one job (donor) holds and that another job (recipient) could use.
func (p *planner) usableOf(donor, recipient *Job) []Worker {
	return slices.DeleteFunc(p.workersOf(donor), func(w Worker) bool { return !p.usable(recipient, w) })
}

// obtainable returns the workers that j can get soon without any further job being suspended. These are its usual
// candidates, the workers of jobs that are already being suspended, and workers that running jobs can spare.
func (p *planner) obtainable(j *Job) []Worker {
	workers := p.candidates(j)
	for _, other := range p.occupants {
		if p.saving[other.ID] {
			workers = append(workers, p.usableOf(other, j)...)
		}
	}
	for _, from := range slices.Backward(p.intact) {
		if n := min(p.surplus(from, j), p.share[j.ID]-len(workers)); n > 0 && !p.saving[from.ID] {
			workers = append(workers, p.spare(from, j, n, true)...)
		}
	}
	return workers
}

// victims lists the jobs that may be suspended in favor of j, in the order in which to suspend them. First come jobs
// that occupy a worker with the training state that j needs. Then come jobs whose fair share is zero, and then other
// jobs that are behind j in the queue.
func (p *planner) victims(j *Job) (all []*Job) {
	own := p.standings[j]
	for _, other := range slices.Backward(p.occupants) {
		s := p.standings[other]
		yields := s.place > own.place && (own.overdue || s.priority < own.priority || !p.inTurn(other))
		// A job whose fair share is zero can be suspended. The exception is a job that is ahead of j in the queue and
		// still within its time slice, because it may get its share back by waiting.
		displaced := p.share[other.ID] == 0 && (s.place > own.place || !p.inTurn(other) || !s.feasible)
		if other != j && !p.saving[other.ID] && (displaced || yields) && len(p.usableOf(other, j)) > 0 {
			all = append(all, other)
		}
	}
	blocks := func(other *Job) bool {
		return !p.mayStartWithoutState(j) && slices.ContainsFunc(p.workersOf(other), func(w Worker) bool { return p.holds(j, w) })
	}
	slices.SortStableFunc(all, func(a, b *Job) int {
		return cmp.Or(falseFirst(blocks(b), blocks(a)), falseFirst(p.share[a.ID] > 0, p.share[b.ID] > 0))
	})
	return all
}

// inFavourOf returns the message that tells users why a job (the victim) is suspended to free workers for job j.
func (p *planner) inFavourOf(j, victim *Job) string {
	a, b := p.standings[j], p.standings[victim]
	switch {
	case p.waitsForClient(victim):
		return fmt.Sprintf("for %s, while %s", j.ID, p.clients[victim.ID].Reason())
	case !b.feasible:
		return fmt.Sprintf("for %s, because it cannot run now", j.ID)
	case a.overdue:
		return fmt.Sprintf("for %s, which has waited too long", j.ID)
	case a.priority > b.priority:
		return fmt.Sprintf("for %s, which has a higher priority", j.ID)
	case j.Owner == victim.Owner && j.Number < victim.Number:
		return fmt.Sprintf("for %s, which was submitted earlier", j.ID)
	case j.Owner == victim.Owner || a.ahead == b.ahead && !p.active[j.ID]:
		return fmt.Sprintf("for %s, whose turn it is", j.ID)
	}
	return fmt.Sprintf("for %s, because %s has more than an equal share of the workers", j.ID, cmp.Or(victim.Owner, "its owner"))
}

// makeRoomToGrow helps a running job to grow to its fair share of the workers. It suspends jobs whose fair share is
// zero, if their workers would make the growing job faster.
//
// A job that has been suspended before may first finish its time slice, because the growing job might not keep the
// workers.
func (p *planner) makeRoomToGrow(j *Job) {
	if len(p.owned[j.ID]) >= p.share[j.ID] {
		return
	}
	o := placement.Offer{Members: p.describe(j, p.workersOf(j)), Most: p.share[j.ID]}
	for _, other := range p.occupants {
		if p.saving[other.ID] {
			o.Others = append(o.Others, p.describe(j, p.usableOf(other, j))...)
		}
	}
	for _, other := range slices.Backward(p.occupants) {
		if p.share[other.ID] == 0 && p.maySuspend(other) && (other.Turn.Ended.IsZero() || !p.inTurn(other)) {
			o.Others = append(o.Others, p.describe(j, p.usableOf(other, j))...)
		}
	}
	if len(o.Others) == 0 {
		return
	}
	// Include the free workers among the candidates, because they may speed the job up only in combination with the
	// workers of the suspended jobs.
	o.Others = append(p.describe(j, p.free(j)), o.Others...)
	for _, w := range p.placementJob(j).Grow(o)[len(o.Members):] {
		p.claimed[w.ID] = j
		if other := p.owner[w.ID]; other != nil && !p.saving[other.ID] {
			p.suspend(other, p.inFavourOf(j, other))
		}
	}
}

// enforceQuotas shrinks or suspends the jobs of users who have more workers than their quota allows. It does the same
// if a user's later jobs leave too little of the quota for an earlier job.
func (p *planner) enforceQuotas(queue []*Job) {
	needed := map[string]int{}
	for _, j := range queue {
		if p.quota(j.Owner) != never && p.need(j) != never && (p.active[j.ID] || p.share[j.ID] > 0) {
			needed[j.Owner] += p.need(j)
		}
	}
	for _, j := range slices.Backward(p.intact) {
		quota := p.quota(j.Owner)
		if max(needed[j.Owner], p.busy[j.Owner]) <= quota || !p.maySuspend(j) {
			continue
		}
		why := fmt.Sprintf("because %s may have %s at once", j.Owner, count(quota, "worker"))
		if p.share[j.ID] == 0 && needed[j.Owner] > quota {
			needed[j.Owner] -= p.need(j)
			p.suspend(j, why)
			continue
		}
		// Shrink the job to the number of workers that the quota allows. If it cannot run on so few, shrink it as far
		// as possible.
		members, _ := p.membersAndGuests(j)
		for n := max(p.allowed(j), p.share[j.ID], 1); n < len(members) && p.started[j.ID] == nil; n++ {
			if p.suffice(j, members[:n]) {
				p.shrink(j, members[:n], names(members[n:])+" left, "+why)
				p.keep(j, nil)
			}
		}
	}
}
