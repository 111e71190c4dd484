package placement

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

const (
	// These are the size and the timeout of the link probes that package worker sends.
	probeBytes, probeTimeout = 256 << 10, 3 * time.Second
	// slowLink is the factor by which a link's probe must take longer than the probes of other links before the link
	// counts as slow.
	slowLink = 4
	// maxProbedRing is the largest ring that is checked for slow links, because the check takes quadratic time.
	maxProbedRing = 128
)

// Change describes how the workers of a running job should change.
type Change struct {
	// Leave lists the workers that should leave the job. Arrange determines the order and the lanes of the remaining
	// workers.
	Leave  []string
	Reason string
	// Links is true if the change avoids slow links. The bandwidth that was measured so far then does not apply to the
	// new ring.
	Links bool
	// Fewer is true if the job has too many workers, so the workers that leave should not be replaced.
	Fewer bool
}

// Review returns a worthwhile change to a running job's workers, or nil if there is none. Call it on the Job that
// Measure returns. The first argument lists the current workers in rank order. The second lists idle workers, which the
// job may take only if a current worker leaves. Until the all-reduce has been tuned, Review considers only worker
// throughput and link probes, which the tuning does not affect.
func (j *Job) Review(ring, spare []Worker) *Change {
	if len(ring) < 2 {
		return nil
	}
	all := j.paced(slices.Concat(ring, spare))
	ring, spare = all[:len(ring)], all[len(ring):]
	present := j.step(ring, lanesOf(ring))

	// Deal with slow links first.
	if c := j.avoidSlowLinks(ring, present); c != nil {
		return c
	}

	// Then look for a subset of the members, or another division of the lanes, that is worth the change.
	now, sorted := cmp.Or(j.measured, present.Seconds()), j.fastestFirst(ring)
	best, then := j.cheapest(slices.DeleteFunc(j.alternatives(ring, sorted, present), func(r []Worker) bool {
		then := j.price(r).Seconds()
		// Discard the candidates that are not worth a change. For shrinking to one worker, even a speedup below the
		// usual minimum (Margin) is enough.
		return !j.pays(now, then, 0) && (len(r) > 1 || !j.repays(now, then, 0))
	}))
	if best != nil {
		return j.changeTo(ring, best, now, then)
	}

	// Finally, let the slowest member make way for a spare worker that would be faster on its own.
	if kept, last := sorted[:len(ring)-1], sorted[len(ring)-1]; len(spare) > 0 && j.Settled(ring) && j.runsOn(kept) {
		if to, _ := j.destination(kept, spare, now); to != nil {
			return &Change{Leave: []string{last.ID}, Reason: fmt.Sprintf("%s makes room for %s, which is faster alone", last.ID, to[0].ID)}
		}
	}
	return nil
}

// alternatives lists the other rings that the job's current workers could form. The sorted argument holds the same
// workers, fastest first.
func (j *Job) alternatives(ring, sorted []Worker, now cost.Step) (rings [][]Worker) {
	if j.Settled(ring) {
		rings = append(j.prefixes(sorted, 1), j.singles(ring, ring)...)
		if near := filter(ring, func(w Worker) bool { return w.Machine == sorted[0].Machine }); len(near) >= j.preferred(ring) {
			rings = append(rings, near)
		}
		rings = slices.DeleteFunc(rings, func(r []Worker) bool { return len(r) == len(ring) })
	}
	if slices.ContainsFunc(ring, func(w Worker) bool { return !hasPace(w) || w.PaceLanes == 0 }) {
		return rings
	}
	// Compare only the compute times, and give no credit for the waiting that a smaller ring would save. In a ring that
	// hardly computes, the measured throughputs are just noise.
	fast := without(ring, j.stragglers(ring))
	if !slices.Equal(j.divide(fast), lanesOf(ring)) && Margin*(j.price(fast).Compute+now.Wait+now.Update) < now.Seconds() {
		rings = append(rings, fast)
	}
	return rings
}

// avoidSlowLinks returns a change that reduces the delay from slow links, or nil. It reorders the ring, and removes a
// worker whose links are slow even in the best order.
func (j *Job) avoidSlowLinks(ring []Worker, now cost.Step) *Change {
	if j.measured == 0 || len(ring) < 3 || len(ring) > maxProbedRing || now.Wait < minWaiting*now.Seconds() {
		return nil
	}
	present := linksOf(ring)
	if present == nil || slowLink*now.Wait < min(j.model().Bytes/probeBytes, 1)*present.longest(present.ranks())*minProbeTime.Seconds() {
		return nil // The workers wait far less than the probes predict, so the links are not the problem.
	}
	// The closure below estimates the step time of a ring, given the cost of its links as a sum of squared probe times.
	// A slow probe may be due to latency alone, so the wait is never assumed to fall below the transfer time on
	// ordinary links.
	ordinary := Job{Cost: j.Cost, Limits: j.Limits, Slowdown: j.Slowdown, Link: AssumedLink(j.Cost.Plan)}
	least := ordinary.step(ring, nil).Wait
	seconds := func(s cost.Step, squares float64) float64 {
		return s.Compute + s.Update + max(now.Wait*math.Sqrt(squares/present.cost(present.ranks())), least)
	}
	ring = ringOrder(ring)
	l := linksOf(ring)
	ordered := seconds(now, l.cost(l.ranks()))
	if i := j.worstConnected(ring, l); i >= 0 && now.Wait > now.Seconds()/2 &&
		j.pays(min(ordered, now.Seconds()), seconds(j.price(without(ring, ring[i:i+1])), l.cost(l.without(i))), 0) {
		probe := func(order []int) time.Duration {
			return time.Duration(l.longest(order) * float64(minProbeTime)).Round(time.Millisecond)
		}
		return &Change{Leave: []string{ring[i].ID}, Links: true,
			Reason: fmt.Sprintf("the network of %s slows the job: probes take %s there and at most %s elsewhere", ring[i].ID, probe(l.ranks()), probe(l.without(i)))}
	}
	if j.pays(now.Seconds(), ordered, 0) {
		return &Change{Links: true, Reason: "the workers change places, so that slow links carry less"}
	}
	return nil
}

// worstConnected returns the rank of a worker whose removal would rid the ring of slow links, or -1 if there is none.
// If several qualify, it picks the worker that has been removed most often (Strikes).
func (j *Job) worstConnected(ring []Worker, l links) int {
	worst, longest := -1, l.longest(l.ranks())
	for i, w := range ring {
		if longest >= slowLink*l.longest(l.without(i)) && (worst < 0 || w.Strikes >= ring[worst].Strikes) && j.runsOn(without(ring, ring[i:i+1])) {
			worst = i
		}
	}
	return worst
}

func lanesOf(ring []Worker) (lanes []int) {
	for _, w := range ring {
		lanes = append(lanes, w.Lanes)
	}
	return lanes
}
