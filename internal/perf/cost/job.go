// Package cost estimates how long a job takes on a set of workers, and how much memory they need. The scheduler,
// "lockstep validate" and "lockstep train" all use this model.
//
// # Terms
//
//	operation  the unit of work: the time of one floating-point operation in a large matrix product.
//	           Memory-bound work is counted as the number of operations that take the same time.
//	speed      operations per second of one thread: see package speed
//	lane       one of a job's fixed slices of every batch
//
// # Method
//
// The lanes are divided among the workers so that the last worker finishes as early as possible. If the lanes differ in
// length, a step takes at least as long as its longest lane. The all-reduce overlaps with the backward pass, and then
// every worker updates all parameters:
//
//	worker   |- forward -|- backward -|   wait   |- update -|
//	ring                   |---- all-reduce -----|
//
// With local steps (local SGD), every lane updates its own parameters in each step, and only the last step of a round
// has an all-reduce.
//
// # Limits
//
// The model assumes that all links are alike and can run at full bandwidth at the same time, and that the cores of a
// machine do not slow each other down. It ignores checkpoints and reading the data.
//
// # Cost
//
// [Job.Step] takes about a microsecond per worker. It reads no clock and does no I/O.
package cost

import "time"

// Job describes the computation, communication and memory that a job needs. It is plain data that can be stored as
// JSON. The zero value means that the cost is unknown, and is treated as taking no time and no memory.
type Job struct {
	Lanes int `json:"lanes"`
	Steps int `json:"steps"`
	// LocalSteps is the number of steps per all-reduce; 0 means 1.
	LocalSteps int `json:"local_steps,omitempty"`

	// Forward and Backward are the numbers of operations in the forward and backward pass of one step, for the whole
	// batch. They are averages over the job, so cached features count only in the first epoch. Records are assumed to
	// have their mean length.
	Forward  float64 `json:"forward"`
	Backward float64 `json:"backward"`
	// Cached is the part of the forward pass, in operations, that is spent in frozen layers whose output the workers
	// cache.
	Cached float64 `json:"cached,omitempty"`
	// Prefix is the part of Forward and Backward that every worker repeats, because it belongs to a prompt that the
	// records share.
	Prefix Prefix `json:"prefix,omitzero" log:"8"`
	// Int8, Int8Mixed and Mixed are the fractions of the forward and backward work that run in the quantized kernels
	// GemmInt8, GemmInt8Mixed and GemmMixed of package tensor. The fields Forward and Backward count this work as if it
	// ran in float32. During evaluation, the Int8 and Int8Mixed work runs in GemmInt8, and the Mixed work in float32.
	Int8      float64 `json:"int8,omitempty"`
	Int8Mixed float64 `json:"int8_mixed,omitempty"`
	Mixed     float64 `json:"mixed,omitempty"`
	// FloatEvaluation means that the Int8 and Int8Mixed work also runs in float32 during evaluation.
	FloatEvaluation bool `json:"float_evaluation,omitzero" log:"8"`
	// LongestLane is the ratio of the work in a step's longest lane (batch slice) to the work in an average lane. It
	// exceeds 1 if records differ in length. 0 means 1.
	LongestLane float64 `json:"longest_lane,omitempty"`
	// Update is the number of operations in the optimizer update, which every worker performs in full after an
	// all-reduce.
	Update float64 `json:"update"`
	// Divided is the number of additional optimizer operations that the workers can split among themselves, namely the
	// iterations of Muon. Indivisible is the largest piece of that work that cannot be split further. After splitting
	// it, the workers must all-gather GatherBytes bytes. If that takes longer than it saves, every worker computes
	// everything instead. With local steps, all three fields are 0 and the iterations are counted in Backward.
	Divided     float64 `json:"divided,omitempty"`
	Indivisible float64 `json:"indivisible,omitempty"`
	GatherBytes float64 `json:"gather_bytes,omitempty"`
	// Evaluation is the total number of operations in all evaluations of the job.
	Evaluation float64 `json:"evaluation,omitempty"`
	// CachedEvaluation is the part of Evaluation that is spent in frozen layers whose output the workers cache.
	CachedEvaluation float64 `json:"cached_evaluation,omitempty"`
	// Kernels is the number of times per step that a worker divides work among its threads.
	Kernels int `json:"kernels"`

	// Bytes is the size of the gradient vector in one all-reduce.
	Bytes float64 `json:"bytes"`
	// Packed is the number of gradient elements that are bit-packed for the all-reduce, which costs CPU time.
	Packed float64 `json:"packed,omitempty"`
	// FewGradients is true if computing the parameters' gradients is a small part of a step, as with LoRA. Quantizing
	// them then leaves the threads as efficient as before. Only the planner sets this field, so it is not stored.
	FewGradients bool `json:"-"`
	// LastPass is the fraction of a worker's records that it computes in its last pass, which alone overlaps with the
	// all-reduce. 0 means 1. Only the planner sets this field, so it is not stored.
	LastPass float64 `json:"-"`
	// Exchanges is the number of small additional all-reduces per step, as for the statistics of batch_norm. With local
	// steps, it is the number per round of steps.
	Exchanges int `json:"exchanges,omitempty"`
	// ExchangeBytes is the total size of the vectors in the small additional all-reduces that Exchanges counts.
	ExchangeBytes float64 `json:"exchange_bytes,omitempty"`
	// FirstBytes is the total size of the records that the workers must fetch before the first step.
	FirstBytes float64 `json:"first_bytes,omitempty"`
	// StateBytes is the size of the trainable state, which a joining worker copies and a checkpoint holds.
	StateBytes float64 `json:"state_bytes"`

	Memory Memory `json:"memory"`
	// Plan describes the cluster for which the job's settings were chosen. It is zero if the job file has no "scale"
	// section.
	Plan Plan `json:"plan,omitzero"`
}

// Plan describes a planned cluster by its number of machines, and the bandwidth and one-way latency of the links
// between them.
type Plan struct {
	Machines      int           `json:"machines"`
	BitsPerSecond float64       `json:"bits_per_second"`
	Latency       time.Duration `json:"latency"`
}

// Memory describes the minimum memory that a worker needs to train a job, not counting the data.
type Memory struct {
	// ByLanes lists the memory that a single-threaded worker needs, in ascending order of its number of lanes (batch
	// slices). There is an entry for every lane count that the busiest worker can have when the lanes are divided
	// evenly.
	ByLanes []LaneMemory `json:"by_lanes,omitempty"`
	// PerThread is the number of bytes that each additional thread needs.
	PerThread float64 `json:"per_thread,omitempty"`
}

// LaneMemory is the memory, in bytes, that is enough for computing up to the given number of lanes (batch slices).
type LaneMemory struct {
	Lanes int     `json:"lanes"`
	Bytes float64 `json:"bytes"`
}

// NewMemory builds the memory table for a job with the given number of lanes (batch slices). The callback returns the
// bytes that a single-threaded worker needs for a number of lanes, and is called at most 2√lanes times.
func NewMemory(lanes int, need func(lanes int) float64, perThread float64) Memory {
	m, last := Memory{PerThread: perThread}, 0
	for workers := lanes; workers >= 1; workers-- {
		if own := (lanes + workers - 1) / workers; own > last {
			m.ByLanes, last = append(m.ByLanes, LaneMemory{own, need(own)}), own
		}
	}
	return m
}

// Need returns the bytes of memory that a worker needs for the given numbers of lanes (batch slices) and threads. A
// lane count that is not in ByLanes is rounded up to the next entry.
func (m Memory) Need(lanes, threads int) float64 {
	var bytes float64
	for _, entry := range m.ByLanes {
		bytes = entry.Bytes
		if entry.Lanes >= lanes {
			break
		}
	}
	return bytes + float64(float64(max(threads, 1)-1)*m.PerThread)
}

// MaxLanes returns the largest number of lanes (batch slices) that fit into the given bytes of memory. It returns 0 if
// not even one lane fits, or if the memory requirement is unknown.
func (m Memory) MaxLanes(bytes float64, threads int) (lanes int) {
	for _, entry := range m.ByLanes {
		if m.Need(entry.Lanes, threads) > bytes {
			break
		}
		lanes = entry.Lanes
	}
	return lanes
}
