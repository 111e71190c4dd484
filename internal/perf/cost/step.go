package cost

import (
	"math"
	"math/bits"
	"time"
)

// Worker is a worker process.
type Worker struct {
	// Speed is the operations per second of each thread; 0 means TypicalSpeed.
	Speed float64
	// Threads is the number of its threads; 0 means 1.
	Threads int
	// The speeds of the products of Job.Int8, Job.Int8Mixed and Job.Mixed, over that of float32 ones; 0 means 1.
	Int8Speedup, Int8MixedSpeedup, MixedSpeedup float64
}

// TypicalSpeed stands for a speed that is unknown: about that of a core with AVX2.
const TypicalSpeed = 60e9

// Link describes the links between workers. The zero value stands for workers on one machine.
type Link struct {
	BitsPerSecond float64       // in each direction
	Latency       time.Duration // one way
	// IgnoreStripes prices packed gradients as the plans of versions up to 0.8 do: on one core, which is never the limit.
	IgnoreStripes bool
	// AsRelease09 prices the ring as the plans of versions up to 0.9 do: without stripes up to 1 Gbit/s, and without stages of an all-gather.
	AsRelease09 bool
}

// Step is the mean time of a step, in seconds.
type Step struct {
	Compute float64 // the forward and backward passes of the worker that finishes last
	Wait    float64 // for the ring, while nothing is computed
	Update  float64
}

// Seconds returns the time of the whole step.
func (s Step) Seconds() float64 { return s.Compute + s.Wait + s.Update }

const (
	// serialFraction of a worker's work is not divided among its threads, and it takes forkSeconds to start
	// and join them: compare bench/results/cores.md. Quantized lanes are smaller operations. Plans depend on these.
	serialFraction, quantizedSerialFraction = 0.02, 0.035
	// jitter is the fraction by which the slowest of equal machines is late, for each doubling of their number.
	jitter      = 0.03
	forkSeconds = 5e-6
	// maxRingRate is the bytes per second that a worker sends, receives and adds on the fastest link.
	maxRingRate = 2e9
	// messageSeconds is a worker's own delay for each message that it waits for.
	messageSeconds = 30e-6
	// hiddenWithExchanges is the fraction of the all-reduce that overlaps in a network with batch_norm: `hidden` of `lockstep bench scale --model resnet20 --workers 2 --rate 1Gbit --latency 1ms` on two cores of an AMD EPYC.
	hiddenWithExchanges = 0.4
	// A job waits for startMessages in a row outside its steady steps, and for startMessagesEach more with each further
	// worker: compare the rows with slow links in bench/results/scaling.jsonl.
	startMessages, startMessagesEach = 100, 16
	// maxHalvingBytes is the size of the longest vector that is reduced by recursive halving.
	maxHalvingBytes = 2 << 20
)

// Step returns the time of a step on some workers. Workers beyond the number of lanes stay idle.
func (j Job) Step(workers []Worker, link Link) Step {
	workers = workers[:min(len(workers), j.Lanes)]
	n, work := len(workers), j.Forward+j.Backward
	if n == 0 || work <= 0 {
		return Step{}
	}
	s, serial := Step{}, serialFraction
	if j.Packed > 0 && j.LocalSteps == 0 {
		serial = quantizedSerialFraction
	}
	perLane, threads := make([]float64, n), workers[0].Threads
	for i, w := range workers {
		threads = min(threads, w.Threads)
		perLane[i] = w.seconds(work*w.relativeTime(j.Int8, j.Int8Mixed, j.Mixed)/float64(n), serial, j.Kernels) * float64(n) / float64(j.Lanes)
		s.Update = max(s.Update, w.seconds(j.Update, serialFraction, 1))
	}
	s.Compute = makespan(j.Lanes, perLane)
	if n > 1 {
		s.Compute = j.balanced(s.Compute, perLane)
		s.Wait = j.wait(n, threads, link, s.Compute)
		if link.BitsPerSecond > 0 {
			s.Wait += float64(s.Compute * jitter * float64(bits.Len(uint(n-1))))
		}
	}
	s.Update += j.divided(workers, link)
	round := float64(max(j.LocalSteps, 1))
	s.Wait, s.Update = s.Wait/round, s.Update/round
	return s
}

// divided returns the time of the operations that workers divide among them if that is faster, with their all-gather.
func (j Job) divided(workers []Worker, link Link) float64 {
	var all, own float64
	for _, w := range workers {
		all, own = max(all, w.seconds(j.Divided, serialFraction, 1)), max(own, w.seconds(max(j.Divided/float64(len(workers)), j.Indivisible), serialFraction, 1))
	}
	gather := float64(j.transfer(len(workers), link, j.GatherBytes) / 2)
	atOnce := min(all, own+gather)
	if link.BitsPerSecond == 0 || link.AsRelease09 || j.Divided == 0 {
		return atOnce
	}

	// In stages, the shorter of the two is hidden but for the first matrix or the last stage.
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
	evaluation := j.Evaluation * workers[0].relativeTime(j.Int8+j.Int8Mixed, 0, 0) / workers[0].relativeTime(j.Int8, j.Int8Mixed, j.Mixed)
	return float64(float64(j.Steps)*s.Seconds()) + evaluation*s.Compute/(j.Forward+j.Backward)
}

// Start returns the seconds that links add to a job on n workers, besides its steps and its weights: for the first
// records, which come over the link of a coordinator, and for the messages that connect the ring, try its algorithms and end the job.
func (j Job) Start(n int, link Link) float64 {
	if link.BitsPerSecond == 0 {
		return 0
	}
	return 8*j.FirstBytes/(goodput*link.BitsPerSecond) + float64(float64(startMessages+startMessagesEach*(n-1))*link.Latency.Seconds())
}

// relativeTime returns the time of work with these fractions of quantized products, over its time in float32.
func (w Worker) relativeTime(int8, int8Mixed, mixed float64) float64 {
	saved := func(speedup float64) float64 {
		if !(speedup > 0) {
			return 0
		}
		return 1 - 1/min(max(speedup, 0.01), 100)
	}
	return 1 - float64(int8*saved(w.Int8Speedup)) - float64(int8Mixed*saved(w.Int8MixedSpeedup)) - float64(mixed*saved(w.MixedSpeedup))
}

// seconds returns the time of some operations, which come in a number of kernels. A fraction of them is serial.
func (w Worker) seconds(operations, serial float64, kernels int) float64 {
	speed, threads := w.Speed, float64(max(w.Threads, 1))
	if !(speed > 0) || math.IsInf(speed, 0) {
		speed = TypicalSpeed
	}
	alone := operations / speed
	divided := float64(alone*(serial+(1-serial)/threads)) + float64(float64(kernels)*forkSeconds)
	return min(alone, divided)
}

// makespan returns the shortest time in which workers compute a number of lanes, each at least one.
// perLane holds the seconds that each needs for a lane.
func makespan(lanes int, perLane []float64) float64 {
	var low float64
	for _, t := range perLane {
		low = max(low, t)
	}
	// within returns the lanes that are finished within a time, and when the last of them is.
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

// wait returns how long n workers with some threads wait for the all-reduces of a step that computes for some seconds.
func (j Job) wait(n, threads int, link Link, compute float64) float64 {
	backward := compute * j.Backward / (j.Forward + j.Backward)
	pause := max(compute-backward, compute*float64(j.LocalSteps)) // of the links
	whole := j.allReduce(n, threads, link) + j.slowStart(n, link, pause)
	if j.LocalSteps == 0 && link.BitsPerSecond > 0 { // on one machine, the cores that compute also run the ring
		if j.Exchanges > 2 { // batch_norm waits for the buckets before it, and only postponed work fills that time
			backward = min(float64(backward/2), float64(hiddenWithExchanges*whole))
		}
		whole = max(whole-float64(backward*(1-1/j.buckets())), j.transfer(n, link, j.Bytes/j.buckets()))
	}
	return whole + j.exchanges(n, link)
}

// allReduce returns the seconds in which n workers sum a vector.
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
