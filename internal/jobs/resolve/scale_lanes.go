package resolve

// These constants decide how many lanes (slices of the batch) a plan gives each machine. The scheduler can only move
// whole lanes. With one lane on each of eight machines, losing a machine doubles the time of a step. With four lanes
// each, it adds only a quarter. More lanes have a cost, however: every lane converts its own gradient to integers, and
// the sums of quantized gradients need more bits.
const (
	// maxLanesEach is the maximum number of lanes per machine. More lanes gain little.
	maxLanesEach = 4
	// minUnequalLane is the smallest lane size, in records, at which lanes may differ in size by one record.
	minUnequalLane = 4
	// maxSplitLanes is the largest number of lanes into which a plan splits a batch to save memory. It exceeds
	// draft.MaxLanes, which only limits the default, and costs one more bit of precision in the sum of the gradients.
	maxSplitLanes = 512
)

// fitWithSmallerLanes applies a variant's settings to the job and builds its network, as fit does. If the result needs
// too much memory, it doubles the number of lanes and tries again. It also returns the final number of lanes.
//
// A worker holds the activations of at least one lane. With long records, a fixed number of lanes would therefore keep
// the batch far below the size that the quality allows, and the workers would all-reduce more often than necessary.
func (p *planner) fitWithSmallerLanes(v variant) (j *Fitted, lanes int, ok bool) {
	// With local steps, each lane trains a model of its own, so the number of lanes affects the quality.
	maySplit := p.open("lanes") && v.machines > 1 && !v.local
	for ; ; v.lanes *= 2 {
		if j, ok = p.build(v); !ok || p.fitsMemory(j) {
			return j, v.lanes, ok
		}
		if !maySplit || 2*v.lanes > maxSplitLanes {
			return nil, 0, false
		}
	}
}

// hasEvenLanes reports whether the batch divides into lanes of nearly equal size, as the cost model assumes.
func hasEvenLanes(j *Fitted) bool {
	batch, lanes := j.Spec.GlobalBatch, j.Spec.Lanes
	return batch%lanes == 0 || batch >= minUnequalLane*lanes
}
