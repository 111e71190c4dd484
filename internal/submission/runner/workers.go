package runner

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/jobinput/weights"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// When a network's operations are small, several workers use a machine's cores better than the threads of one worker
// do. But each worker must update all parameters, and exchanges its gradients on a single thread.
//
// Extra workers therefore pay off only if each one computes at least minFlops floating-point operations per step, and
// at least minFlopsPerParameter per parameter and thread.
const (
	minFlops             = 10e6
	minFlopsPerParameter = 400
)

// largeStepFlops is a threshold on the floating-point operations per step and core. At or above it, a job trains on a
// single worker. The threads of one worker parallelize such a large step better than separate workers do, and they
// share one copy of the weights and the optimizer state. bench/results/cluster-scaling.md has the simulated speedups of
// one worker on many cores.
const largeStepFlops = 5e9

// maxSizingBytes is the maximum size of the data that `lockstep train` reads an extra time just to determine the size
// of the network.
const maxSizingBytes = 64 << 20

// maxLocalWorkers is the maximum number of workers that `lockstep train` chooses automatically.
const maxLocalWorkers = 32

// FastestWorkers returns the number of workers that is expected to train a job fastest on this machine. The threads
// argument is the value of --threads. The prepared job may be nil if its data has not been read yet.
func FastestWorkers(spec *job.Spec, root string, threads int, j *prepare.Job) int {
	if !spec.Exact {
		// Without exact arithmetic the model depends on the number of workers, so that number must not depend on the
		// machine.
		return min(max(2, spec.Workers.Min), spec.Workers.Max)
	}
	cores := machine.Threads()
	if threads == 0 && (isPretrained(spec, root) || j != nil && float64(j.Plan.Flops())*float64(spec.GlobalBatch) >= largeStepFlops*float64(cores)) {
		return 1
	}
	if j == nil {
		return divideCores(spec, smallStep(spec.Lanes), cores, threads, func(workers, _ int) bool { return workers <= 2 })
	}
	return divideCores(spec, j.Cost(), cores, threads, func(workers, threads int) bool { return workersPay(j, workers, threads, machine.Memory()) })
}

// isPretrained reports whether a job starts from a pretrained model. Initial weights larger than maxSizingBytes, such
// as a converted PyTorch module, count as one too.
func isPretrained(spec *job.Spec, root string) bool {
	if len(spec.Pretrained) > 0 {
		return true
	}

	var start inventory.Listing
	paths, err := weights.Files(&spec.Start, root)
	start.Add(inventory.Use{Field: "start"}, paths...)
	return err == nil && !start.Within(maxSizingBytes)
}

// smallStep returns a placeholder cost for a job whose data has not been read, so that its real cost is unknown.
func smallStep(lanes int) cost.Job { return cost.Job{Lanes: lanes, Forward: 1e9, Kernels: 200} }

// prepareSmall reads a job's data and plans its network. It returns nil if the job's files are missing or are larger
// than maxBytes in total.
func prepareSmall(ctx context.Context, spec *job.Spec, root string, maxBytes int64) (_ *prepare.Job, err error) {
	defer panics.Catch(&err)
	if !filesWithin(ctx, spec, root, maxBytes) {
		return nil, nil
	}
	return prepare.Outline(ctx, spec, root)
}

// resolveSmall is like prepareSmall, but does not read the initial weights, so only the data counts toward maxBytes.
func resolveSmall(ctx context.Context, given *jobfile.Job, maxBytes int64) (_ *prepare.Job, err error) {
	defer panics.Catch(&err)
	onlyData := *given.Spec
	onlyData.Start.Weights = ""
	if !filesWithin(ctx, &onlyData, given.Root, maxBytes) {
		return nil, nil
	}
	return given.Resolve(ctx)
}

// filesWithin reports whether all of a job's files exist and their total size is at most maxBytes.
func filesWithin(ctx context.Context, spec *job.Spec, root string, maxBytes int64) bool {
	files, err := prepare.LocalFiles(ctx, spec, root)
	return err == nil && files.Within(maxBytes)
}

// workersPay reports whether it is worthwhile to train with the given number of workers. Each must have enough to
// compute per step, and together they may use at most half of the machine's memory. The memory argument is in bytes, or
// 0 if it is unknown.
func workersPay(j *prepare.Job, workers, threads int, memory int64) bool {
	flops := float64(j.Plan.Flops()) * float64(j.Spec.GlobalBatch) / float64(workers)
	bytes := float64(workers) * j.Memory(maxLanes(j.Spec, workers))
	return flops >= max(minFlops, minFlopsPerParameter*float64(threads)*float64(j.Plan.Parameters())) && (memory == 0 || bytes <= float64(memory/2))
}

// divideCores returns the number of workers with the shortest step time according to the cost model. It considers only
// counts that the job allows, and that the callback accepts as worthwhile. It ignores workers.min, because running on
// fewer workers does not change the model.
func divideCores(spec *job.Spec, c cost.Job, cores, threads int, pays func(workers, threads int) bool) int {
	return placement.DivideCores(c, cores, threads, min(spec.Workers.Max, maxLocalWorkers), pays)
}

// maxLanes returns how many lanes (fixed slices of the batch) the busiest worker computes, if the job runs on the given
// number of workers.
func maxLanes(spec *job.Spec, workers int) int { return (spec.Lanes + workers - 1) / workers }
