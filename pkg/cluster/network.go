package cluster

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"
)

// How a running job avoids slow links.

const (
	// probeBytes is the size of the transfers in Network.Probes, as package worker sends them.
	probeBytes = 256 << 10
	// slowLink is how many times longer probes must take to a worker than between the others
	// before the job is tried without it.
	slowLink = 4
	// minTrialSpeedup is the speed-up that the measurements must promise for a trial, and minExclusionSpeedup
	// the one that it must show.
	minTrialSpeedup     = 2
	minExclusionSpeedup = 1.5
	// maxTrialRing is the size of the largest ring that looks for slow links: the time grows with
	// the square.
	maxTrialRing = 128
	// trialDuration and trialSteps say how long a trial lasts at most, whichever is longer.
	trialDuration = time.Minute
	trialSteps    = 6
	// maxTrialBackoff is the longest pause between trials in vain.
	maxTrialBackoff = 4 * time.Hour
)

// Network holds what a worker measured during several seconds of training. Evaluations and
// checkpoints do not count.
type Network struct {
	Job        string
	Generation uint64
	Steps      int
	Time       time.Duration
	// Waiting is the part of Time in which the worker only waited for sums.
	Waiting time.Duration
	// Probes maps other workers to the time of a small transfer to them: a short one of several.
	Probes map[string]time.Duration
}

// avoid changes the ring of a running job if links slow it: into another order, or, for a trial,
// without the worker whose links are slow. It reports whether a trial is under way.
func (p *planner) avoid(j *Job) (trying bool) {
	members := p.measured(j)
	if j.Trial.Worker != "" {
		if members != nil {
			p.judge(j, members)
		}
		return p.since(j.GenerationAt) < 2*j.atLeast(trialDuration, trialSteps)
	}
	if len(members) < 2 || len(members) > maxTrialRing || !p.rested(j, rebalanceAfter) {
		return false
	}
	waiting, steps := trained(members)
	if speedUp(waiting, 0, 1) < min(minTrialSpeedup, minRebalanceSpeedup) {
		return false // even perfect links would gain too little, so save the search for an order
	}
	now := linksOf(members)
	if now == nil {
		return false
	}
	fraction := min(cmp.Or(j.Cost.Bytes, probeBytes)/probeBytes, 1) // of a probe that a step sends
	if waiting/steps < fraction*now.longest(now.ranks())*minProbeTime.Seconds()/slowLink {
		return false // steps wait for far less time than their bytes take in a probe: the links are not to blame
	}
	order := ringOrder(members)
	best := linksOf(order)
	if p.try(j, order, best, waiting, steps) {
		return false
	}
	faster := speedUp(waiting, best.cost(best.ranks())/now.cost(now.ranks()), 1)
	if faster >= minRebalanceSpeedup && p.rested(j, j.rebalanceWait()) {
		p.start(j, members, nil, "the workers change places, so that slow links carry less").Balance = true
	}
	return false
}

// trained returns the fraction of the time for which the least waiting member waits, and the most
// steps per second that the members may have done.
func trained(members []Worker) (waiting, steps float64) {
	waiting = 1
	for _, w := range members {
		n := w.Network
		waiting = min(waiting, n.Waiting.Seconds()/n.Time.Seconds())
		steps = max(steps, float64(n.Steps+1)/n.Time.Seconds())
	}
	return waiting, steps
}

// measured returns the members of a job by rank, or nil if some have not yet measured the network
// in this generation.
func (p *planner) measured(j *Job) []Worker {
	members := make([]Worker, len(j.Members))
	for i, m := range j.Members {
		w := p.alive[m.Worker]
		if n := w.Network; !w.Connected || n.Job != j.ID || n.Generation != j.Generation || n.Time <= 0 {
			return nil
		}
		members[i] = w
	}
	return members
}

// speedUp returns how much faster steps become if workers wait for only a part of the present time
// and compute for several times as long.
func speedUp(waiting, part, computing float64) float64 {
	return 1 / (float64(waiting*part) + float64((1-waiting)*computing))
}

// try begins a trial without the worker whose links are slow, if there is one even in the best ring,
// which l describes. The job keeps the workers that it needs.
func (p *planner) try(j *Job, members []Worker, l links, waiting, steps float64) bool {
	if len(members) <= j.MinWorkers || p.now.Before(j.Trial.Next) && j.Trial.Next.Sub(p.now) <= 2*j.trialBackoff(16) {
		return false
	}
	out, elsewhere := p.slowest(j, members, l)
	if out < 0 {
		return false
	}
	n := float64(len(members))
	if speedUp(waiting, l.cost(l.without(out))/l.cost(l.ranks()), n/(n-1)) < minTrialSpeedup {
		return false
	}
	w := members[out]
	text := func(t float64) time.Duration { return time.Duration(t * float64(minProbeTime)).Round(time.Millisecond) }
	op := p.start(j, slices.Delete(slices.Clone(members), out, out+1), nil,
		fmt.Sprintf("%s leaves for a trial: its network seems to slow the job, because probes take %s there and at most %s elsewhere", w.ID, text(l.longest(l.ranks())), text(elsewhere)))
	op.Try, op.SuspendUntil = &Trial{Worker: w.ID, Incarnation: w.Incarnation, Steps: steps}, p.now.Add(j.atLeast(trialDuration, trialSteps))
	return true
}

// slowest returns the worker without which a ring has no slow links, or -1, and the longest probe
// in that ring. If that is true of several, it prefers the one that was suspended most often.
func (p *planner) slowest(j *Job, members []Worker, l links) (out int, elsewhere float64) {
	out = -1
	there := l.longest(l.ranks())
	for i, w := range members {
		t := l.longest(l.without(i))
		if there < slowLink*t || out >= 0 && j.Suspensions[w.ID].Times < j.Suspensions[members[out].ID].Times ||
			!p.suffice(j, slices.Delete(slices.Clone(members), i, i+1)) {
			continue
		}
		out, elsewhere = i, t
	}
	return out, elsewhere
}

// judge ends a trial.
func (p *planner) judge(j *Job, members []Worker) {
	least := math.Inf(1) // steps per second
	for _, w := range members {
		least = min(least, float64(w.Network.Steps)/w.Network.Time.Seconds())
	}
	if least == 0 && p.since(j.GenerationAt) < j.atLeast(trialDuration, trialSteps)/2 {
		return // the first step is not over
	}
	op := &Verdict{Job: j.ID, Generation: j.Generation, Worker: j.Trial.Worker, Faster: least / j.Trial.Steps}
	if op.Faster >= minExclusionSpeedup {
		op.Until = p.now.Add(p.pause(j, op.Worker))
	}
	p.decisions = append(p.decisions, Decision{j.ID, fmt.Sprintf("without %s the job is %.3g times as fast", op.Worker, op.Faster), op})
}
