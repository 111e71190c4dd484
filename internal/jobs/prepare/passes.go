package prepare

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// A worker computes its lanes (slices of the global batch) in one or more passes, and accumulates their gradients. With
// exact arithmetic, the size of a pass does not affect the result. It does affect the speed of a cluster, because a
// gradient is final only during the last backward pass, and so only that pass can overlap with the all-reduce. Larger
// passes overlap for longer, but need more memory for their activations.

// maxActivations is the default limit on the memory for activations, in bytes. Using more memory, in order to compute
// more records at once, would hardly make the computation itself faster.
const maxActivations = 768 << 20

// defaultActivationLimit returns the default limit on the estimated bytes of a network's activations.
func defaultActivationLimit(plan *nn.Plan) float64 {
	if slices.ContainsFunc(plan.Input().Features, func(f nn.Feature) bool { return f.Variable }) {
		// Double the limit, because the memory estimate assumes the longest sequence and most sequences are shorter.
		return 2 * maxActivations
	}
	return maxActivations
}

// mayEnlarge reports whether a worker with the given number of lanes may enlarge its passes. It may if it is one of
// several machines that the job was planned for, and if the size of a pass does not affect the result.
func mayEnlarge(spec *job.Spec, lanes int) bool {
	return spec.Scale != nil && spec.Scale.Planned > 1 && spec.Exact && lanes < spec.Lanes
}

// Worker describes the worker whose passes are to be sized.
type Worker struct {
	Lanes, Threads int
	// Memory is the number of bytes that the worker may use, or 0 if that is unknown.
	Memory float64
	// Others is the part of Memory that other workers and programs on the same machine may need. The worker enlarges
	// its passes only within the rest.
	Others float64
}

// RowsOn returns the number of records that the given worker computes at once.
//
// In a planned job the result can exceed the job's default. The more threads a worker has, the more records a pass
// needs in order to keep them busy, and to last as long as the all-reduce. The worker spends at most half of the memory
// that others leave to it on this.
func (j *Job) RowsOn(w Worker) int {
	spec, plan := j.Spec, j.Plan
	if w.Memory <= 0 {
		return j.Rows(w.Lanes)
	}
	bytes := w.Memory - j.ThreadMemory(w.Threads)
	rows := j.RowsWithin(w.Lanes, bytes)
	if !mayEnlarge(spec, w.Lanes) || spec.Workers.Records > 0 || plan.LocalSteps() > 0 {
		return rows
	}

	wanted := defaultActivationLimit(plan) * float64(w.Threads) // Each thread gets the default limit.
	lane, state := j.Rows(1), j.MemoryFor(0, w.Lanes)
	fit := min(wanted, float64((bytes-w.Others)/2)-state) / (j.MemoryFor(lane, w.Lanes) - state)
	return max(rows, lane*evenGroup(w.Lanes, int(min(fit, float64(w.Lanes)))))
}

// evenGroup divides a number of lanes as evenly as possible into the fewest groups that do not exceed the given size.
// It returns the size of the largest group. A size below 1 is treated as 1.
func evenGroup(lanes, size int) int {
	size = max(size, 1)
	groups := max((lanes+size-1)/size, 1)
	return (lanes + groups - 1) / groups
}
