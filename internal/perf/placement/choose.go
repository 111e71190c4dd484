package placement

import (
	"cmp"
	"slices"
)

const (
	// minPlannedRate is the fraction of the planned link rate down to which a job takes the machines of its plan.
	minPlannedRate = 0.5
	// A new ring has tuned and measured itself after about settleSeconds and settleSteps.
	settleSeconds, settleSteps = 20, 15
)

// Offer lists the workers that a job may have.
type Offer struct {
	// Members stay. Others may be added, the most preferred first, until the job has Most workers.
	Members, Others []Worker
	Most            int
	// Spare workers are only considered alone: a small job gains more from fast cores than from many.
	Spare []Worker
}

// Choose returns the workers for a job that has no intact ring, or nil if those on offer cannot hold it. Members stay
// unless they are stragglers.
func (j *Job) Choose(o Offer) []Worker {
	all := j.paced(slices.Concat(o.Members, o.Others))
	if !slices.ContainsFunc(all, hasState) { // it comes from elsewhere, so any ring will do
		all, o.Spare = withState(all), withState(o.Spare)
	}
	slow := j.stragglers(all)
	all = Fit(j.Limits, nil, without(all, slow), o.Most, capacity)
	rings := j.prefixes(all, len(without(o.Members, slow)))
	if len(o.Members) == 0 {
		rings = append(rings, j.singles(all, without(slices.Concat(all, o.Spare), slow))...)
	}
	if len(rings) > 1 {
		if best, _ := j.cheapest(rings); best != nil {
			return j.withArbiter(best, all)
		}
	}
	return all
}

// Grow returns the members of a running job, and the workers that should join them. A worker that is faster alone joins
// too, to get the state; Review then lets the others leave.
func (j *Job) Grow(o Offer) []Worker {
	n := len(o.Members)
	if n == 0 || o.Most <= n {
		return o.Members
	}
	all := j.paced(withState(slices.Concat(o.Members, o.Others, without(o.Spare, o.Others))))
	members, slow := all[:n:n], j.stragglers(all)
	largest := Fit(j.Limits, members, without(all[n:n+len(o.Others)], slow), o.Most, capacity)
	best, then := j.cheapest(j.prefixes(largest, n))
	now, pause := j.price(members).Seconds(), j.CopySeconds()
	if to, alone := j.destination(members, without(all[n:], slow), now); to != nil && Score(alone, 1) < Score(then, len(best)) {
		return append(members, to...)
	}
	brief := pause <= 1 || local(largest)
	switch {
	case len(best) > n && j.pays(now, then, pause),
		len(best) > n && n < j.preferred(largest) && (brief || j.repays(now, now*float64(n)/float64(len(best)), pause)):
		return j.withArbiter(best, largest)
	case brief:
		return j.withArbiter(members, largest)
	}
	return members
}

// withArbiter returns a ring of the first of all workers, but three instead of two that verify each other, unless that
// costs the margin: the third can outvote a faulty one.
func (j *Job) withArbiter(ring, all []Worker) []Worker {
	if j.Verifies && len(ring) == 2 && len(all) > 2 && j.runsOn(all[:3]) && j.price(all[:3]).Seconds() < Margin*j.price(ring).Seconds() {
		return all[:3]
	}
	return ring
}

// destination returns the one of the others to which the job should move from the members, whose step takes now
// seconds, and the seconds of a step there. It returns nil if no move pays.
func (j *Job) destination(members, others []Worker, now float64) ([]Worker, float64) {
	all := withState(slices.Concat(members, others))
	to, then := j.cheapest(j.singles(all, all[len(members):]))
	via := slices.Concat(members, to)
	if Margin*then >= now || local(via) {
		return nil, 0
	}
	_, stay := j.cheapest(j.singles(all, members))
	detour := settleSeconds + float64(settleSteps*j.step(via, nil).Seconds())
	if !j.pays(min(now, stay), then, j.CopySeconds()+detour) {
		return nil, 0
	}
	return to, then
}

// preferred returns how many of some workers the job takes whatever their price. Whoever starts several workers on one
// machine wants them all used.
func (j *Job) preferred(workers []Worker) int {
	switch plan := j.Cost.Plan; {
	case j.Cost.Forward == 0:
		return j.Lanes
	case len(workers) > 1 && local(workers):
		return len(workers)
	case j.Link.BitsPerSecond >= minPlannedRate*plan.BitsPerSecond:
		return max(j.Prefer, plan.Machines)
	}
	return j.Prefer
}

// prefixes lists the first n workers, for each n from least on that may be better than its neighbours.
func (j *Job) prefixes(workers []Worker, least int) (rings [][]Worker) {
	least = max(min(max(least, j.Min, j.preferred(workers)), len(workers)), 1)
	for n := least; n <= len(workers); n++ {
		if n == least || n == len(workers) ||
			(j.Lanes+n-1)/n < (j.Lanes+n-2)/(n-1) || // the busiest worker has fewer lanes than with one less
			j.Cost.LongestLane > 1 && n%((len(workers)+15)/16) == 0 || // lanes of unequal length suit any number
			local(workers[:n]) || j.compute(workers[n-1], 1) < SimilarSpeed*j.compute(workers[n], 1) {
			rings = append(rings, workers[:n])
		}
	}
	return rings
}

// singles lists each of the workers alone, unless the job prefers more of all that it could have.
func (j *Job) singles(all, workers []Worker) [][]Worker {
	if j.preferred(all) > 1 {
		return nil
	}
	return slices.Collect(slices.Chunk(workers, 1))
}

// stragglers returns the workers that, by their pace, need longer for one lane than the faster ones for all.
func (j *Job) stragglers(workers []Worker) []Worker {
	known, rate := j.fastestFirst(filter(workers, hasPace)), 0.0 // lanes per second of the faster ones
	for n, w := range known {
		lane := j.compute(w, 1)
		if lane*rate > float64(j.Lanes) && j.runsOn(known[:n]) && lane > Margin*j.price(known[:n]).Compute {
			return known[n:]
		}
		rate += float64(j.Lanes) / j.compute(w, j.Lanes)
	}
	return nil
}

func (j *Job) fastestFirst(workers []Worker) []Worker {
	seconds := make(map[string]float32, len(workers)) // rounding errors must not break ties
	for _, w := range workers {
		seconds[w.ID] = float32(j.compute(w, max(j.Lanes/len(workers), 1)))
	}
	return slices.SortedStableFunc(slices.Values(workers), func(a, b Worker) int { return cmp.Compare(seconds[a.ID], seconds[b.ID]) })
}
