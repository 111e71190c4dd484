package resolve

import (
	"math"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Plans for uneven machines. A plan for n of them takes the fastest n, and its speed-up is over the fastest alone.
// The resolved job leaves scale.speeds out, so that workers of release 0.9 can read it.

// minUnevenGain is the factor by which a plan for uneven machines must beat the unchanged job on them. Estimates for
// those are less certain, because the slowest machine decides.
const minUnevenGain = 1.15

// orUnchanged returns a choice, or on uneven machines the one-machine job if that is about as fast there.
func (p *planner) orUnchanged(c choice) choice {
	if !survey.Uneven(speedsOf(p.scale)) {
		return c
	}
	if same := p.base.asItIs(p.scale); same.seconds < minUnevenGain*c.seconds {
		return same
	}
	return c
}

// speedsOf returns the speed of each machine of a scale, the fastest first.
func speedsOf(s job.Scale) []float64 {
	speeds := slices.Repeat([]float64{1}, max(s.Machines, len(s.Speeds)))
	for i := 0; i < len(speeds) && len(s.Speeds) > 0; i++ {
		speeds[i] = s.Speeds[min(i, len(s.Speeds)-1)]
	}
	slices.Sort(speeds)
	slices.Reverse(speeds)
	return speeds[:s.Machines]
}

// workers returns the fastest n machines.
func (p *planner) workers(n int) (all []cost.Worker) {
	s := p.scale
	s.Machines = max(s.Machines, n)
	for _, speed := range speedsOf(s)[:n] {
		all = append(all, cost.Worker{Speed: coreSpeed * speed, Threads: s.Cores, Int8MixedSpeedup: mixedSpeedup, MixedSpeedup: mixedSpeedup})
	}
	return all
}

// speedDrops returns the numbers of machines, from 2 on, after which only slower ones follow.
func (p *planner) speedDrops() (counts []int) {
	speeds := speedsOf(p.scale)
	for n := 2; n < len(speeds); n++ {
		if speeds[n] < placement.SimilarSpeed*speeds[n-1] {
			counts = append(counts, n)
		}
	}
	return counts
}

// proportionalLanes returns numbers of lanes that uneven machines can divide by their speeds, so that the slowest gets one or two.
func (p *planner) proportionalLanes(machines int) (counts []int) {
	speeds := speedsOf(p.scale)[:machines]
	if !survey.Uneven(speeds) {
		return nil
	}

	for _, fewest := range []float64{1, 2} {
		lanes := 0
		for _, speed := range speeds {
			lanes += int(math.Round(fewest * speed / speeds[machines-1]))
		}
		if lanes <= draft.MaxLanes && lanes >= p.base.Spec.Workers.Min {
			counts = append(counts, lanes)
		}
	}
	return counts
}

// measuredSpeeds returns scale.speeds for the fastest n workers of a cluster, or nil if those are unknown.
func measuredSpeeds(c survey.Cluster, n int) (speeds []float64) {
	for _, speed := range c.Speeds[:min(n, len(c.Speeds))] {
		speeds = append(speeds, speed/coreSpeed)
	}
	return speeds
}

// roundSpeeds rounds the first speed to a power of √2, and the ratios to it to four steps per halving, so that noise
// changes few plans. It leaves out the repetitions of the last. Ratios are lowered by 8 to 23 %: the ring takes more of a
// slow machine's time, and too much work for it delays all, while too little costs only its own part.
func roundSpeeds(speeds []float64) (rounded []float64) {
	for _, speed := range speeds {
		exponent := float64(math.Round(2*math.Log2(speeds[0])) / 2)
		if ratio := speed / speeds[0]; ratio < placement.SimilarSpeed {
			exponent += float64((math.Round(4*math.Log2(ratio)) - 1) / 4)
		}
		short, _ := strconv.ParseFloat(strconv.FormatFloat(math.Exp2(exponent), 'g', 2, 64), 64) // any formatted number parses
		rounded = append(rounded, min(max(short, defaults.MinSpeed), defaults.MaxSpeed))
	}
	return rounded[:1+slices.Index(rounded, rounded[len(rounded)-1])]
}
