package cluster

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/perf/placement"
)

// Which jobs are suspended for others. A job is displaced if it has workers but no share. It runs on until a job
// with a share needs its workers, or its owner exceeds the quota.

// makeRoom suspends the jobs that keep j from starting although it has a share. The workers that j is waiting for
// are claimed, so that no job behind it takes them.
func (p *planner) makeRoom(j *Job) {
	if p.share[j.ID] == 0 {
		return
	}
	workers := p.obtainable(j)
	chosen, _ := p.choose(j, workers)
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
	victims = slices.DeleteFunc(victims, func(other *Job) bool {
		return !slices.ContainsFunc(chosen, func(w Worker) bool { return p.owner[w.ID] == other })
	})
	if !slices.ContainsFunc(victims, func(other *Job) bool { return !p.ripe(other) }) {
		for _, other := range victims {
			p.suspend(other, p.inFavourOf(j, other))
		}
	}
}

func contains(workers []Worker, w Worker) bool {
	return slices.ContainsFunc(workers, func(other Worker) bool { return other.ID == w.ID })
}

// usableOf returns the workers of a job that another job can use.
func (p *planner) usableOf(from, to *Job) []Worker {
	return slices.DeleteFunc(p.workersOf(from), func(w Worker) bool { return !p.usable(to, w) })
}

// obtainable returns the workers that j gets without suspending a job, if it waits a little: its candidates, those of
// jobs that are saving, and those that running jobs can spare.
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

// victims lists the jobs that may be suspended for j, the first to go first: those on a worker that has the only
// state of j, displaced ones, and then others behind j.
func (p *planner) victims(j *Job) (all []*Job) {
	own := p.standings[j]
	for _, other := range slices.Backward(p.occupants) {
		s := p.standings[other]
		yields := s.place > own.place && (own.overdue || s.priority < own.priority || !p.inTurn(other))
		displaced := p.share[other.ID] == 0 && (s.place > own.place || !p.inTurn(other) || !s.feasible) // else it may get its share back by waiting
		if other != j && !p.saving[other.ID] && (displaced || yields) && len(p.usableOf(other, j)) > 0 {
			all = append(all, other)
		}
	}
	blocks := func(other *Job) bool {
		return !p.stateless(j) && slices.ContainsFunc(p.workersOf(other), func(w Worker) bool { return p.holds(j, w) })
	}
	slices.SortStableFunc(all, func(a, b *Job) int {
		return cmp.Or(falseFirst(blocks(b), blocks(a)), falseFirst(p.share[a.ID] > 0, p.share[b.ID] > 0))
	})
	return all
}

// inFavourOf says why a job is suspended for j.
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

// makeRoomToGrow suspends displaced jobs whose workers make the running job j faster, up to its share. A job that
// has been suspended before first finishes its turn, because j may not keep the workers.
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
		if p.share[other.ID] == 0 && p.ripe(other) && (other.Turn.Ended.IsZero() || !p.inTurn(other)) {
			o.Others = append(o.Others, p.describe(j, p.usableOf(other, j))...)
		}
	}
	if len(o.Others) == 0 {
		return
	}
	o.Others = append(p.describe(j, p.free(j)), o.Others...) // these may pay only together with the others
	for _, w := range p.priced(j).Grow(o)[len(o.Members):] {
		p.claimed[w.ID] = j
		if other := p.owner[w.ID]; other != nil && !p.saving[other.ID] {
			p.suspend(other, p.inFavourOf(j, other))
		}
	}
}

// enforceQuotas takes workers from users who have more than they may, or whose later jobs leave too few for an earlier one.
func (p *planner) enforceQuotas(queue []*Job) {
	needed := map[string]int{}
	for _, j := range queue {
		if p.quota(j.Owner) != never && p.need(j) != never && (p.active[j.ID] || p.share[j.ID] > 0) {
			needed[j.Owner] += p.need(j)
		}
	}
	for _, j := range slices.Backward(p.intact) {
		quota := p.quota(j.Owner)
		if max(needed[j.Owner], p.busy[j.Owner]) <= quota || !p.ripe(j) {
			continue
		}
		why := fmt.Sprintf("because %s may have %s at once", j.Owner, count(quota, "worker"))
		if p.share[j.ID] == 0 && needed[j.Owner] > quota {
			needed[j.Owner] -= p.need(j)
			p.suspend(j, why)
			continue
		}
		members, _ := p.membersAndGuests(j)
		for n := max(p.allowed(j), p.share[j.ID], 1); n < len(members) && p.started[j.ID] == nil; n++ {
			if p.suffice(j, members[:n]) {
				p.shrink(j, members[:n], names(members[n:])+" left, "+why)
				p.keep(j, nil)
			}
		}
	}
}
