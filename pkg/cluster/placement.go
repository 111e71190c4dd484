package cluster

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
)

// The scheduler decides which workers a job may have, and when. Package placement decides which of them it should have.

// reviewAfter and reviewSteps are the minimum age of a generation before its measurements change it. For a change
// that only rearranges the members, they double with every such change in a row.
const reviewAfter, reviewSteps = 10 * time.Second, 2

// Pace is the speed at which a worker computes its lanes of a job, not counting the time
// that it waits for others.
type Pace struct {
	Job        string
	Generation uint64  // when it was measured
	Records    float64 // records per second; texts count by their length, relative to the mean
}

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
	// Tuning means that the ring still tuned itself in some of the steps, so later ones may be faster.
	Tuning bool
}

// priced describes j to package placement.
func (p *planner) priced(j *Job) *placement.Job {
	out := &placement.Job{Cost: j.Cost, Limits: j.limits(), Prefer: j.PreferWorkers, Link: placement.AssumedLink(j.Cost.Plan),
		Slowdown: j.Calibration.Compute, Done: j.stepsBetween(Cursor{}, j.Reached), StepTime: j.Timing.Step(), Age: p.now.Sub(j.GenerationAt) - j.Timing.Startup}
	out.Link.BitsPerSecond, _ = j.link(p.now, p.clusterLink)
	if out.Prefer == 0 && j.Provenance.VerifyAll { // a job of release 0.5 or older
		out.Prefer = toOutvote
	}
	return out
}

// describe describes workers to package placement, with what they have measured of j.
func (p *planner) describe(j *Job, workers []Worker) []placement.Worker {
	out, fresh := make([]placement.Worker, len(workers)), p.continues(j, nil)
	for i, w := range workers {
		d := &out[i]
		*d = placement.Worker{
			Worker: cost.Worker{Speed: w.Speed, Threads: w.Threads, Int8Speedup: w.Int8Speedup, Int8MixedSpeedup: w.Int8MixedSpeedup, MixedSpeedup: w.MixedSpeedup},
			ID:     w.ID, Machine: machine(w), Origin: w.Origin, Capacity: j.capacity(w), Stateless: !fresh && !p.holds(j, w),
			Probes: w.Network.Probes, Strikes: j.Suspensions[w.ID].Times,
		}
		if m := j.Member(w.ID); m != nil {
			d.Lanes = len(m.Lanes)
		}
		if w.Pace.Job == j.ID {
			if d.Pace = w.Pace.Records; w.Pace.Generation == j.Generation {
				d.PaceLanes = d.Lanes
			}
		}
		if n := w.Network; w.Connected && n.Job == j.ID && n.Generation == j.Generation {
			steps := float64(max(n.Steps, 1))
			d.Step, d.Wait, d.Tuning, d.Unfinished = n.Time.Seconds()/steps, n.Waiting.Seconds()/steps, n.Tuning, n.Steps == 0
		}
	}
	return out
}

// describeRing is describe for workers that are to train j together. If their free memory holds the job, it limits their lanes.
func (p *planner) describeRing(j *Job, workers []Worker) []placement.Worker {
	ring := p.describe(j, workers)
	if placement.RoomOf(workers, j.freeCapacity).Holds(j.limits()) {
		for i, w := range workers {
			ring[i].Capacity = j.freeCapacity(w)
		}
	}
	return ring
}

// contenders returns the free workers that could run j alone, without those that an earlier one matches in every respect.
func (p *planner) contenders(j *Job) []placement.Worker {
	if p.machines <= 1 || j.Cost.Forward == 0 || p.need(j) > 1 {
		return nil
	}
	var out []Worker
	for _, rank := range p.owned[""] {
		w := &p.ranked[rank]
		matches := func(o Worker) bool {
			return o.Threads >= w.Threads && o.Speed >= w.Speed && o.Pace.Job != j.ID &&
				o.Int8Speedup >= w.Int8Speedup && o.Int8MixedSpeedup >= w.Int8MixedSpeedup && o.MixedSpeedup >= w.MixedSpeedup
		}
		if !slices.ContainsFunc(out, matches) && p.usable(j, *w) && j.freeCapacity(*w) >= j.Lanes {
			out = append(out, *w)
		}
	}
	return p.describe(j, out)
}

// most returns how many workers j can profit from, if it gets the fastest of all besides its own.
func (p *planner) most(j *Job) int {
	most := max(j.ceiling(p.now), len(j.Members))
	if p.machines <= 1 || j.Cost.Forward == 0 || len(j.Members) == most && j.Phase == Running {
		return min(most, p.suitable(j))
	}
	members, others := p.membersAndGuests(j)
	for i := 0; i < len(p.ranked) && len(members)+len(others) < most; i++ {
		if w := p.ranked[i]; p.owner[w.ID] != j && p.welcome(j, w) && j.capacity(w) > 0 {
			others = append(others, w)
		}
	}
	chosen := p.priced(j).Choose(placement.Offer{Members: p.describe(j, members), Others: p.describe(j, others), Most: most})
	return cmp.Or(len(chosen), len(members)+len(others))
}

// review records what the members of a running job have measured, and changes its ring if that pays. Members that
// leave stay out with backoff.
func (p *planner) review(j *Job) {
	members := p.ring(j)
	if !p.rested(j, j.atLeast(reviewAfter, reviewSteps)) || slices.ContainsFunc(members, func(w Worker) bool { return !w.Connected }) {
		return
	}
	var spare []placement.Worker
	if len(members) > 1 && len(members) == min(j.maxMembers(), p.allowed(j)) {
		spare = p.contenders(j)
	}
	ring := p.describeRing(j, members)
	measured, exact := p.priced(j).Measure(ring)
	change := measured.Review(ring, spare)
	rearranges := change != nil && len(change.Leave) == 0
	if rearranges && !p.rested(j, j.backoff(reviewAfter, reviewSteps, j.Balanced)) {
		return
	}
	if p.machines > 1 && j.Cost.Forward > 0 && measured.Settled(ring) && (change == nil || !change.Links) {
		rate := measured.Link.BitsPerSecond
		if counted, source := j.link(p.now, p.clusterLink); !exact && (rate <= counted || source == measuredLink) {
			rate = 0
		}
		p.decisions = append(p.decisions, j.calibrate(p.now, measured.Slowdown, rate, change)...)
	}
	if change == nil {
		return
	}
	kept := slices.DeleteFunc(members, func(w Worker) bool { return slices.Contains(change.Leave, w.ID) })
	recurs := since(p.now, j.GenerationAt) < j.atLeast(suspensionReset, 2*maxSuspensionSteps)
	p.start(j, kept, change.Leave, change.Reason).Balance = rearranges && recurs
}

// Slow maps the ids of the running jobs that are far slower than their estimate to the machine or link that is the
// cause. The estimate counts on the speeds that the workers measured when they started, and on the planned link or 1 Gbit/s.
func Slow(s *State, v View) map[string]string {
	p, slow := newPlanner(s, v), map[string]string{}
	for _, j := range p.jobs {
		if j.Phase != Running || p.fault(j) != "" {
			continue
		}
		if why := p.priced(j).Slow(p.describe(j, p.ring(j))); why != "" {
			slow[j.ID] = why
		}
	}
	return slow
}
