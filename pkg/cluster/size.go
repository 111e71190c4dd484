package cluster

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/cost"
)

// How many workers make a job faster.
//
// Package cost estimates the time of a step. Its link rate is the one that the job has measured, or else the one that
// it was planned for, the highest that other jobs have, or assumedLink. A job that keeps workers free cannot notice that its
// links are faster than that, so now and then it counts on fastLink, grows, measures, and shrinks again if it must.
// A job with a plan takes the planned machines, unless it has measured that its links are far slower.

const (
	assumedLink = 1e9 // bits per second
	fastLink    = 100e9
	slowestLink = 1e4
	linkLatency = 100 * time.Microsecond
	// toOutvote is the number of workers that can tell which of them computes wrongly.
	toOutvote = 3
	// minScaling is the exponent by which the speed must grow with the number of workers: 7 % for twice as many.
	minScaling = 0.1
	// minShrinkSpeedup is the speed-up that is worth giving workers up for.
	minShrinkSpeedup = 1.1
	// minPlannedRate is the fraction of the planned link rate down to which a job follows its plan.
	minPlannedRate = 0.5
	// minWaiting is the fraction of a step for which the members must wait before that shows the link rate.
	minWaiting = 0.15
	// A job counts on fastLink when it has run for assumptionTTL without a measured link rate, or its own is
	// older than linkTTL. That of other jobs counts for clusterLinkTTL.
	assumptionTTL  = 5 * time.Minute
	linkTTL        = time.Hour
	clusterLinkTTL = 24 * time.Hour
	// minLinkBytes is the size of the smallest all-reduce that tells other jobs more about rate than about latency.
	minLinkBytes = 1 << 20
)

// Calibration corrects the estimates of a job's cost by what its members have measured.
type Calibration struct {
	// Compute is the measured computing time divided by the estimated one; 0 if unknown.
	Compute float64 `json:"compute,omitempty"`
	// BitsPerSecond is the link rate that explains how long they waited at LinkAt; 0 if unknown.
	BitsPerSecond float64   `json:"bits_per_second,omitempty"`
	LinkAt        time.Time `json:"link_at,omitzero"`
	// AloneAt is when the members were last found slower than one of them alone, and AloneFor how long that counts.
	AloneAt  time.Time     `json:"alone_at,omitzero"`
	AloneFor time.Duration `json:"alone_for,omitempty"`
	// At is the time of the last change.
	At time.Time `json:"at,omitzero"`
}

// Calibrate replaces the Calibration of a job.
type Calibrate struct {
	Job         string      `json:"job"`
	Calibration Calibration `json:"calibration"`
}

func (*Calibrate) kind() string { return "calibrate" }

func (o *Calibrate) apply(s *State, _ Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		j.Calibration = o.Calibration
		return nil
	})
}

// knowsLink reports whether j has measured a link rate that still counts. The time is long enough that
// measuring again costs the job little.
func (p *planner) knowsLink(j *Job) bool {
	c := j.Calibration
	return c.BitsPerSecond > 0 && p.since(c.LinkAt).Seconds() < max(j.atLeast(linkTTL, 50).Seconds(), 50*8*j.Cost.StateBytes/c.BitsPerSecond)
}

// link returns the link rate on which j counts, and where that comes from.
func (p *planner) link(j *Job) (bitsPerSecond float64, source string) {
	switch {
	case p.knowsLink(j):
		return j.Calibration.BitsPerSecond, "measured"
	case !j.StartedAt.IsZero() && p.since(j.StartedAt) >= j.atLeast(assumptionTTL, 10):
		return fastLink, "assumed"
	case j.Cost.Plan.BitsPerSecond > 0:
		return j.Cost.Plan.BitsPerSecond, "planned"
	case p.clusterLink > 0:
		return p.clusterLink, "measured by other jobs"
	}
	return assumedLink, "assumed"
}

// highestLink returns the highest link rate that jobs have measured lately, or 0. All errors of such a
// measurement make it too low.
func (p *planner) highestLink(jobs []*Job) (rate float64) {
	for _, j := range jobs {
		if c := j.Calibration; c.BitsPerSecond > rate && j.Cost.Bytes >= minLinkBytes && p.since(c.LinkAt) < clusterLinkTTL {
			rate = c.BitsPerSecond
		}
	}
	return rate
}

// Resources returns the number of workers that have some labels, the median of their threads, and the link
// rate that a new job would count on. The number is 0 unless they are on several machines.
func Resources(s *State, v View, required string) (workers, threads int, bitsPerSecond float64) {
	p := newPlanner(s, v)
	all := slices.DeleteFunc(slices.Clone(p.ranked), func(w Worker) bool { return !s.Serves(w.ID, w.Labels, required) })
	if together(all) == len(all) {
		return 0, 0, 0
	}
	return len(all), max(all[len(all)/2].Threads, 1), cmp.Or(p.clusterLink, assumedLink)
}

// together returns how many of the first workers are on one machine.
func together(workers []Worker) int {
	if n := slices.IndexFunc(workers, func(w Worker) bool { return machine(w) != machine(workers[0]) }); n >= 0 {
		return n
	}
	return len(workers)
}

// estimate returns the step of j on some workers, if they compute a number of times as long as their speed
// suggests. It divides the work evenly, so that a job keeps workers that only the loss of one has made uneven.
func estimate(j *Job, workers []Worker, slowdown, bitsPerSecond float64) cost.Step {
	model, each := j.Cost, make([]cost.Worker, len(workers))
	model.Lanes = (j.Lanes + len(workers) - 1) / len(workers) * len(workers)
	for i, w := range workers {
		each[i] = cost.Worker{Speed: w.Speed / cmp.Or(slowdown, 1), Threads: w.Threads,
			Int8Speedup: w.Int8Speedup, Int8MixedSpeedup: w.Int8MixedSpeedup, MixedSpeedup: w.MixedSpeedup}
	}
	if together(workers) == len(workers) {
		return model.Step(each, cost.Link{})
	}
	return model.Step(each, cost.Link{BitsPerSecond: bitsPerSecond, Latency: cmp.Or(j.Cost.Plan.Latency, linkLatency)})
}

// seconds returns the best estimate of a step of j on some workers.
func (p *planner) seconds(j *Job, workers []Worker) float64 {
	rate, _ := p.link(j)
	return estimate(j, workers, j.Calibration.Compute, rate).Seconds()
}

// asked returns the number of workers that j takes whatever their speed, if they are free.
func (p *planner) asked(j *Job) int {
	n := j.PreferWorkers
	if n == 0 && j.Provenance.VerifyAll { // a job of release 0.5 or older
		n = toOutvote
	}
	if rate, _ := p.link(j); rate >= minPlannedRate*j.Cost.Plan.BitsPerSecond {
		return max(n, j.Cost.Plan.Machines)
	}
	return n
}

// useful returns how many of the first workers j should use: at least a number, and enough for its memory.
// It is all of them if they are on one machine, or if the cost is unknown.
func (p *planner) useful(j *Job, workers []Worker, least int) int {
	local, least := together(workers), max(least, p.asked(j))
	if len(workers) <= least || local == len(workers) || j.Cost.Forward == 0 {
		return len(workers)
	}
	best, lowest := len(workers), math.Inf(1)
	var r room
	for n := 1; n <= len(workers); n++ {
		if r = r.with(capacity(j, workers[n-1])); n < least || !r.holds(j) {
			continue
		}
		if p.staysAlone(j) {
			return max(n, local)
		}
		relieves := n == 1 || (j.Lanes+n-1)/n < (j.Lanes+n-2)/(n-1) // the busiest worker has fewer lanes than with one less
		if !relieves && n != least && n != local && n != len(workers) {
			continue
		}
		if score := p.seconds(j, workers[:n]) * math.Pow(float64(n), minScaling); score < lowest {
			best, lowest = n, score
		}
	}
	return best
}

// most returns how many workers j can profit from, if it gets the fastest of all besides its own.
func (p *planner) most(j *Job) int {
	if p.machines <= 1 || j.Cost.Forward == 0 || len(j.Members) == j.maxMembers() && j.Phase == Running {
		return min(j.maxMembers(), p.suitable(j))
	}
	members, guests := p.membersAndGuests(j)
	workers := append(slices.Clip(members), guests...)
	for _, w := range p.ranked {
		if len(workers) >= j.maxMembers() {
			break
		}
		if p.owner[w.ID] != j && p.welcome(j, w) {
			workers = append(workers, w)
		}
	}
	return min(p.useful(j, workers, max(len(members), p.need(j))), j.maxMembers())
}

// calibrate records what the members of j have measured if that differs from what it counts on. It reports
// whether it did.
func (p *planner) calibrate(j *Job, members []Worker) bool {
	old := j.Calibration
	if old.At.After(j.GenerationAt) && p.since(old.At) < time.Minute {
		return false
	}
	last := slices.MinFunc(members, func(a, b Worker) int { // the others also wait for this one
		return cmp.Compare(a.Network.Waiting.Seconds()/a.Network.Time.Seconds(), b.Network.Waiting.Seconds()/b.Network.Time.Seconds())
	}).Network
	if last.Steps <= 0 || last.Waiting < 0 || last.Waiting >= last.Time {
		return false
	}
	step, wait := last.Time.Seconds()/float64(last.Steps), last.Waiting.Seconds()/float64(last.Steps)
	c, plain := old, estimate(j, members, 1, fastLink)
	c.Compute, c.At = (step-wait)/(plain.Compute+plain.Update), p.now.UTC().Round(0)
	if together(members) < len(members) {
		rate := explain(j, members, c.Compute, wait)
		if counted, _ := p.link(j); wait >= minWaiting*step || rate > counted && !p.knowsLink(j) {
			c.BitsPerSecond, c.LinkAt = rate, c.At
		}
	}
	differs := func(a, b float64) bool { return max(a, b) > minRebalanceSpeedup*min(a, b) }
	renewed := c.LinkAt != old.LinkAt && (old.LinkAt.Before(j.GenerationAt) || p.since(old.LinkAt) >= linkTTL/2)
	if !differs(c.Compute, cmp.Or(old.Compute, 1)) && !differs(c.BitsPerSecond, old.BitsPerSecond) && !renewed {
		return false
	}
	reason := fmt.Sprintf("it computes %.3g times as long as estimated", c.Compute)
	if c.LinkAt != old.LinkAt {
		reason += ", and its links reach " + bitRate(c.BitsPerSecond)
	}
	p.decisions = append(p.decisions, Decision{j.ID, reason, &Calibrate{j.ID, c}})
	return true
}

// explain returns the link rate at which the members of j wait for some seconds per step.
func explain(j *Job, members []Worker, slowdown, wait float64) float64 {
	low, high := float64(slowestLink), float64(fastLink)
	for range 12 {
		if middle := math.Sqrt(low * high); estimate(j, members, slowdown, middle).Wait > wait {
			low = middle
		} else {
			high = middle
		}
	}
	return high
}

// resize corrects the estimates of a running job by its measurements, and lets workers leave if it is faster
// without them.
func (p *planner) resize(j *Job) {
	if p.machines <= 1 || j.Cost.Forward == 0 || !p.rested(j, rebalanceAfter) || p.measured(j) == nil {
		return
	}
	members, _ := p.membersAndGuests(j)
	if !p.calibrate(j, members) && !p.downsize(j, members) {
		p.goAlone(j)
		p.makeRoomToMove(j)
	}
}

// downsize lets members leave if the link rate that they have measured makes fewer faster. It reports whether it did.
func (p *planner) downsize(j *Job, members []Worker) bool {
	if !p.knowsLink(j) || j.Calibration.LinkAt.Before(j.GenerationAt) {
		return false
	}
	kept := p.orAlone(j, members[:p.useful(j, members, p.need(j))], members)
	if p.seconds(j, members) < minShrinkSpeedup*p.seconds(j, kept) || !p.suffice(j, kept) {
		return false
	}
	if best, speedup := p.fasterAlone(j); len(kept) == 1 && speedup > 0 && paceAlone(j, kept[0]) < similarSpeed*paceAlone(j, best) {
		return false // that worker is slower than estimated; see goAlone
	}
	_, left := split(members, func(w Worker) bool { return slices.ContainsFunc(kept, func(k Worker) bool { return k.ID == w.ID }) })
	p.start(j, kept, nil, fmt.Sprintf("the job is faster without %s: %s", names(left), p.compare(j, members, kept)))
	p.keep(j, nil)
	return true
}

// compare says how long a step of j takes on two sets of workers.
func (p *planner) compare(j *Job, a, b []Worker) string {
	rate, source := p.link(j)
	return fmt.Sprintf("a step takes about %.3g s on %s and %.3g s on %d, with links of %s (%s)",
		p.seconds(j, a), count(len(a), "worker"), p.seconds(j, b), len(b), bitRate(rate), source)
}

func bitRate(bitsPerSecond float64) string {
	if bitsPerSecond >= 995e6 {
		return fmt.Sprintf("%.3g Gbit/s", bitsPerSecond/1e9)
	}
	return fmt.Sprintf("%.3g Mbit/s", bitsPerSecond/1e6)
}
