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

// This file handles plans for machines of different speeds. A plan for n machines uses the n fastest, and its speed-up
// is relative to the fastest machine alone. The resolved job omits scale.speeds, so that workers of release 0.9 can
// read it.

// speedsOf returns the relative speed of each machine in a job's "scale" section, in descending order.
func speedsOf(s job.Scale) []float64 {
	speeds := slices.Repeat([]float64{1}, max(s.Machines, len(s.Speeds)))
	for i := 0; i < len(speeds) && len(s.Speeds) > 0; i++ {
		speeds[i] = s.Speeds[min(i, len(s.Speeds)-1)]
	}
	slices.Sort(speeds)
	slices.Reverse(speeds)
	return speeds[:s.Machines]
}

// workers describes the n fastest machines for the cost model.
func (p *planner) workers(n int) (all []cost.Worker) {
	s := p.scale
	s.Machines = max(s.Machines, n)
	for _, speed := range speedsOf(s)[:n] {
		all = append(all, cost.Worker{Speed: coreSpeed * speed, Threads: s.Cores, Int8MixedSpeedup: mixedSpeedup, MixedSpeedup: mixedSpeedup})
	}
	return all
}

// speedDrops returns each number n ≥ 2 for which the n fastest machines are clearly faster than all the others.
func (p *planner) speedDrops() (counts []int) {
	speeds := speedsOf(p.scale)
	for n := 2; n < len(speeds); n++ {
		if speeds[n] < placement.SimilarSpeed*speeds[n-1] {
			counts = append(counts, n)
		}
	}
	return counts
}

// proportionalLanes returns numbers of lanes (slices of the batch) that can be divided among the machines in proportion
// to their speeds, with one or two lanes for the slowest machine. It returns nil if the machines are about equally
// fast.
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

// measuredSpeeds returns the speeds of a cluster's n fastest workers in the unit of scale.speeds, or nil if the speeds
// are unknown.
func measuredSpeeds(c survey.Cluster, n int) (speeds []float64) {
	for _, speed := range c.Speeds[:min(n, len(c.Speeds))] {
		speeds = append(speeds, speed/coreSpeed)
	}
	return speeds
}

// roundSpeeds rounds measured speeds, so that measurement noise rarely changes a plan. The fastest speed, which comes
// first, is rounded to a power of √2. The ratio of each slower speed to the fastest is rounded to a power of the fourth
// root of 2. Repetitions of the last speed are omitted.
//
// The ratios of clearly slower machines are also lowered by 8 to 23 %, for two reasons. The all-reduce takes more of a
// slow machine's time. And too much work for a slow machine delays all machines, whereas too little wastes only its own
// capacity.
func roundSpeeds(speeds []float64) (rounded []float64) {
	for _, speed := range speeds {
		exponent := float64(math.Round(2*math.Log2(speeds[0])) / 2)
		if ratio := speed / speeds[0]; ratio < placement.SimilarSpeed {
			exponent += float64((math.Round(4*math.Log2(ratio)) - 1) / 4)
		}
		// Parsing a formatted number cannot fail.
		short, _ := strconv.ParseFloat(strconv.FormatFloat(math.Exp2(exponent), 'g', 2, 64), 64)
		rounded = append(rounded, min(max(short, defaults.MinSpeed), defaults.MaxSpeed))
	}
	return rounded[:1+slices.Index(rounded, rounded[len(rounded)-1])]
}
