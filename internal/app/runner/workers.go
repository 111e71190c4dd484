package runner

import (
	"cmp"
	"context"
	"math"
	"os"

	"github.com/lockstep-ml/lockstep/internal/app/jobfile"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// Workers use the cores better than the threads of one worker do, but each must exchange the
// gradients and update all parameters. That pays if a worker's share of a step has at least this
// many floating-point operations (see docs/guides/scaling.md).
const (
	minFlops             = 10e6
	minFlopsPerParameter = 400
)

// The threads of one worker divide a step of largeStepFlops per core about as well as workers do, up
// to largeStepThreads of them, and they share one copy of the weights and the optimizer state.
const (
	largeStepFlops   = 5e9
	largeStepThreads = 8
)

// threadScaling is the power by which the speed of a worker grows with its threads.
const threadScaling = 0.8

// maxSizingBytes bounds the data that train reads once more to learn the size of the network.
const maxSizingBytes = 64 << 20

// maxLocalWorkers bounds the number of workers that train chooses.
const maxLocalWorkers = 32

// FastestWorkers returns the number of workers that should train a job fastest on this machine.
// threads is the value of --threads; j is the job with its data, or nil if that was not read yet.
func FastestWorkers(ctx context.Context, spec *job.Spec, root string, threads int, j *prepare.Job) int {
	if !spec.Exact { // the model depends on the number of workers, so the machine must not choose it
		return min(max(2, spec.Workers.Min), spec.Workers.Max)
	}
	pays := func(workers int) bool { return workers <= 2 }
	if j == nil {
		j, _ = prepareSmall(ctx, spec, root, maxSizingBytes) // the coordinator reports errors
	}
	if j != nil {
		pays = func(workers int) bool { return workersPay(j, workers, machine.Memory()) }
	}
	cores := machine.Threads()
	large := len(spec.Pretrained) > 0 || j != nil && float64(j.Plan.Flops())*float64(spec.GlobalBatch) >= largeStepFlops*float64(cores)
	return divideCores(spec, cores, threads, func(workers int) bool {
		return pays(workers) && (!large || threads > 0 || cores/workers >= largeStepThreads)
	})
}

// prepareSmall fits the network to the data. It returns nil if the job's files exceed maxBytes.
func prepareSmall(ctx context.Context, spec *job.Spec, root string, maxBytes int64) (_ *prepare.Job, err error) {
	defer panics.Catch(&err)
	files, err := jobfile.LocalFiles(ctx, spec, root)
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		info, err := os.Stat(file)
		if err != nil {
			return nil, err
		}
		if maxBytes -= info.Size(); maxBytes < 0 {
			return nil, nil
		}
	}
	return prepare.Outline(ctx, spec, root)
}

// workersPay reports whether every worker has enough to compute, and whether their networks
// need at most half of the memory. memory is in bytes, or 0 if it is unknown.
func workersPay(j *prepare.Job, workers int, memory int64) bool {
	flops := float64(j.Plan.Flops()) * float64(j.Spec.GlobalBatch) / float64(workers)
	bytes := float64(workers) * j.Memory(maxLanes(j.Spec, workers))
	return flops >= max(minFlops, minFlopsPerParameter*float64(j.Plan.Parameters())) && (memory == 0 || bytes <= float64(memory/2))
}

// divideCores returns the number of workers with the shortest step, among those that the job
// can use and that pay. workers.min does not count, because it does not change the model.
func divideCores(spec *job.Spec, cores, threads int, pays func(workers int) bool) int {
	speed := func(workers int) float64 {
		return math.Pow(float64(cmp.Or(threads, cores/workers)), threadScaling) / float64(maxLanes(spec, workers))
	}
	best := 1
	for n := best + 1; n <= min(spec.Workers.Max, cores/max(threads, 1), maxLocalWorkers) && pays(n); n++ {
		if speed(n) > speed(best) {
			best = n
		}
	}
	return best
}

// maxLanes returns the number of lanes of the busiest worker.
func maxLanes(spec *job.Spec, workers int) int { return (spec.Lanes + workers - 1) / workers }
