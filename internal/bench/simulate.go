package bench

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// linkHandling is the CPU time that a byte costs on a real link beyond its cost on loopback, in seconds. Data that
// arrive at the pace of a link come in small pieces, each of which interrupts a computing core. In a profile of two
// real workers at 1 Gbit/s, all code other than the kernels of package tensor took 6.8 ns per byte, and the same ring
// took 1.4 ns on loopback. The links were emulated, and a network card with offloading may need less.
const linkHandling = 5.4e-9

// Length describes how much a job trains and evaluates.
type Length struct {
	Steps  int     `json:"steps"`
	Verify float64 `json:"verify"` // Verify is the fraction of the steps that the workers compute twice.
	// Evaluated is the number of records in all evaluations, divided by the global batch.
	Evaluated float64 `json:"evaluated"`
}

// Simulation holds the simulated times of a job on a cluster, in seconds.
type Simulation struct {
	// These describe a step after the warm-up: its duration, the time in which an average worker waits for the others
	// or for the link, and the bytes that a worker sends.
	Step, Waiting, Bytes float64
	Causes
}

// Causes divides the time of a job, from its first evaluation to its last, by what it is spent on. Times are in seconds.
type Causes struct {
	Passes    float64 // Passes is spent in the forward and backward passes of an average rank.
	Imbalance float64 // Imbalance is spent waiting for the rank with the most tokens.
	Spread    float64 // Spread is spent waiting for the rank that happens to be slowest in a step.
	AllReduce float64 // AllReduce is spent waiting for the sum of the gradients, and on the CPU time of that sum.
	Update    float64 // Update is spent in the optimizer.
	AllGather float64 // AllGather is what it costs to distribute Muon's updates.
	// WarmUp is the extra time of the first steps, and Verification is spent on computing steps a second time.
	WarmUp, Verification, Evaluation float64
}

// Seconds returns the time of the whole job.
func (c Causes) Seconds() float64 {
	return c.Passes + c.Imbalance + c.Spread + c.AllReduce + c.Update + c.AllGather + c.WarmUp + c.Verification + c.Evaluation
}

// Spread returns the relative standard deviation of a worker's computing time, given the time of each worker in each
// of several steps. It compares the workers within a step, so it ignores changes of speed that affect all of them.
func Spread(steps [][]float64) float64 {
	var squares, freedom float64
	for _, workers := range steps {
		var mean float64
		for _, took := range workers {
			mean += took / float64(len(workers))
		}
		for _, took := range workers {
			squares += math.Pow(took/mean-1, 2)
		}
		freedom += float64(len(workers) - 1)
	}
	return math.Sqrt(squares / max(freedom, 1))
}

// slowest returns how many times longer the last rank takes for a step than the busiest rank does on average. In each
// step, the time of each rank differs from its mean by an independent normal error with the given relative standard
// deviation.
func (p Profile) slowest(spread float64) float64 {
	if p.Workers == 1 {
		return 1
	}
	const draws = 10_000
	random, total := rand.New(rand.NewPCG(1, 1)), 0.0
	for range draws {
		var longest float64
		for _, load := range p.Loads {
			longest = max(longest, load*(1+float64(spread*random.NormFloat64())))
		}
		total += longest
	}
	return max(total/draws/p.Loads[0], 1)
}

// Simulate predicts how long the profiled job takes on a network. spread is the relative standard deviation of
// the time that a machine computes in a step.
//
// An all-reduce needs the gradients of all ranks, so the ring runs as if every rank were as slow as the slowest one.
// Simulate therefore stretches the measured rank to the slowest, and lets ringModel add the communication.
func (p Profile) Simulate(length Length, link cost.Link, spread float64) (Simulation, error) {
	const goodput, message = 0.95, 30 * time.Microsecond // These values match the assumptions of package cost.
	net := ringModel{Workers: p.Workers, Threads: p.Cores, Busy: true, BytesPerSecond: goodput * link.BitsPerSecond / 8,
		Latency: link.Latency, Message: message, Handling: p.Handling, PackedHandling: p.PackedHandling, LinkHandling: linkHandling}

	// The timed pass stands for the last one. The others come before it, so they do not overlap with the all-reduce.
	timed, slowest := computeTime(p.Step.Operations), p.slowest(spread)
	even, busiest := timed*p.Even/p.Timed, timed*p.Busiest/p.Timed
	step := p.Step
	step.Operations, step.Gathers = stretched(step.Operations, p.LastPass*slowest), stretched(step.Gathers, slowest)
	step.Operations[0].After += seconds((busiest - float64(p.LastPass*timed)) * slowest)

	whole, trying, err := step.predict(net)
	if err != nil {
		return Simulation{}, err
	}
	update, err := step.predictUpdate(net)
	if err != nil {
		return Simulation{}, err
	}

	steps, muon := float64(length.Steps), computeTime(p.Step.Gathers)
	verified := float64(steps * length.Verify)
	if verified > 0 && p.Workers > 1 { // Several workers always verify the first and the last step.
		verified += 2
	}
	return Simulation{
		Step:    whole.Time.Seconds(),
		Waiting: max(whole.Waiting.Seconds()+float64(busiest*slowest)-even+float64(muon*(slowest-1)), 0),
		Bytes:   float64(whole.Sent),
		Causes: Causes{
			Passes:       steps * even,
			Imbalance:    steps * (busiest - even),
			Spread:       steps * (busiest + muon) * (slowest - 1),
			AllReduce:    steps * ((whole.Time - update.Time).Seconds() - float64(busiest*slowest)),
			Update:       steps * (step.Update.Seconds() + muon),
			AllGather:    steps * ((update.Time - step.Update).Seconds() - float64(muon*slowest)),
			WarmUp:       (p.WarmUp + trying).Seconds(),
			Verification: verified * busiest,
			Evaluation:   length.Evaluated * p.Evaluation.Seconds() * p.Busiest / p.Timed,
		},
	}, nil
}

// WithFasterPasses returns a copy of the profile whose forward and backward passes are faster by the given factor. The
// updates and the evaluations keep their times.
func (p Profile) WithFasterPasses(factor float64) Profile {
	p.Step.Operations = stretched(p.Step.Operations, 1/factor)
	return p
}

// computeTime returns the seconds of computation before and during the given operations.
func computeTime(operations []ringOperation) (total float64) {
	for _, o := range operations {
		total += (o.After + o.Meanwhile).Seconds()
	}
	return total
}

// stretched returns a copy of the operations in which all computation takes longer by the given factor.
func stretched(operations []ringOperation, factor float64) []ringOperation {
	operations = slices.Clone(operations)
	for i := range operations {
		o := &operations[i]
		o.After, o.Meanwhile = seconds(o.After.Seconds()*factor), seconds(o.Meanwhile.Seconds()*factor)
	}
	return operations
}
