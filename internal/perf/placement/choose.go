package placement

import (
	"cmp"
	"slices"
)

const (
	// minPlannedRate applies to a job whose settings were planned for a certain cluster. The job takes the planned
	// number of machines as long as the real link bandwidth is at least this fraction of the planned bandwidth.
	minPlannedRate = 0.5
	// A new ring of workers needs about settleSeconds plus settleSteps steps to tune its all-reduce and measure its
	// speed.
	settleSeconds, settleSteps = 20, 15
)

// Offer lists the workers that a job may have.
type Offer struct {
	// Members are the job's current workers, which it keeps. Others are the workers that it may add, in order of
	// preference. Most is the maximum total number of workers.
	Members, Others []Worker
	Most            int
	// Spare lists further workers, each of which is considered only as the job's sole worker. A small job gains more
	// from one worker with fast cores than from many workers.
	Spare []Worker
}

// Choose selects the workers for a job that is starting or has lost a worker. It returns nil if the offered workers
// cannot run the job. Current members are kept unless they are stragglers.
func (j *Job) Choose(o Offer) []Worker {
	all := j.paced(slices.Concat(o.Members, o.Others))
	// If no worker has the job's state, it must be loaded from elsewhere, so any set of workers will do.
	if !slices.ContainsFunc(all, hasState) {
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

// Grow returns the current workers of a running job, followed by the workers that should join them. If some worker
// would run the job faster on its own, it joins too, so that it receives the training state. A later call of
// [Job.Review] then removes the other workers.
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

// withArbiter adds a third worker to a ring of two workers that verify each other's results, so that a faulty worker
// can be outvoted. The second argument lists the available workers, and must begin with the ring's two. The ring is
// returned unchanged if the third worker would slow a step down by a factor of Margin or more.
func (j *Job) withArbiter(ring, all []Worker) []Worker {
	if j.Verifies && len(ring) == 2 && len(all) > 2 && j.runsOn(all[:3]) && j.price(all[:3]).Seconds() < Margin*j.price(ring).Seconds() {
		return all[:3]
	}
	return ring
}

// destination checks whether the job should leave its current workers and run alone on one of the other given workers.
// The last argument is the current step time in seconds. It returns the chosen worker and the step time there, or nil
// if no move is worthwhile.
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

// preferred returns how many of the given workers the job takes even if fewer would be faster. If they are all on one
// machine it takes them all, because a user who starts several workers on a machine expects them to be used.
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

// prefixes returns the candidate worker sets workers[:n], for each size n from the given minimum upward. It skips a
// size that is unlikely to beat both n-1 and n+1.
func (j *Job) prefixes(workers []Worker, least int) (rings [][]Worker) {
	least = max(min(max(least, j.Min, j.preferred(workers)), len(workers)), 1)
	for n := least; n <= len(workers); n++ {
		if n == least || n == len(workers) ||
			(j.Lanes+n-1)/n < (j.Lanes+n-2)/(n-1) || // The busiest worker gets fewer lanes than with n-1 workers.
			j.Cost.LongestLane > 1 && n%((len(workers)+15)/16) == 0 || // With lanes of unequal length, any size may be best.
			local(workers[:n]) || j.compute(workers[n-1], 1) < SimilarSpeed*j.compute(workers[n], 1) {
			rings = append(rings, workers[:n])
		}
	}
	return rings
}

// singles returns one candidate ring for each worker in the second argument, with that worker as its only member. The
// first argument lists all available workers. singles returns nil if the job prefers several of them even where a
// single worker would be faster.
func (j *Job) singles(all, workers []Worker) [][]Worker {
	if j.preferred(all) > 1 {
		return nil
	}
	return slices.Collect(slices.Chunk(workers, 1))
}

// stragglers returns the workers that are too slow to be of use. By its measured throughput, such a worker needs longer
// for one lane (batch slice) than the faster workers together need for the whole batch.
func (j *Job) stragglers(workers []Worker) []Worker {
	known, rate := j.fastestFirst(filter(workers, hasPace)), 0.0 // rate sums the lanes per second of the faster workers.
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
	seconds := make(map[string]float32, len(workers)) // Use float32, so that rounding errors do not break ties.
	for _, w := range workers {
		seconds[w.ID] = float32(j.compute(w, max(j.Lanes/len(workers), 1)))
	}
	return slices.SortedStableFunc(slices.Values(workers), func(a, b Worker) int { return cmp.Compare(seconds[a.ID], seconds[b.ID]) })
}
