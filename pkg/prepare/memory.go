package prepare

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Sizes in a worker's memory, in bytes.
const (
	// maxActivations bounds the activations by default. Computing more lanes at once hardly gains speed.
	maxActivations = 768 << 20
	// processBytes is what a worker needs besides its trainer: the program, the buffers and the
	// shared-memory regions of the ring, and garbage.
	processBytes = 128 << 20
	// The scratch buffers of the kernels grow with the layers: allow a fraction of the trainer, up to maxScratch.
	scratchFraction = 0.125
	maxScratch      = 160 << 20
	// Each thread packs operands into buffers of its own: allow the same fraction, up to maxThreadScratch.
	maxThreadScratch = 6 << 20
)

// Rows returns the number of records that a worker with the given lanes computes at once, if it has
// enough memory. It accumulates gradients over groups of lanes if workers.records asks for that, or
// if the activations are large. The groups do not depend on the machine.
func (j *Job) Rows(lanes int) int {
	lane := j.laneRows()
	if j.Spec.Workers.Records > 0 || j.Plan.WholeBatch() != "" {
		return j.Spec.Workers.Rows(lane, lanes)
	}
	room := float64(maxActivations)
	if slices.ContainsFunc(j.Plan.Input().Features, func(f nn.Feature) bool { return f.Variable }) {
		room *= 2 // most sequences use only a part of their memory
	}
	if s := j.Spec.Scale; s != nil && s.Planned > 1 && j.Spec.Exact && lanes < j.Spec.Lanes {
		room *= 2 // the all-reduce overlaps only with the last group
	}
	fit := min(room/(j.Plan.Memory(lane, 1)-j.Plan.Memory(0, 1)), float64(j.Spec.Lanes))
	return lane * min(evenGroup(j.Spec.Lanes, int(fit)), lanes)
}

// RowsWithin is Rows for a worker that may use a number of bytes. It returns fewer rows if those
// would not leave a tenth of the bytes for the data, but at least those of one lane. That changes no
// bit in exact arithmetic. In fast arithmetic it would, so the rows stay.
func (j *Job) RowsWithin(lanes int, bytes float64) int {
	rows, lane := j.Rows(lanes), j.laneRows()
	if !j.Spec.Exact || j.Plan.WholeBatch() != "" || j.MemoryFor(rows, lanes) <= 0.9*bytes {
		return rows
	}
	state := j.MemoryFor(0, lanes)
	fit := max(float64(0.9*bytes)-state, 0) / (j.MemoryFor(lane, lanes) - state)
	return min(lane*evenGroup(lanes, int(fit)), rows)
}

// evenGroup returns the size of the groups if lanes are divided as evenly as possible into the
// fewest groups of at most a size, or of 1.
func evenGroup(lanes, size int) int {
	size = max(size, 1)
	groups := max((lanes+size-1)/size, 1)
	return (lanes + groups - 1) / groups
}

// laneRows returns the largest number of records in a lane.
func (j *Job) laneRows() int {
	rows := 1
	for _, s := range []*Split{j.Train, j.Test, j.Validation} {
		if s != nil {
			rows = max(rows, s.Dealer.MaxLaneCount())
		}
	}
	return rows
}

// Memory estimates the bytes that a worker with the given number of lanes uses, besides the data,
// if it has enough memory.
func (j *Job) Memory(lanes int) float64 { return j.MemoryFor(j.Rows(lanes), lanes) }

// MemoryFor is Memory for a worker that computes a number of records at once.
func (j *Job) MemoryFor(rows, lanes int) float64 {
	trainer := j.Plan.Memory(rows, lanes)
	bytes := processBytes + trainer + min(float64(scratchFraction*trainer), maxScratch)
	if j.scaling().RunsStart() {
		bytes += float64(4*j.Plan.Parameters()) + j.Plan.PredictMemory(j.laneRows())
	} else if len(j.Spec.Pretrained) > 0 || j.Start != nil { // the initial values of what is trained, until training begins
		bytes += float64(4 * j.Plan.Trained())
	}
	if j.Spec.Start.Optimizer { // likewise
		for _, t := range j.Plan.OptimizerTensors() {
			bytes += float64(4 * shapes.Size(t.Shape))
		}
	}
	return bytes
}

// ThreadMemory estimates the bytes that the threads of a worker need in addition to MemoryFor.
func (j *Job) ThreadMemory(threads int) float64 {
	packed := min(float64(scratchFraction*j.Plan.Memory(j.laneRows(), 1)), maxThreadScratch)
	return float64(float64(threads-1)*packed) + float64(float64(threads)*j.Plan.ThreadMemory())
}

// MinMemory estimates the fewest bytes with which a worker can train the given number of lanes.
func (j *Job) MinMemory(lanes int) float64 { return j.MemoryFor(j.RowsWithin(lanes, 0), lanes) }

// MemoryAdvice says how the job can need less memory on a worker.
func (j *Job) MemoryAdvice() string {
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

// featureBytes returns the size of the frozen layers' output for all records that are read in every epoch.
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

// FeatureCache returns the bytes that a worker with all lanes uses, at most, to cache the output of frozen layers.
func (j *Job) FeatureCache() int64 { return min(j.featureBytes(), int64(j.Spec.Workers.Features)<<20) }

// MemoryNote says how much memory each worker needs, with the fewest and the most workers. It is
// empty for a job that needs less than a gigabyte and has no pretrained model.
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
	if s.Workers.Max > s.Workers.Min {
		note += fmt.Sprintf(" with %d, %.1f GB with %d workers", s.Workers.Min, max(with(s.Workers.Max)/1e9, 0.1), s.Workers.Max)
	}
	return note
}
