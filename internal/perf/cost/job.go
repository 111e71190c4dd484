// Package cost estimates how long a job takes on a set of workers, and how much memory they need.
// The scheduler, "lockstep validate" and "lockstep train" all use this model.
//
// # Terms
//
//	operation  the unit of work: the time of one floating-point operation in a large matrix product.
//	           Work that is bound by memory counts as the operations that take as long.
//	speed      operations per second of one thread: see package speed
//
// # Method
//
// The lanes are divided among the workers so that the last one finishes as early as possible. If they
// differ in length, a step takes at least as long as its longest lane. The all-reduce overlaps with the
// backward pass, and then every worker updates all parameters:
//
//	worker   |- forward -|- backward -|   wait   |- update -|
//	ring                   |---- all-reduce -----|
//
// With local steps, every lane has an update of its own in each step, and only the last step of a
// round has an all-reduce.
//
// # Limits
//
// All links are alike and reach their rate at the same time. The cores of a machine do not slow each
// other. Checkpoints and reading the data are left out.
//
// # Cost
//
// [Job.Step] takes about a microsecond for each worker. It reads no clock and does no I/O.
package cost

import "time"

// Job describes what a job costs. It is plain data that survives JSON. The zero value means that
// the cost is unknown: its steps take no time and need no memory.
type Job struct {
	Lanes int `json:"lanes"`
	Steps int `json:"steps"`
	// LocalSteps is the number of steps per all-reduce; 0 means 1.
	LocalSteps int `json:"local_steps,omitempty"`

	// Forward and Backward are the operations of a step, in all lanes together. They are means over the
	// job, so cached features count only in the first epoch. Records have their mean length.
	Forward  float64 `json:"forward"`
	Backward float64 `json:"backward"`
	// Cached is the part of Forward that is in frozen layers whose output workers cache.
	Cached float64 `json:"cached,omitempty"`
	// Int8, Int8Mixed and Mixed are the fractions of Forward and Backward that are in tensor's GemmInt8, GemmInt8Mixed
	// and GemmMixed. Those count as if they were float32. Evaluation computes the first two by GemmInt8, and the third in float32.
	Int8      float64 `json:"int8,omitempty"`
	Int8Mixed float64 `json:"int8_mixed,omitempty"`
	Mixed     float64 `json:"mixed,omitempty"`
	// LongestLane is the work of a step's longest lane over that of its mean lane, if records differ in length; 0 means 1.
	LongestLane float64 `json:"longest_lane,omitempty"`
	// Update is the operations that every worker repeats after an all-reduce.
	Update float64 `json:"update"`
	// Divided is the operations of an update that workers can divide among them, besides Update: the iterations of Muon.
	// Indivisible is the largest piece of it. Workers that divide it then all-gather GatherBytes; if that takes longer
	// than it saves, each computes all. With local steps the three are 0, and the iterations are part of Backward.
	Divided     float64 `json:"divided,omitempty"`
	Indivisible float64 `json:"indivisible,omitempty"`
	GatherBytes float64 `json:"gather_bytes,omitempty"`
	// Evaluation is the operations of all evaluations of the job.
	Evaluation float64 `json:"evaluation,omitempty"`
	// CachedEvaluation is the part of Evaluation that is in those frozen layers.
	CachedEvaluation float64 `json:"cached_evaluation,omitempty"`
	// Kernels is the number of times per step that a worker divides work among its threads.
	Kernels int `json:"kernels"`

	// Bytes is the size of the vector of one all-reduce.
	Bytes float64 `json:"bytes"`
	// Packed is the number of elements in it that are packed, which takes CPU time.
	Packed float64 `json:"packed,omitempty"`
	// Exchanges is the number of short all-reduces that a step waits for besides, as for batch_norm; with local steps, a round.
	Exchanges int `json:"exchanges,omitempty"`
	// ExchangeBytes is the size of their vectors together.
	ExchangeBytes float64 `json:"exchange_bytes,omitempty"`
	// FirstBytes is the size of the records that the workers together fetch before the first step.
	FirstBytes float64 `json:"first_bytes,omitempty"`
	// StateBytes is the size of the trainable state: what a joining worker copies, and a checkpoint holds.
	StateBytes float64 `json:"state_bytes"`

	Memory Memory `json:"memory"`
	// Plan is the cluster that the job's settings were chosen for; zero if it has no field scale.
	Plan Plan `json:"plan,omitzero"`
}

// Plan is a number of machines, and the links between them as in Link.
type Plan struct {
	Machines      int           `json:"machines"`
	BitsPerSecond float64       `json:"bits_per_second"`
	Latency       time.Duration `json:"latency"`
}

// Memory is the least memory with which a worker can train a job, besides the data.
type Memory struct {
	// ByLanes is for workers with one thread, by ascending number of lanes. It covers every number that
	// the busiest worker has if the lanes are divided evenly.
	ByLanes []LaneMemory `json:"by_lanes,omitempty"`
	// PerThread is the bytes that each further thread needs.
	PerThread float64 `json:"per_thread,omitempty"`
}

// LaneMemory is the bytes that suffice for up to a number of lanes.
type LaneMemory struct {
	Lanes int     `json:"lanes"`
	Bytes float64 `json:"bytes"`
}

// NewMemory tabulates the bytes that a worker with one thread needs for a number of lanes, for a job with
// the given lanes. It calls need at most 2√lanes times.
func NewMemory(lanes int, need func(lanes int) float64, perThread float64) Memory {
	m, last := Memory{PerThread: perThread}, 0
	for workers := lanes; workers >= 1; workers-- {
		if own := (lanes + workers - 1) / workers; own > last {
			m.ByLanes, last = append(m.ByLanes, LaneMemory{own, need(own)}), own
		}
	}
	return m
}

// Need returns the bytes that a worker needs for a number of lanes. It is exact for the numbers in
// ByLanes, and rounds others up to the next of those.
func (m Memory) Need(lanes, threads int) float64 {
	var bytes float64
	for _, entry := range m.ByLanes {
		if bytes = entry.Bytes; entry.Lanes >= lanes {
			break
		}
	}
	return bytes + float64(float64(max(threads, 1)-1)*m.PerThread)
}

// MaxLanes returns the largest number of lanes for which Need is at most a number of bytes. It is 0 if
// not even one lane fits, or if the need is unknown.
func (m Memory) MaxLanes(bytes float64, threads int) (lanes int) {
	for _, entry := range m.ByLanes {
		if m.Need(entry.Lanes, threads) > bytes {
			break
		}
		lanes = entry.Lanes
	}
	return lanes
}
