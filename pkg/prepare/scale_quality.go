package prepare

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
)

// What a variant needs to reach the quality of the one-machine job. bench/results/quality.md has the evidence:
// train its rows again after a change. No plan has local steps, because they missed that quality.
const (
	// A job of S steps needs at least √S times one of these at any batch.
	criticalScratch, criticalFineTuning = 9, 2
	// freeStretch is the stretch up to which a job loses too little to need more records.
	freeStretch = 1.05
	// maxGrowth bounds the factor of the batch.
	maxGrowth = 64
	// maxScaledRateGrowth is maxRateGrowth for the plan, which also lengthens the warm-up.
	maxScaledRateGrowth = 8
	// minScaledWarmup times the root of the batch's factor is the least fraction of the steps that the warm-up takes.
	minScaledWarmup = 0.025
	// normRecords is the number of records in a lane that suffice for the statistics of batch_norm.
	normRecords = 32
	// int4Variance is the factor by which gradients of 4 bits raise the variance of a step.
	int4Variance = 1.12
)

// stretch is size.stretch for a variant whose batch has grown by a factor. Steps and records trade against each
// other as in McCandlish et al. (2018): steps = fewest + (those of the small batch - fewest) / growth. The critical
// batch, at which the records double, grows with the root of the job's length, as in Zhang et al. (2024).
func (p *planner) stretch(growth float64, gradients string) float64 {
	steps, _ := p.base.Length()
	critical := float64(criticalScratch)
	if p.fineTunes() {
		critical = criticalFineTuning
	}
	if !p.open("lr") { // without a higher rate, fewer steps learn less
		critical *= 4
	}
	if gradients == "int4" {
		growth = float64(growth * int4Variance)
	}
	return 1 + float64((growth-1)*min(critical/math.Sqrt(float64(steps)), 1))
}

// fineTunes reports whether the job changes a pretrained model.
func (p *planner) fineTunes() bool {
	return slices.ContainsFunc(p.base.Spec.Pretrained, func(m job.Pretrained) bool { return m.Mode != pretrained.Frozen })
}
