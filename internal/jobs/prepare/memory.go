package prepare

import (
	"cmp"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// These constants are used to estimate a worker's memory. Sizes are in bytes.
const (
	// processBytes is the memory that a worker needs in addition to its trainer. It covers the program, the buffers and
	// shared-memory regions of the all-reduce, and uncollected garbage.
	processBytes = 128 << 20
	// The kernels' scratch buffers grow with the size of the layers. Their size is estimated as this fraction of the
	// trainer's memory, but at most maxScratch bytes.
	scratchFraction = 0.125
	maxScratch      = 160 << 20
	// Each thread has its own buffers for packing matrix operands. They are also estimated with scratchFraction, up to
	// maxThreadScratch per thread.
	maxThreadScratch = 6 << 20
)

// Rows returns the number of records that a worker computes at once, assuming that it has enough memory. lanes is the
// number of lanes (slices of the global batch) assigned to the worker.
//
// If the job sets workers.records, or if the activations are large, the worker computes its lanes in groups and
// accumulates their gradients. The result does not depend on the machine, although a worker of a job that is planned for
// a cluster may choose larger groups.
func (j *Job) Rows(lanes int) int {
	lane := j.laneRows()
	if j.Spec.Workers.Records > 0 || j.Plan.WholeBatch() != "" {
		return j.Spec.Workers.Rows(lane, lanes)
	}
	activationLimit := defaultActivationLimit(j.Plan)
	if mayEnlarge(j.Spec, lanes) {
		// On a cluster, the gradient all-reduce can only overlap with the computation of the last group of lanes.
		// Double the limit so that this group is larger.
		activationLimit *= 2
	}
	fit := min(activationLimit/(j.Plan.Memory(lane, 1)-j.Plan.Memory(0, 1)), float64(j.Spec.Lanes))
	return lane * min(evenGroup(j.Spec.Lanes, int(fit)), lanes)
}

// plannedRows implements resolve.Fitted.PlannedRows.
func (j *Job) plannedRows(cluster job.Scale, lanes int, bytes float64) int {
	planned, spec := *j, *j.Spec
	planned.Spec, spec.Scale = &spec, &cluster
	return planned.RowsOn(Worker{Lanes: lanes, Threads: cluster.Cores, Memory: bytes})
}

// RowsWithin returns the number of records that a worker computes at once if its memory is limited to the given number
// of bytes. It reduces the result of [Job.Rows] until a tenth of that memory remains for the data, but never below the
// size of one lane (a slice of the global batch).
//
// With exact arithmetic, the number of records computed at once does not affect the result. With fast arithmetic it
// would, so RowsWithin does not reduce it.
func (j *Job) RowsWithin(lanes int, bytes float64) int {
	rows, lane := j.Rows(lanes), j.laneRows()
	if !j.Spec.Exact || j.Plan.WholeBatch() != "" || j.MemoryFor(rows, lanes) <= 0.9*bytes {
		return rows
	}
	state := j.MemoryFor(0, lanes)
	fit := max(float64(0.9*bytes)-state, 0) / (j.MemoryFor(lane, lanes) - state)
	return min(lane*evenGroup(lanes, int(fit)), rows)
}

// laneRows returns the largest number of records in a lane (a slice of the global batch), over all steps of training
// and evaluation.
func (j *Job) laneRows() int {
	rows := 1
	for _, s := range []*Split{j.Train, j.Test, j.Validation} {
		if s != nil {
			rows = max(rows, s.Dealer.MaxLaneCount())
		}
	}
	return rows
}

// Memory estimates how many bytes a worker uses, not counting the data, if it computes the given number of lanes and
// its memory is not limited.
func (j *Job) Memory(lanes int) float64 { return j.MemoryFor(j.Rows(lanes), lanes) }

// MemoryFor is like [Job.Memory], but for a worker that computes the given number of rows (records) at once.
func (j *Job) MemoryFor(rows, lanes int) float64 {
	trainer := j.Plan.Memory(rows, lanes)
	bytes := processBytes + trainer + min(float64(scratchFraction*trainer), maxScratch)
	if j.scaling().RunsStart() {
		bytes += float64(4*j.Plan.Parameters()) + j.Plan.PredictMemory(j.laneRows())
	} else if len(j.Spec.Pretrained) > 0 || j.Start != nil {
		// The initial values of the trained parameters stay in memory until training begins.
		bytes += float64(4 * j.Plan.Trained())
	}
	if j.Spec.Start.Optimizer { // The initial optimizer state also stays in memory until training begins.
		for _, t := range j.Plan.OptimizerTensors() {
			bytes += float64(4 * shapes.Size(t.Shape))
		}
	}
	// While a worker verifies a step of another worker, it keeps a copy of the summed gradient of a shared prefix.
	if j.Spec.Workers.Verify > 0 && lanes < j.Spec.Lanes {
		bytes += j.prefixBytes()
	}
	return bytes
}

// prefixBytes returns the size of the keys and values of the job's shared prefix, which their gradient has too.
func (j *Job) prefixBytes() float64 {
	if j.Spec.Net.Prefix == nil {
		return 0
	}
	return j.Plan.Cost(nil).Prefix.Bytes
}

// ThreadMemory estimates the bytes that the threads of a worker need in addition to MemoryFor.
func (j *Job) ThreadMemory(threads int) float64 {
	packed := min(float64(scratchFraction*j.Plan.Memory(j.laneRows(), 1)), maxThreadScratch)
	return float64(float64(threads-1)*packed) + float64(float64(threads)*j.Plan.ThreadMemory())
}

// MinMemory estimates the minimum memory, in bytes, that a worker needs to train the given number of lanes (slices of
// the global batch).
func (j *Job) MinMemory(lanes int) float64 { return j.MemoryFor(j.RowsWithin(lanes, 0), lanes) }

// MemoryAdvice returns a suggestion for the user on how to reduce the memory that the job needs on a worker.
func (j *Job) MemoryAdvice() string {
	if 3*j.prefixBytes() > 0.05*j.MinMemory(1) {
		return "use " + remedy.Set("shared_prefix", false) + ", which saves the keys and values of the prompt, or a smaller model"
	}
	if j.scaling().RunsStart() && j.Plan.Parameters() > 2*j.Plan.Trained() {
		return "use " + remedy.Set("calibrate", false) + ", which saves a copy of the frozen weights, or a smaller model"
	}
	if quantized, err := j.Plan.WithInt8(true); err == nil && quantized.Memory(j.laneRows(), 1) < 0.75*j.Plan.Memory(j.laneRows(), 1) {
		return "use " + remedy.Set("precision", "int8") + ", or a smaller model"
	}
	switch part := j.Plan.WholeBatch(); {
	case part != "":
		return part + " needs all lanes of a worker at once, so use a smaller model or global_batch, or more workers"
	case !j.Spec.Exact:
		return "use " + remedy.Set("workers.records", remedy.Verbatim("N")) + ", or a smaller model or global_batch"
	}
	return "use more lanes, or a smaller model or global_batch"
}

// featureBytes returns the size that a cache would need to hold the output of the frozen layers for all cacheable
// records. These are the records evaluated after each epoch, and the training records unless they are augmented or sent
// by a client.
func (j *Job) featureBytes() int64 {
	var records int64
	if len(j.Spec.Augment) == 0 && j.Spec.FeedSteps == 0 {
		records = j.Train.Manifest.Records
	}
	if measured := cmp.Or(j.Validation, j.Test); measured != nil {
		records += measured.Manifest.Records
	}
	return 4 * records * int64(j.Plan.Features())
}

// FeatureCache returns the maximum size in bytes of a worker's cache for the output of frozen layers, assuming that the
// worker computes the whole global batch.
func (j *Job) FeatureCache() int64 { return min(j.featureBytes(), int64(j.Spec.Workers.Features)<<20) }

// MemoryNote returns a message that states the memory needed per worker, for the minimum and the maximum number of
// workers. For a job that is planned for several machines, their number replaces the maximum. It returns "" for a job
// that needs less than a gigabyte and has no pretrained model.
func (j *Job) MemoryNote() string {
	s := j.Spec
	with := func(workers int) float64 {
		lanes := (s.Lanes + workers - 1) / workers
		return j.Memory(lanes) + float64(min(j.featureBytes()*int64(lanes)/int64(s.Lanes), int64(s.Workers.Features)<<20))
	}
	if len(s.Pretrained) == 0 && with(s.Workers.Min) < 1e9 {
		return ""
	}
	note := fmt.Sprintf("memory per worker: about %.1f GB", max(with(s.Workers.Min)/1e9, 0.1))
	most := s.Workers.Max
	if s.Scale != nil && s.Scale.Planned > s.Workers.Min {
		most = min(most, s.Scale.Planned)
	}
	if most > s.Workers.Min {
		note += fmt.Sprintf(" with %d, %.1f GB with %d workers", s.Workers.Min, max(with(most)/1e9, 0.1), most)
	}
	return note
}
