package cluster

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// A job is never much slower than on its best single worker.
//
// That need not be the first in the pool's order: a small job gains more from fast cores than from many. And the
// estimates of size.go assume evenly divided work, so the measured step is compared with that worker too.

const (
	// minAloneSpeedup is the speed-up for which a job takes one worker instead of others.
	minAloneSpeedup = 1.04
	// steadySteps is the age of a generation from which measurements count. Its first step has probes and verification.
	steadySteps = 5
	// minAlone is the time for which a job then stays alone. The cause may have been brief, so the time grows to linkTTL only if that recurs.
	minAlone = 2 * time.Minute
)

// mayBeAlone reports whether the speed decides if j gets more than one worker.
func (p *planner) mayBeAlone(j *Job) bool {
	return p.machines > 1 && j.Cost.Forward > 0 && max(p.need(j), p.asked(j)) <= 1
}

// contenders returns the free workers that j can use and that fit, without those that an earlier one matches in every respect.
func (p *planner) contenders(j *Job, fits func(Worker) bool) (out []Worker) {
	for _, rank := range p.owned[""] {
		w := &p.ranked[rank]
		matches := func(o Worker) bool {
			return o.Threads >= w.Threads && o.Speed >= w.Speed &&
				o.Int8Speedup >= w.Int8Speedup && o.Int8MixedSpeedup >= w.Int8MixedSpeedup && o.MixedSpeedup >= w.MixedSpeedup
		}
		if !slices.ContainsFunc(out, matches) && p.usable(j, *w) && fits(*w) {
			out = append(out, *w)
		}
	}
	return out
}

// bestAlone returns the worker on which j would be fastest alone, and the seconds of its step. They are infinite
// if j asks for more workers, or if no single one will do.
func (p *planner) bestAlone(j *Job, workers []Worker, step func(Worker) float64) (best Worker, seconds float64) {
	seconds = math.Inf(1)
	if !p.mayBeAlone(j) {
		return best, seconds
	}
	for _, w := range workers {
		if s := step(w); s < seconds && p.usable(j, w) && p.suffice(j, []Worker{w}) {
			best, seconds = w, s
		}
	}
	return best, seconds
}

// orAlone returns the chosen workers, or one of the others if that is estimated to be faster alone.
func (p *planner) orAlone(j *Job, chosen, others []Worker) []Worker {
	best, seconds := p.bestAlone(j, others, func(w Worker) float64 { return p.seconds(j, []Worker{w}) })
	if minAloneSpeedup*seconds < p.seconds(j, chosen) {
		return []Worker{best}
	}
	return chosen
}

// fasterAlone returns the member that would be faster alone than all are together, by their measurements, and the
// speed-up. That is 0 if there is none, or if they share a machine.
func (p *planner) fasterAlone(j *Job) (best Worker, speedup float64) {
	members := p.measured(j)
	early := func(w Worker) bool {
		return w.Network.Steps <= 0 || p.since(j.GenerationAt) < steadySteps*w.Network.Time/time.Duration(w.Network.Steps)
	}
	if !p.mayBeAlone(j) || together(members) == len(members) || slices.ContainsFunc(members, early) {
		return best, 0
	}
	// With texts, slow members compute fewer lanes than they were given, and would seem fast.
	fastest := 0.0
	for _, w := range members {
		fastest = max(fastest, paceAlone(j, w))
	}
	members = slices.DeleteFunc(members, func(w Worker) bool { return paceAlone(j, w) < similarSpeed*fastest })
	best, seconds := p.bestAlone(j, members, func(w Worker) float64 {
		all, own := estimate(j, []Worker{w}, 1, 0), float64(len(j.Member(w.ID).Lanes))/float64(j.Lanes)
		return (w.Network.Time - w.Network.Waiting).Seconds() / float64(w.Network.Steps) * all.Seconds() / (float64(own*batchGain(j, w)*all.Compute) + all.Update)
	})
	if speedup = best.Network.Time.Seconds() / float64(max(best.Network.Steps, 1)) / seconds; !(seconds > 0) || speedup < minAloneSpeedup {
		return best, 0
	}
	return best, speedup
}

// batchGain estimates how many times faster a member would compute a lane if it had all of them. Few lanes keep fewer of its threads busy.
func batchGain(j *Job, w Worker) float64 {
	part, own := *j, float64(len(j.Member(w.ID).Lanes))/float64(j.Lanes)
	part.Cost.Forward, part.Cost.Backward = own*j.Cost.Forward, own*j.Cost.Backward
	return estimate(&part, []Worker{w}, 1, 0).Compute / own / estimate(j, []Worker{w}, 1, 0).Compute
}

// paceAlone returns the records per second of a member if it had all lanes, or 0 if unknown.
func paceAlone(j *Job, w Worker) float64 { return throughputs(j, []Worker{w})[0] * batchGain(j, w) }

// goAlone leaves j with its best member if that is faster, after its lanes have had the time to move.
func (p *planner) goAlone(j *Job) {
	if best, speedup := p.fasterAlone(j); speedup > 0 && p.rested(j, j.rebalanceWait()) {
		c := j.Calibration
		if c.AloneFor = min(max(4*c.AloneFor, minAlone), linkTTL); p.since(c.AloneAt) > 2*linkTTL {
			c.AloneFor = minAlone
		}
		c.AloneAt = p.now.UTC().Round(0)
		p.decisions = append(p.decisions, Decision{j.ID, "it is slower than on one worker", &Calibrate{j.ID, c}})
		p.start(j, []Worker{best}, nil, fmt.Sprintf("%s alone is %.2g times as fast as %s", best.ID, speedup, count(len(j.Members), "worker")))
		p.keep(j, nil)
	}
}

// staysAlone reports whether j has lately measured that more workers slow it.
func (p *planner) staysAlone(j *Job) bool {
	return !j.Calibration.AloneAt.IsZero() && p.since(j.Calibration.AloneAt) < j.atLeast(j.Calibration.AloneFor, 20)
}
