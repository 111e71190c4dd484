package planning

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// EstimateBenchmark estimates the duration of a job's training step for each number of workers that the job could use.
func (s *Surveyor) EstimateBenchmark(ctx context.Context, op *cluster.Submit) *pb.BenchmarkEstimate {
	state := s.State()
	usable := cluster.UsableBy(state, s.View(time.Now()), auth.UserOf(ctx).Name, labels.Union(op.Labels, state.DataLabels(op.Data)))
	var link cost.Link
	if len(usable.Machines) > 1 {
		c := describeWorkers(usable, s.probes.get(usable))
		link = cost.Link{BitsPerSecond: float64(c.BitsPerSecond), Latency: c.Latency}
	}
	return &pb.BenchmarkEstimate{StepSeconds: stepSeconds(op, usable.Workers, link), RoundSteps: int32(cmp.Or(op.Cost.LocalSteps, 1))}
}

// stepSeconds estimates the duration of a training step on 1, 2, 3, … of the given workers, in seconds. workers must be
// sorted with the fastest first.
func stepSeconds(op *cluster.Submit, workers []cluster.Worker, link cost.Link) []float64 {
	capacity := func(w cluster.Worker) int { return placement.Capacity(op.Cost.Memory, op.Lanes, w.Memory, w.Threads) }
	workers = slices.DeleteFunc(slices.Clone(workers), func(w cluster.Worker) bool { return w.Level < op.MinLevel || capacity(w) == 0 })

	seconds := make([]float64, min(len(workers), op.MaxWorkers))
	for n := 1; n <= len(seconds); n++ {
		var ring []cost.Worker
		for _, w := range placement.Fit(placement.Limits{Lanes: op.Lanes, Min: n, Max: n}, nil, workers, n, capacity) {
			ring = append(ring, cost.Worker{Speed: w.Speed, Threads: w.Threads, Int8Speedup: w.Int8Speedup, Int8MixedSpeedup: w.Int8MixedSpeedup, MixedSpeedup: w.MixedSpeedup})
		}
		seconds[n-1] = op.Cost.Step(ring, link).Seconds()
	}
	return seconds
}
