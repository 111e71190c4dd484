package cluster

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
)

// This file connects the scheduler to package placement. The scheduler decides which workers a job is allowed to have,
// and when. Package placement estimates which of those workers make the job fastest.

// reviewAfter and reviewSteps are the time and the number of steps for which a job must run on the same workers before
// speed measurements may change its ring. If the job keeps rearranging the same workers, both values double with each
// rearrangement.
const reviewAfter, reviewSteps = 10 * time.Second, 2

// Pace is the throughput at which a worker computes its part of a job's batches, excluding the time that it waits for
// other workers.
type Pace struct {
	Job        string
	Generation uint64 // the job's generation (set of workers) at the time of the measurement
	// Records is the throughput in records per second. For text data, each record is weighted by its length relative to
	// the mean length.
	Records float64
}

// Network holds a worker's measurements of step time and communication, taken over several seconds of training. The
// time spent on evaluations and checkpoints is excluded.
type Network struct {
	Job        string
	Generation uint64
	Steps      int
	Time       time.Duration
	// Waiting is the part of Time in which the worker did nothing but wait for the all-reduce.
	Waiting time.Duration
	// Probes maps the id of each other worker to the duration of a small test transfer to that worker. The transfer is
	// repeated several times, and one of the shorter durations is reported.
	Probes map[string]time.Duration
	// Tuning means that the all-reduce was still tuning itself during some of the measured steps, so later steps may be
	// faster.
	Tuning bool
}

// placementJob converts j to the form in which package placement estimates its speed on different workers.
func (p *planner) placementJob(j *Job) *placement.Job {
	out := &placement.Job{Cost: j.Cost, Limits: j.limits(), Prefer: j.PreferWorkers, Link: placement.AssumedLink(j.Cost.Plan),
		Slowdown: j.Calibration.Compute, Done: j.stepsBetween(Cursor{}, j.Reached), StepTime: j.Timing.Step(), Age: p.now.Sub(j.GenerationAt) - j.Timing.Startup}
	out.Link.BitsPerSecond, _ = j.link(p.now, p.clusterLink)
	// Jobs of release 0.5 or older have no preferred number of workers. If such a job verifies all of its computations,
	// prefer enough workers to identify a faulty one by majority vote.
	if out.Prefer == 0 && j.Provenance.VerifyAll {
		out.Prefer = toOutvote
	}
	return out
}

// describe converts workers to the form that package placement uses, including their measurements of job j.
func (p *planner) describe(j *Job, workers []Worker) []placement.Worker {
	out, fresh := make([]placement.Worker, len(workers)), p.continues(j, nil)
	for i, w := range workers {
		d := &out[i]
		*d = placement.Worker{
			Worker: cost.Worker{Speed: w.Speed, Threads: w.Threads, Int8Speedup: w.Int8Speedup, Int8MixedSpeedup: w.Int8MixedSpeedup, MixedSpeedup: w.MixedSpeedup},
			ID:     w.ID, Machine: machine(w), Origin: w.Origin, Capacity: j.capacity(w), Stateless: !fresh && !p.holds(j, w),
			Probes: w.Network.Probes, Strikes: j.Suspensions[w.ID].Times, Cores: w.Cores,
		}
		if m := j.Member(w.ID); m != nil {
			d.Lanes = len(m.Lanes)
		}
		if w.Pace.Job == j.ID {
			d.Pace = w.Pace.Records
			if w.Pace.Generation == j.Generation {
				d.PaceLanes = d.Lanes
			}
		}
		if n := w.Network; w.Connected && n.Job == j.ID && n.Generation == j.Generation {
			steps := float64(max(n.Steps, 1))
			d.Step, d.Wait, d.Tuning, d.Unfinished = n.Time.Seconds()/steps, n.Waiting.Seconds()/steps, n.Tuning, n.Steps == 0
		}
	}
	placement.EvenOutSharedCores(out)
	return out
}

// describeRing converts the workers that will train a job together to the form that package placement uses. If the job
// fits into the memory that is currently free on these workers, each worker's capacity is limited to its free memory.
func (p *planner) describeRing(j *Job, workers []Worker) []placement.Worker {
	ring := p.describe(j, workers)
	if placement.RoomOf(workers, j.freeCapacity).Holds(j.limits()) {
		for i, w := range workers {
			ring[i].Capacity = j.freeCapacity(w)
		}
	}
	return ring
}

// contenders returns the free workers that could each run the whole job by themselves. It skips a worker if one that is
// already in the result has at least as many threads and is at least as fast in every compute kernel.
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

// most returns the largest number of workers from which j would benefit, assuming that it could add the cluster's
// fastest workers to its own.
func (p *planner) most(j *Job) int {
	most := max(j.ceiling(p.now), len(j.Members))
	if p.machines <= 1 || j.Cost.Forward == 0 || len(j.Members) == most && j.Phase == Running {
		return min(most, p.suitable(j))
	}
	members, others := p.membersAndGuests(j)
	for i := 0; i < len(p.ranked) && len(members)+len(others) < most; i++ {
		if w := p.ranked[i]; p.owner[w.ID] != j && p.eligible(j, w) && j.capacity(w) > 0 {
			others = append(others, w)
		}
	}
	chosen := p.placementJob(j).Choose(placement.Offer{Members: p.describe(j, members), Others: p.describe(j, others), Most: most})
	return cmp.Or(len(chosen), len(members)+len(others))
}

// review records the measurements of a running job's workers, and changes the job's ring if that makes it faster.
// Workers that are removed from the ring are kept out with exponential backoff.
func (p *planner) review(j *Job) {
	members := p.ring(j)
	if !p.mayChangeRing(j, j.atLeast(reviewAfter, reviewSteps)) || slices.ContainsFunc(members, func(w Worker) bool { return !w.Connected }) {
		return
	}
	// A job that is at its maximum size cannot grow, but may be faster on a single other worker.
	var spare []placement.Worker
	if len(members) > 1 && len(members) == min(j.maxMembers(), p.allowed(j)) {
		spare = p.contenders(j)
	}
	ring := p.describeRing(j, members)
	measured, exact := p.placementJob(j).Measure(ring)
	change := measured.Review(ring, spare)
	rearranges := change != nil && len(change.Leave) == 0
	if rearranges && !p.mayChangeRing(j, j.backoff(reviewAfter, reviewSteps, j.Balanced)) {
		return
	}
	if p.machines > 1 && j.Cost.Forward > 0 && measured.Settled(ring) && (change == nil || !change.Links) {
		rate := measured.Link.BitsPerSecond
		// An inexact measurement is only a lower bound on the bandwidth. Discard it unless it exceeds the bandwidth
		// that the scheduler currently assumes. Also discard it if the job still has a valid measurement of its own.
		if counted, source := j.link(p.now, p.clusterLink); !exact && (rate <= counted || source == measuredLink) {
			rate = 0
		}
		p.decisions = append(p.decisions, j.calibrate(p.now, measured.Slowdown, rate, change)...)
	}
	if change == nil {
		return
	}
	if why, _ := placement.Contention(ring); why != "" && !change.Links {
		change.Reason += "; " + why
	}
	kept := slices.DeleteFunc(members, func(w Worker) bool { return slices.Contains(change.Leave, w.ID) })
	// If a job keeps reordering its workers or rebalancing their work, exponential backoff slows these changes down.
	// The current change adds to the backoff only if the job's previous change was recent.
	recurs := since(p.now, j.GenerationAt) < j.atLeast(suspensionReset, 2*maxSuspensionSteps)
	p.start(j, kept, change.Leave, change.Reason).Balance = rearranges && recurs
}

// Slow finds the running jobs that are far slower than estimated, or whose workers wait for a CPU. It maps each job's id
// to a description of the cores, the machine or the network link that is responsible.
//
// The estimate uses the speeds that the workers measured when they started. For the network it uses the bandwidth that
// the job was planned for, or 1 Gbit/s if there is none.
func Slow(s *State, v View) map[string]string {
	p, slow := newPlanner(s, v), map[string]string{}
	for _, j := range p.jobs {
		if j.Phase != Running || p.fault(j) != "" {
			continue
		}
		if why := p.placementJob(j).Slow(p.describe(j, p.ring(j))); why != "" {
			slow[j.ID] = why
		}
	}
	return slow
}
