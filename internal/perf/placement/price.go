package placement

import (
	"cmp"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

const (
	// Margin is the minimum speedup that justifies changing a job's workers, or doubling their number. The constant
	// scaling is log2(Margin).
	Margin, scaling = 1.07, 0.1
	// Until their throughput in a job has been measured, workers count as equally fast if the slowest has at least
	// SimilarSpeed times the speed of the fastest. The startup benchmarks of identical machines vary by less than that.
	SimilarSpeed = 0.8
	// reconnectSeconds is how long training pauses for any change to a job's workers.
	reconnectSeconds = 0.3
)

// Score rates a time that is achieved with n workers, with a small penalty for using more workers. Lower is better. The
// result is bit-identical on all machines.
func Score(seconds float64, n int) float64 {
	return seconds * detmath.Exp(float64(scaling*detmath.Log(float64(n))))
}

// pays reports whether changing a job's workers is worthwhile, given the step times before and after the change, and
// the pause in training that it causes. All three are in seconds. The steps must become faster by a factor of Margin,
// and the time saved must make up for the pause.
func (j *Job) pays(now, then, pause float64) bool {
	return Margin*then < now && j.repays(now, then, pause)
}

// repays reports whether a change of workers saves more time over the job's remaining steps than it costs. The
// arguments are the step times before and after the change, and the pause in training, all in seconds.
func (j *Job) repays(now, then, pause float64) bool {
	left := float64(int64(j.Cost.Steps) - j.Done)
	if j.Cost.Steps == 0 || left < 0 { // The number of remaining steps is unknown.
		return then < now
	}
	return left*cmp.Or(j.measured, j.StepTime.Seconds(), now)*(1-then/now) > reconnectSeconds+pause
}

// CopySeconds returns how long a joining worker takes to copy the job's training state. If the link is set to FastRate,
// which is only an optimistic guess, it uses AssumedRate instead.
func (j *Job) CopySeconds() float64 {
	if j.Link.BitsPerSecond >= FastRate {
		return 8 * j.Cost.StateBytes / AssumedRate
	}
	return 8 * j.Cost.StateBytes / j.Link.BitsPerSecond
}

// model returns the job's cost model. If the cost is unknown, it returns a placeholder that measurements can scale.
func (j *Job) model() cost.Job {
	c := j.Cost
	c.Lanes = j.Lanes
	if c.Forward == 0 {
		c.Forward, c.Bytes = 1e12, probeBytes
	}
	return c
}

// slowed returns a copy of the worker whose estimated speed is corrected by measurements. The speed is divided by the
// job's overall Slowdown, and by the given slowdown of this particular worker.
func (j *Job) slowed(w cost.Worker, lag float64) cost.Worker {
	w.Speed = cmp.Or(w.Speed, cost.TypicalSpeed) / cmp.Or(j.Slowdown, 1) / cmp.Or(lag, 1)
	return w
}

// compute returns the seconds that a worker needs for the given number of lanes (batch slices). This is not
// proportional, because a few lanes cannot keep all threads busy.
func (j *Job) compute(w Worker, lanes int) float64 {
	c := j.model().PartWithPrefix(float64(lanes) / float64(j.Lanes))
	return float64(c.Step([]cost.Worker{j.slowed(w.Worker, 1)}, cost.Link{}).Compute * cmp.Or(w.lag, 1))
}

// paced returns a copy of the workers in which each has its lag set, which is the factor by which it is slower than
// estimated. The lags are normalized so that the best of the job's current workers has 1. The measurement of a worker
// that has left the job is older, so it can only make that worker look slower, never faster.
func (j *Job) paced(workers []Worker) []Worker {
	workers, least := slices.Clone(workers), math.Inf(1)
	members := slices.ContainsFunc(workers, func(w Worker) bool { return hasPace(w) && w.Lanes > 0 })
	for i := range workers {
		w := &workers[i]
		w.lag = 0
		if hasPace(*w) {
			lanes := cmp.Or(w.PaceLanes, max(j.Lanes/len(workers), 1))
			w.lag = float64(lanes) / w.Pace / j.compute(*w, lanes)
			if w.Lanes > 0 || !members {
				least = min(least, w.lag)
			}
		}
	}
	for i := range workers {
		workers[i].lag = max(workers[i].lag/least, 1)
	}
	return workers
}

func hasPace(w Worker) bool { return w.Pace > 0 && !math.IsInf(w.Pace, 0) }

// divide returns how many lanes (batch slices) each worker should compute. Every worker gets one. Each further lane
// goes to the worker that would finish it first, among those with enough memory.
func (j *Job) divide(ring []Worker) []int {
	lanes, each := slices.Repeat([]int{1}, len(ring)), make([]float64, len(ring))
	for i, w := range ring {
		each[i] = j.compute(w, max(j.Lanes/len(ring), 1))
	}
	if !slices.ContainsFunc(ring, hasPace) && slices.Min(each) >= SimilarSpeed*slices.Max(each) {
		each = slices.Repeat([]float64{1}, len(ring))
	}
	most := j.Lanes
	if j.Verifies {
		most = RoomOf(ring, capacity).least
	}
	for range j.Lanes - len(ring) {
		best, soonest := 0, math.Inf(1)
		for i, n := range lanes {
			if end := float64(n+1) * each[i]; end < soonest*(1-1e-9) && n < min(ring[i].Capacity, most) {
				best, soonest = i, end
			}
		}
		lanes[best]++
	}
	return lanes
}

// Arrange puts the workers into rank order and sets their Lanes fields. The workers must have enough memory for the
// job.
func (j *Job) Arrange(workers []Worker) []Worker {
	ring := ringOrder(j.paced(workers))
	for i, lanes := range j.divide(ring) {
		ring[i].Lanes = lanes
	}
	return ring
}

// step estimates the time of a step on a ring, given each worker's number of lanes (batch slices). If the lanes are
// nil, it assumes the ideal division and ignores memory limits.
func (j *Job) step(ring []Worker, lanes []int) cost.Step {
	each, link := make([]cost.Worker, len(ring)), j.Link
	for i, w := range ring {
		each[i] = j.slowed(w.Worker, w.lag)
	}
	if local(ring) {
		link = cost.Link{}
	}
	s := j.model().Step(each, link)
	for i, n := range lanes {
		if j.Cost.LongestLane > 1 { // Workers rebalance lanes of unequal length in every step.
			n--
		}
		s.Compute = max(s.Compute, j.compute(ring[i], n))
	}
	s.Wait = float64(s.Wait * cmp.Or(j.waitFactor, 1))
	return s
}

// price estimates the time of a step on a ring, with the batch divided as Arrange would divide it.
func (j *Job) price(ring []Worker) cost.Step { return j.step(ring, j.divide(ring)) }

// cheapest returns the ring with the lowest Score, and its step time in seconds. In a tie, the first ring wins. If the
// job can run on none of the rings, the time is infinite.
func (j *Job) cheapest(rings [][]Worker) (best []Worker, seconds float64) {
	seconds, lowest := math.Inf(1), math.Inf(1)
	for _, ring := range rings {
		if !j.runsOn(ring) {
			continue
		}
		s := j.price(ring).Seconds()
		if score := Score(s, len(ring)); score < lowest*(1-1e-9) {
			best, seconds, lowest = ring, s, score
		}
	}
	return best, seconds
}
