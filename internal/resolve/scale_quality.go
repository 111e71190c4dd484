package resolve

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
)

// What a variant needs to reach the quality of the one-machine job. bench/results/plans.md and scaling.md have the evidence:
// train their rows again after a change. Only Muon gets local steps, because Adam and SGD missed that quality with them. Only
// their rounds and full fine-tuning get 4 bits: from scratch, the small gradients of a single step underflow in them.
const (
	// A job of S steps needs at least √S times one of these at any batch.
	criticalScratch, criticalSGD, criticalAdam, criticalMuon, criticalFineTuning = 9, 7, 4, 3, 2
	// Adam's betas and the held part of a cosine schedule, for a batch that has grown. criticalAdam needs them.
	scaledBeta1, scaledBeta2, scaledHold = 0.8, 0.95, draft.Hold
	// freeStretch is the stretch up to which a job loses too little to need more records.
	freeStretch = 1.05
	// maxGrowth bounds the factor of the batch.
	maxGrowth = 64
	// minScaledWarmup times the root of the batch's factor is the least fraction of the steps that the warm-up takes.
	minScaledWarmup = 0.025
	// normRecords is the number of records in a lane that suffice for the statistics of batch_norm.
	normRecords = 32
	// Below these steps, more epochs do not make up for a larger batch: in fine-tuning, in a job that has Muon,
	// and for models of tables and heads on frozen models.
	minTuningSteps, minMuonSteps, minShallowSteps = 250, 400, 4000
)

// stretch is size.stretch for a variant whose batch has grown by a factor. Steps and records trade against each
// other as in McCandlish et al. (2018): steps = fewest + (those of the small batch - fewest) / growth. The critical
// batch, at which the records double, grows with the root of the job's length, as in Zhang et al. (2024).
func (p *planner) stretch(growth float64) float64 {
	if p.tunesWithMuon() {
		return 1
	}

	steps, _ := p.base.Length()
	critical := float64(criticalScratch)
	switch {
	case p.fineTunes():
		critical = criticalFineTuning
	case p.hasMuon() && p.suitsMuon():
		critical = criticalMuon
	case p.suitsLargeBatches() && p.base.Spec.Net.Schedule.Fields["hold"] == nil: // a job that holds its rate has that gain already
		critical = criticalAdam
	case p.base.Spec.Net.Optimizer.Kind == "sgd":
		critical = criticalSGD
	}
	if !p.raisesRate() { // without a higher rate, fewer steps learn less
		critical *= 4
	}
	return p.records * (1 + float64((growth-1)*min(critical/math.Sqrt(p.records*float64(steps)), 1)))
}

// maxRateGrowth returns the factor of the batch up to which the learning rate follows it. A held rate is higher
// on average, and a job from scratch is often tuned to nearly the highest rate that is stable.
func (p *planner) maxRateGrowth() float64 {
	if p.tunesWithMuon() {
		return maxTuningGrowth
	}
	if (p.suitsLargeBatches() || p.hasMuon()) && !p.fineTunes() {
		return 4
	}
	return 8
}

// suitsLargeBatches reports whether the job has Adam or Muon with a cosine schedule, and lets the plan give them lower
// betas and a held rate. Values that the job names stay, so they must be as good.
func (p *planner) suitsLargeBatches() bool {
	optimizer, schedule := p.base.Spec.Net.Optimizer, p.base.Spec.Net.Schedule
	atMost := func(beta string, limit float64) bool {
		return optimizer.Fields[beta] == nil || number("optimizer", optimizer, beta) <= limit
	}
	return (optimizer.Kind == "adam" || optimizer.Kind == "adamw" || p.hasMuon()) && schedule.Kind == "cosine" && p.open("lr") && p.open("warmup") &&
		atMost("beta1", scaledBeta1) && atMost("beta2", scaledBeta2) &&
		(schedule.Fields["hold"] == nil || number("schedule", schedule, "hold") >= scaledHold)
}

// fineTunes reports whether the job changes a pretrained model.
func (p *planner) fineTunes() bool {
	return slices.ContainsFunc(p.base.Spec.Pretrained, func(m job.Pretrained) bool { return m.Mode != pretrained.Frozen })
}

// fewestSteps returns the steps that a variant needs with a batch. After a switch to Muon, a job from scratch has only
// to reach the quality of its own optimizer.
func (p *planner) fewestSteps(batch int) int {
	switch {
	case p.tunesWithMuon():
		return minMuonTuningSteps
	case p.switched:
		return 0
	}
	return fewestSteps(p.base.Spec, batch)
}

// fewestSteps returns the steps that a job needs with its own optimizer and another batch, however many epochs it gets.
func fewestSteps(base *job.Spec, batch int) int {
	has := func(mode pretrained.Mode) bool {
		return slices.ContainsFunc(base.Pretrained, func(m job.Pretrained) bool { return m.Mode == mode })
	}
	_, table := base.Data.Options.(*dataset.CSV)

	switch {
	case batch <= base.GlobalBatch:
		return 0
	case has(pretrained.Full), has(pretrained.LoRA) && batch > 2*base.GlobalBatch:
		return minTuningSteps
	case has(pretrained.LoRA):
		return 0
	case table, has(pretrained.Frozen):
		return minShallowSteps
	case base.Net.Optimizer.Kind == "muon":
		return minMuonSteps
	}
	return 0
}

// qualityRisk says what the batch of a choice risks by the rules of versions before 0.9, or "".
func (c *choice) qualityRisk() string {
	from, to := c.base.Spec.GlobalBatch, c.job.Spec.GlobalBatch
	steps, _ := c.job.Length()
	fewest := fewestSteps(c.base.Spec, to)
	if markOf(c.base.Spec).Version.Table().PlansCounters || fewest != minTuningSteps && steps >= fewest {
		return ""
	}
	return fmt.Sprintf("it raises global_batch from %d to %d and leaves %d steps, without the limits of version 0.9", from, to, steps)
}

// qualityWarnings says what a plan risks.
func (c *choice) qualityWarnings() []dataset.Warning {
	if c.qualityRisk() == "" {
		return nil
	}
	return []dataset.Warning{{Field: "scale", Message: fmt.Sprintf("may lose quality: %s; to keep the batch, use %s and leave it out of scale.adjust",
		c.qualityRisk(), remedy.Set("global_batch", c.base.Spec.GlobalBatch))}}
}
