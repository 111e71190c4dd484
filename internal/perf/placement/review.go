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
	// The size and the longest time of a probe, as package worker sends it.
	probeBytes, probeTimeout = 256 << 10, 3 * time.Second
	// slowLink is how many times longer than the others a link's probes must take to stand out.
	slowLink = 4
	// maxProbedRing is the size of the largest ring that looks for slow links: the time grows with the square.
	maxProbedRing = 128
)

// Change is the next ring of a running job.
type Change struct {
	// Leave lists the members that are not in it. The others get their order and lanes from Arrange.
	Leave  []string
	Reason string
	// Links means that it avoids slow links, so the link rate of the present ring says nothing about it.
	Links bool
	// Fewer means that the ring is too large, so other workers should not replace those that leave.
	Fewer bool
}

// Review returns the change that pays for the members of a ring, given by rank, or nil. j should be the result of Measure.
// spare lists free workers that the job may have only if a member leaves. Until the ring has settled, only paces and
// probes count against it, which its tuning does not affect.
func (j *Job) Review(ring, spare []Worker) *Change {
	if len(ring) < 2 {
		return nil
	}
	all := j.paced(slices.Concat(ring, spare))
	ring, spare = all[:len(ring)], all[len(ring):]
	present := j.step(ring, lanesOf(ring))
	if c := j.avoidSlowLinks(ring, present); c != nil {
		return c
	}
	now, sorted := cmp.Or(j.measured, present.Seconds()), j.fastestFirst(ring)
	best, then := j.cheapest(slices.DeleteFunc(j.alternatives(ring, sorted, present), func(r []Worker) bool {
		then := j.price(r).Seconds()
		return !j.pays(now, then, 0) && (len(r) > 1 || !j.repays(now, then, 0)) // a ring has no margin over one of its members
	}))
	if best != nil {
		return j.changeTo(ring, best, now, then)
	}
	if kept, last := sorted[:len(ring)-1], sorted[len(ring)-1]; len(spare) > 0 && j.Settled(ring) && j.runsOn(kept) {
		if to, _ := j.destination(kept, spare, now); to != nil {
			return &Change{Leave: []string{last.ID}, Reason: fmt.Sprintf("%s makes room for %s, which is faster alone", last.ID, to[0].ID)}
		}
	}
	return nil
}

// alternatives lists the rings that the members could form instead. sorted has the fastest of them first.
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
	// Paces get no credit for the wait that a smaller ring saves: those of a ring that hardly computes are noise.
	fast := without(ring, j.stragglers(ring))
	if !slices.Equal(j.divide(fast), lanesOf(ring)) && Margin*(j.price(fast).Compute+now.Wait+now.Update) < now.Seconds() {
		rings = append(rings, fast)
	}
	return rings
}

// avoidSlowLinks returns a change to the best order, without the worker whose links are slow even in that, or nil.
func (j *Job) avoidSlowLinks(ring []Worker, now cost.Step) *Change {
	if j.measured == 0 || len(ring) < 3 || len(ring) > maxProbedRing || now.Wait < minWaiting*now.Seconds() {
		return nil
	}
	present := linksOf(ring)
	if present == nil || slowLink*now.Wait < min(j.model().Bytes/probeBytes, 1)*present.longest(present.ranks())*minProbeTime.Seconds() {
		return nil // steps wait for far less time than their bytes take in a probe: the links are not to blame
	}
	// seconds prices a ring whose links have a cost, which is a sum of squares. A slow probe may show only latency, so
	// no change saves the time that the bytes take on ordinary links.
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

// worstConnected returns the rank without which a ring has no slow links, or -1. Of several it takes that with the most strikes.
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
