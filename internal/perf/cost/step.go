package cost

import (
	"cmp"
	"math"
	"math/bits"
	"time"
)

// Worker describes the compute speed of a worker process.
type Worker struct {
	// Speed is the operations per second of each thread; 0 means TypicalSpeed.
	Speed float64
	// Threads is the number of compute threads; 0 means 1.
	Threads int
	// These are the speedups over float32 of the three kinds of quantized matrix products, which Job.Int8,
	// Job.Int8Mixed and Job.Mixed count. 0 means 1.
	Int8Speedup, Int8MixedSpeedup, MixedSpeedup float64
}

// TypicalSpeed is assumed for a worker whose speed is unknown. It is roughly the operations per second of a core with
// AVX2.
const TypicalSpeed = 60e9

// Link describes the links between workers. The zero value stands for workers on one machine.
type Link struct {
	BitsPerSecond float64       // in each direction
	Latency       time.Duration // one way
	// Refined selects the estimates by which a plan chooses a format for its gradients. They count the
	// CPU time of quantizing and of sending, which dominates on a fast link, and they never rise with the bandwidth.
	Refined bool
}

// Step is the mean time of a step, in seconds.
type Step struct {
	Compute float64 // the forward and backward passes of the worker that finishes last
	Wait    float64 // waiting for the all-reduce, without any computation to overlap it
	Update  float64
}

// Seconds returns the time of the whole step.
func (s Step) Seconds() float64 { return s.Compute + s.Wait + s.Update }

const (
	// serialFraction is the fraction of a worker's computation that does not run in parallel. quantizedSerialFraction
	// is the same fraction for jobs with quantized gradients, whose operations are smaller. See
	// bench/results/cluster-scaling.md for measurements. Changing these constants changes the settings that the planner
	// chooses for jobs.
	serialFraction, quantizedSerialFraction = 0.02, 0.035
	// jitter models the delay from the slowest of several identical machines. Each doubling of their number adds this
	// fraction to the compute time of a step.
	jitter = 0.03
	// forkSeconds is the time to start and join a worker's threads for one kernel.
	forkSeconds = 5e-6
	// maxRingRate is the highest all-reduce throughput of a worker in bytes per second, however fast its link is.
	maxRingRate = 2e9
	// messageSeconds is the processing delay that a worker adds to each message that it waits for.
	messageSeconds = 30e-6
	// hiddenWithExchanges is the fraction of the all-reduce that overlaps with computation in a network with
	// batch_norm. It is the value `hidden` that `lockstep bench scale --model resnet20 --workers 2 --rate 1Gbit
	// --latency 1ms` reports on two cores of an AMD EPYC.
	hiddenWithExchanges = 0.4
	// certainOverlap is the fraction of the estimated backward pass that a plan relies on to hide the all-reduce. The
	// cores in bench/results/profiles.jsonl compute about twice as fast as plans assume, so they hide only half as much.
	certainOverlap = 0.5
	// Setting up and ending a job takes a chain of messages, each of which waits for the previous one. startMessages is
	// the length of that chain, and each additional worker adds startMessagesEach. Both were fitted to emulated
	// machines with slow links.
	startMessages, startMessagesEach = 100, 16
	// maxHalvingBytes is the size of the longest vector that is reduced by recursive halving.
	maxHalvingBytes = 2 << 20
)

// Step estimates the time of one training step on the given workers. If there are more workers than lanes (batch
// slices), the extra workers stay idle.
func (j Job) Step(workers []Worker, link Link) Step {
	workers = workers[:min(len(workers), j.Lanes)]
	n, work := len(workers), j.Forward+j.Backward
	if n == 0 || work <= 0 {
		return Step{}
	}
	s, serial := Step{}, serialFraction
	quantizes := j.Packed > 0 && j.LocalSteps == 0 && !j.FewGradients
	if quantizes && !link.Refined {
		serial = quantizedSerialFraction
	}

	// A shared prefix is not divided among the workers, so it is added below. A tiny part of the work always remains,
	// because a lane must not take zero time.
	work = max(work-j.Prefix.Forward-j.Prefix.Backward, work*1e-9)

	// Estimate each worker's time for one lane. The optimizer update takes as long as on the slowest worker.
	perLane, threads := make([]float64, n), workers[0].Threads
	for i, w := range workers {
		threads = min(threads, w.Threads)
		perLane[i] = w.seconds(work*w.relativeTime(j.Int8, j.Int8Mixed, j.Mixed)/float64(n), serial, j.Kernels) * float64(n) / float64(j.Lanes)
		s.Update = max(s.Update, w.seconds(j.Update, serialFraction, 1))
	}

	// Divide the lanes (batch slices) among the workers. With more than one worker, a step also waits for the
	// all-reduce and for the slowest machine.
	s.Compute = makespan(j.Lanes, perLane)
	if n > 1 {
		s.Compute = j.balanced(s.Compute, perLane)
	}
	if quantizes && link.Refined {
		s.Compute += j.quantizing(n, threads)
	}
	prefix := j.prefixSeconds(workers, serial)
	s.Compute += prefix
	if n > 1 {
		s.Wait = j.wait(n, threads, link, s.Compute, prefix)
		if link.BitsPerSecond > 0 {
			s.Wait += float64(s.Compute * jitter * float64(bits.Len(uint(n-1))))
		}
	}
	s.Update += j.divided(workers, link)

	// With local steps, the all-reduce and the shared update happen only once per round of steps.
	round := float64(max(j.LocalSteps, 1))
	s.Wait, s.Update = s.Wait/round, s.Update/round
	return s
}

// divided returns the time of the optimizer work that workers can split among themselves (Job.Divided), including the
// all-gather of the results. If splitting is slower, it returns the time for computing everything on each worker.
func (j Job) divided(workers []Worker, link Link) float64 {
	var all, own float64
	for _, w := range workers {
		all, own = max(all, w.seconds(j.Divided, serialFraction, 1)), max(own, w.seconds(max(j.Divided/float64(len(workers)), j.Indivisible), serialFraction, 1))
	}
	gather := float64(j.transfer(len(workers), link, j.GatherBytes) / 2)
	atOnce := min(all, own+gather)
	if link.BitsPerSecond == 0 || j.Divided == 0 {
		return atOnce
	}

	// The all-gather can also be pipelined with the computation. The longer of the two then hides the shorter, except
	// while the first matrix is computed or the last pipeline stage is sent.
	stages := float64(GatherStages(j.GatherBytes))
	gather = float64(stages * j.transfer(len(workers), link, j.GatherBytes/stages) / 2)
	exposed := min(max(j.Indivisible*float64(len(workers))/j.Divided, 1/stages), 1)
	return min(atOnce, max(own, gather)+float64(exposed*min(own, gather)))
}

// Seconds returns the time of the whole job: its steps and its evaluations.
func (j Job) Seconds(workers []Worker, link Link) float64 {
	s := j.Step(workers, link)
	if s.Compute == 0 {
		return 0
	}

	quantized := j.Int8 + j.Int8Mixed
	if j.FloatEvaluation {
		quantized = 0
	}
	evaluation := j.Evaluation * workers[0].relativeTime(quantized, 0, 0) / workers[0].relativeTime(j.Int8, j.Int8Mixed, j.Mixed)
	return float64(float64(j.Steps)*s.Seconds()) + evaluation*s.Compute/(j.Forward+j.Backward)
}

// Start returns the fixed network overhead of a job on n workers, in seconds, excluding its steps and the transfer of
// its weights. It covers fetching the first records over a coordinator's link, and the messages that connect the ring,
// benchmark its all-reduce algorithms and end the job.
func (j Job) Start(n int, link Link) float64 {
	if link.BitsPerSecond == 0 {
		return 0
	}
	return 8*j.FirstBytes/(goodput*link.BitsPerSecond) + float64(float64(startMessages+startMessagesEach*(n-1))*link.Latency.Seconds())
}

// relativeTime returns the time of a computation relative to pure float32, given the fractions of it that run in each
// kind of quantized matrix product.
func (w Worker) relativeTime(int8, int8Mixed, mixed float64) float64 {
	saved := func(speedup float64) float64 {
		if !(speedup > 0) {
			return 0
		}
		return 1 - 1/min(max(speedup, 0.01), 100)
	}
	return 1 - float64(int8*saved(w.Int8Speedup)) - float64(int8Mixed*saved(w.Int8MixedSpeedup)) - float64(mixed*saved(w.MixedSpeedup))
}

// seconds returns the worker's time for the given number of operations, following Amdahl's law with the given serial
// fraction. Each kernel adds the overhead of starting and joining the threads.
func (w Worker) seconds(operations, serial float64, kernels int) float64 {
	speed, threads := w.Speed, float64(max(w.Threads, 1))
	if !(speed > 0) || math.IsInf(speed, 0) {
		speed = TypicalSpeed
	}
	alone := operations / speed
	divided := float64(alone*(serial+(1-serial)/threads)) + float64(float64(kernels)*forkSeconds)
	return min(alone, divided)
}

// makespan returns the shortest time in which the workers can compute the given number of lanes (batch slices), if each
// gets at least one. The slice holds each worker's seconds per lane.
func makespan(lanes int, perLane []float64) float64 {
	var low float64
	for _, t := range perLane {
		low = max(low, t)
	}
	// within returns how many lanes the workers can finish in the given time, and when the last of those lanes
	// finishes.
	within := func(seconds float64) (done, end float64) {
		for _, t := range perLane {
			own := math.Floor(seconds/t + 1e-9)
			done, end = done+own, max(end, float64(own*t))
		}
		return done, end
	}
	if done, _ := within(low); done >= float64(lanes) {
		return low
	}
	high := low * float64((lanes+len(perLane)-1)/len(perLane))
	for range 20 {
		middle := float64((low + high) / 2)
		if done, end := within(middle); done >= float64(lanes) {
			high = end
		} else {
			low = middle
		}
	}
	return high
}

// wait returns the seconds that n workers wait for the all-reduces of one step, given their thread count and the step's
// compute time. The last argument is the part of that time which a shared prefix takes.
func (j Job) wait(n, threads int, link Link, compute, prefix float64) float64 {
	backward, exchanges := compute*j.Backward/(j.Forward+j.Backward), j.exchanges(n, link)
	backward = float64(backward * cmp.Or(j.LastPass, 1))
	if p := j.Prefix; p.Bytes > 0 { // No gradient is final before the backward pass of the prefix.
		backward = prefix * p.Backward / (p.Forward + p.Backward)
		exchanges += link.allReduce(n, p.Bytes)
	}
	pause := max(compute-backward, compute*float64(j.LocalSteps)) // how long the links are idle between two all-reduces
	whole := j.allReduce(n, threads, link) + j.slowStart(n, link, pause)
	// The all-reduce overlaps with the backward pass only across a network. On one machine, the same cores run both.
	if j.LocalSteps == 0 && link.BitsPerSecond > 0 {
		if link.Refined {
			backward = float64(backward * certainOverlap)
		}
		// The all-reduces of batch_norm queue behind the gradient buckets that are already being sent. Only work that
		// the backward pass has postponed can fill that wait, so less of the all-reduce is hidden.
		if j.Exchanges > 2 {
			backward = min(float64(backward/2), float64(hiddenWithExchanges*whole))
		}
		whole = max(whole-float64(backward*(1-1/j.buckets())), j.transfer(n, link, j.Bytes/j.buckets()))
		if link.Refined { // The CPU time of the all-reduce is never hidden, because the backward pass needs the same cores.
			whole = max(whole, j.handling(n, threads))
		}
	}
	return whole + exchanges
}

// allReduce returns the seconds that n workers need to all-reduce a vector of the given size in bytes.
func (l Link) allReduce(n int, bytes float64) float64 {
	rounds, rate := 2*(n-1), float64(maxRingRate)
	if bytes <= maxHalvingBytes {
		rounds = min(rounds, 2*bits.Len(uint(n-1)))
	}
	if l.BitsPerSecond > 0 {
		rate = min(rate, l.BitsPerSecond/8)
	}
	sent := 2 * bytes * float64(n-1) / float64(n)
	return sent/rate + float64(float64(rounds)*(l.Latency.Seconds()+messageSeconds))
}
