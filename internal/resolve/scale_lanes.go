package resolve

import "github.com/lockstep-ml/lockstep/internal/task/draft"

// The scheduler moves whole lanes. With one lane on each of eight machines, the loss of a machine doubles the time of
// a step; with four, it adds a quarter. But every lane converts its own gradient, and quantized sums need more bits.
const (
	// absence is the fraction of its steps in which a plan expects that one machine is missing.
	absence = 0.25
	// maxLanesEach bounds the lanes of a machine. More gain little.
	maxLanesEach = 4
	// Lanes may differ by a record if they have at least minUnequalLane.
	minUnequalLane = 4
)

// withMoreLanes returns a choice with as many lanes for each machine as shorten its expected time.
// Its machines and gradients stay, and the batch is only rounded. A batch_norm over each lane stays so: it covers
// fewer records then, but no fewer than setNorm allows.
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
		more := choice{variant: v, job: j, seconds: p.seconds(j.Cost(), v.machines)}
		if minGain*p.expectedSeconds(more) < p.expectedSeconds(best) {
			best = more
		}
	}
	return best
}

// hasEvenLanes reports whether the lanes of a job have about as many records each, as the cost model assumes.
func hasEvenLanes(j *Fitted) bool {
	batch, lanes := j.Spec.GlobalBatch, j.Spec.Lanes
	return batch%lanes == 0 || batch >= minUnequalLane*lanes
}

// expectedSeconds returns the time of a choice if a machine is sometimes missing.
func (p *planner) expectedSeconds(c choice) float64 {
	return float64((1-absence)*c.seconds) + float64(absence*p.seconds(c.job.Cost(), c.machines-1))
}
