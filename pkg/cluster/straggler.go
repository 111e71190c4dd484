package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	// minRebalanceSpeedup is the speed-up of a step that is worth moving lanes for. Every move
	// costs the job a few tenths of a second.
	minRebalanceSpeedup = 1.25
	// rebalanceAfter is the minimum age of a generation before its lanes move. It doubles with
	// every generation in a row that was started to move lanes, up to maxRebalanceAfter.
	rebalanceAfter    = 10 * time.Second
	maxRebalanceAfter = 10 * time.Minute
)

// rebalanceWait returns the age from which the lanes of j's generation may move: at least a few steps.
func (j *Job) rebalanceWait() time.Duration {
	return j.atLeast(min(rebalanceAfter<<min(j.Balanced, 16), maxRebalanceAfter), 2<<min(j.Balanced, 4))
}

// Pace is the speed at which a worker computes its lanes of a job, not counting the time
// that it waits for others.
type Pace struct {
	Job        string
	Generation uint64  // when it was measured
	Records    float64 // records per second; texts count by their length, relative to the mean
}

// throughputs returns the records per second of each worker in job j, or 0 if unknown.
func throughputs(j *Job, workers []Worker) []float64 {
	out := make([]float64, len(workers))
	for i, w := range workers {
		if w.Pace.Job == j.ID {
			out[i] = w.Pace.Records
		}
	}
	return out
}

// stepTime returns how long a step takes the slowest worker if the workers have these
// lanes. The unit depends only on the job.
func stepTime(lanes [][]int, throughputs []float64) (longest float64) {
	for i, own := range lanes {
		longest = max(longest, float64(len(own))/throughputs[i])
	}
	return longest
}

// withoutStragglers leaves out workers that are so slow that steps are faster without them. It
// keeps those that the job needs.
func (p *planner) withoutStragglers(j *Job, workers []Worker) []Worker {
	for len(workers) > j.MinWorkers {
		known := throughputs(j, workers)
		if slices.Min(known) == 0 {
			return workers
		}
		i := slices.Index(known, slices.Min(known))
		rest := slices.Delete(slices.Clone(workers), i, i+1)
		others := slices.Delete(slices.Clone(known), i, i+1)
		if !p.suffice(j, rest) || stepTime(assignLanes(j, workers), known) < minRebalanceSpeedup*stepTime(assignLanes(j, rest), others) {
			return workers
		}
		workers = rest
	}
	return workers
}

// balance moves lanes of a running job from slow workers to fast ones, if that pays off.
func (p *planner) balance(j *Job) {
	if len(j.Members) < 2 || !p.rested(j, j.rebalanceWait()) {
		return
	}
	members := make([]Worker, len(j.Members))
	lanes := make([][]int, len(j.Members))
	for i, m := range j.Members {
		members[i], lanes[i] = p.alive[m.Worker], m.Lanes
		if w := members[i]; !w.Connected || w.Pace.Job != j.ID || w.Pace.Generation != j.Generation || w.Pace.Records <= 0 {
			return
		}
	}
	chosen := p.withoutStragglers(j, members)
	computing := stepTime(assignLanes(j, chosen), throughputs(j, chosen)) / stepTime(lanes, throughputs(j, members))
	var waiting float64 // for the links, which no move of lanes shortens
	if measured := p.measured(j); measured != nil {
		waiting, _ = trained(measured)
	}
	worthwhile := minRebalanceSpeedup
	if _, alone := p.fasterAlone(j); alone > 0 {
		worthwhile = min(worthwhile, alone)
	}
	if speedUp(waiting, 1, computing) < worthwhile {
		return
	}
	p.start(j, chosen, nil, unbalanced(j, members, chosen)).Balance = true
}

// unbalanced returns the reason for rebalancing the lanes.
func unbalanced(j *Job, members, chosen []Worker) string {
	time := func(w Worker) float64 { return float64(len(j.Member(w.ID).Lanes)) / w.Pace.Records }
	byTime := func(a, b Worker) int { return cmp.Compare(time(a), time(b)) }
	slow, fast := slices.MaxFunc(members, byTime), slices.MinFunc(members, byTime)
	if len(chosen) < len(members) {
		return fmt.Sprintf("the job is faster without %s, which processes %.3g records per second while %s processes %.3g",
			slow.ID, slow.Pace.Records, fast.ID, fast.Pace.Records)
	}
	return fmt.Sprintf("lanes move to faster workers: %s took %.1f times as long as %s", slow.ID, time(slow)/time(fast), fast.ID)
}
