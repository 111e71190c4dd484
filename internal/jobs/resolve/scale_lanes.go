package resolve

import "github.com/lockstep-ml/lockstep/internal/task/draft"

// These constants decide how many lanes (slices of the batch) a plan gives each machine. The scheduler can only move
// whole lanes. With one lane on each of eight machines, losing a machine doubles the time of a step. With four lanes
// each, it adds only a quarter. More lanes have a cost, however: every lane converts its own gradient to integers, and
// the sums of quantized gradients need more bits.
const (
	// absence is the fraction of all steps in which the planner assumes that one machine is missing.
	absence = 0.25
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
	maySplit := markOf(p.base.Spec).Version.Table().PlansSmallerLanes && p.open("lanes") && v.machines > 1 && !v.local
	for ; ; v.lanes *= 2 {
		if j, ok = p.build(v); !ok || p.fitsMemory(j) {
			return j, v.lanes, ok
		}
		if !maySplit || 2*v.lanes > maxSplitLanes {
			return nil, 0, false
		}
	}
}

// withMoreLanes divides the batch of a cluster plan into more slices (lanes) per machine if that shortens the expected
// training time. More lanes are easier to redistribute when a machine is missing. The number of machines and the
// gradient format stay the same, and the batch size is only rounded. A batch_norm that computes its statistics per lane
// still does so, over fewer records, but no fewer than setNorm allows.
func (p *planner) withMoreLanes(c choice) choice {
	if !p.open("lanes") || c.machines == 1 || c.local || !markOf(p.base.Spec).Version.Table().PlansLanes {
		return c
	}

	best, v := c, c.variant
	for v.lanes = 2 * c.machines; v.lanes <= min(maxLanesEach*c.machines, draft.MaxLanes); v.lanes += c.machines {
		if v.lanes <= c.lanes {
			continue
		}
		j, ok := p.fit(v)
		if !ok || j.normalizesBatch() != c.job.normalizesBatch() || !hasEvenLanes(j) {
			continue
		}
		more := choice{variant: v, job: j, seconds: p.variantSeconds(j, v.machines)}
		if minGain*p.expectedSeconds(more) < p.expectedSeconds(best) {
			best = more
		}
	}
	return best
}

// hasEvenLanes reports whether the batch divides into lanes of nearly equal size, as the cost model assumes.
func hasEvenLanes(j *Fitted) bool {
	batch, lanes := j.Spec.GlobalBatch, j.Spec.Lanes
	return batch%lanes == 0 || batch >= minUnequalLane*lanes
}

// expectedSeconds returns the expected training time of a plan if one of its machines is missing for a fraction of the
// steps (see absence).
func (p *planner) expectedSeconds(c choice) float64 {
	return float64((1-absence)*c.seconds) + float64(absence*p.variantSeconds(c.job, c.machines-1))
}
