package placement

import (
	"cmp"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

const (
	// Margin is the speed-up that is worth a change, or twice the workers. scaling is its binary logarithm.
	Margin, scaling = 1.07, 0.1
	// SimilarSpeed is the fraction of a worker's speed down to which others count as equally fast, until they have a
	// pace. What equal machines measure when they start differs by less.
	SimilarSpeed = 0.8
	// reconnectSeconds is the pause of any change.
	reconnectSeconds = 0.3
)

// Score ranks a time on n workers; lower is better. It is bit-identical on all machines.
func Score(seconds float64, n int) float64 {
	return seconds * detmath.Exp(float64(scaling*detmath.Log(float64(n))))
}

// pays reports whether a change from one step time to another is worth a pause, all in seconds.
func (j *Job) pays(now, then, pause float64) bool {
	return Margin*then < now && j.repays(now, then, pause)
}

// repays reports whether the remaining steps gain more than the pause.
func (j *Job) repays(now, then, pause float64) bool {
	left := float64(int64(j.Cost.Steps) - j.Done)
	if j.Cost.Steps == 0 || left < 0 { // the length is unknown
		return then < now
	}
	return left*cmp.Or(j.measured, j.StepTime.Seconds(), now)*(1-then/now) > reconnectSeconds+pause
}

// CopySeconds returns how long newcomers take to get the state. It does not count on FastRate, which is only a hope.
func (j *Job) CopySeconds() float64 {
	if j.Link.BitsPerSecond >= FastRate {
		return 8 * j.Cost.StateBytes / AssumedRate
	}
	return 8 * j.Cost.StateBytes / j.Link.BitsPerSecond
}

// model returns the cost of the job, or a stand-in that measurements can scale.
func (j *Job) model() cost.Job {
	c := j.Cost
	if c.Lanes = j.Lanes; c.Forward == 0 {
		c.Forward, c.Bytes = 1e12, probeBytes
	}
	return c
}

// slowed returns a worker of the cost model that computes lag times as long as the job's Slowdown says.
func (j *Job) slowed(w cost.Worker, lag float64) cost.Worker {
	w.Speed = cmp.Or(w.Speed, cost.TypicalSpeed) / cmp.Or(j.Slowdown, 1) / cmp.Or(lag, 1)
	return w
}

// compute returns the seconds that a worker needs for some lanes. Few lanes keep fewer of its threads busy.
func (j *Job) compute(w Worker, lanes int) float64 {
	c, fraction := j.model(), float64(lanes)/float64(j.Lanes)
	c.Lanes, c.Forward, c.Backward = 1, fraction*c.Forward, fraction*c.Backward
	return float64(c.Step([]cost.Worker{j.slowed(w.Worker, 1)}, cost.Link{}).Compute * cmp.Or(w.lag, 1))
}

// paced returns the workers with their lags: how many times further a pace is below its estimate than that of the best
// member. The pace of a worker that has left is older, so it counts only against it.
func (j *Job) paced(workers []Worker) []Worker {
	workers, least := slices.Clone(workers), math.Inf(1)
	members := slices.ContainsFunc(workers, func(w Worker) bool { return hasPace(w) && w.Lanes > 0 })
	for i := range workers {
		w := &workers[i]
		if w.lag = 0; hasPace(*w) {
			lanes := cmp.Or(w.PaceLanes, max(j.Lanes/len(workers), 1))
			if w.lag = float64(lanes) / w.Pace / j.compute(*w, lanes); w.Lanes > 0 || !members {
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

// divide returns the number of lanes of each worker. Each gets one, and every further lane goes to the worker with
// room that finishes it first.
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

// Arrange returns workers that can hold the job in the order of their ranks, with their new Lanes.
func (j *Job) Arrange(workers []Worker) []Worker {
	ring := ringOrder(j.paced(workers))
	for i, lanes := range j.divide(ring) {
		ring[i].Lanes = lanes
	}
	return ring
}

// step prices a step of a ring whose workers have these lanes. nil stands for ideal lanes, whatever the memory.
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
		if j.Cost.LongestLane > 1 { // workers even such lanes out in every step
			n--
		}
		s.Compute = max(s.Compute, j.compute(ring[i], n))
	}
	s.Wait = float64(s.Wait * cmp.Or(j.waitFactor, 1))
	return s
}

// price prices a step of a ring with the lanes that Arrange would give it.
func (j *Job) price(ring []Worker) cost.Step { return j.step(ring, j.divide(ring)) }

// cheapest returns the ring with the lowest score, the first among equals, and the seconds of its step. Those are
// infinite if the job runs on none of the rings.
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
