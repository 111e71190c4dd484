package resolve

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// These constants describe what a variant with a larger batch needs to reach the model quality of the one-machine job.
// The evidence is in bench/results/plans.md and cluster-scaling.md. Run those benchmarks again after a change.
//
// Only Muon gets local steps, because Adam and SGD missed the quality with them. 4-bit gradients are used only with
// local steps and in full fine-tuning. When training from scratch, the small gradients of a single step would underflow
// in 4 bits.
const (
	// A job that takes S steps on one machine needs at least c·√S steps however large its batch becomes. These are the
	// values of c for the different kinds of training.
	criticalScratch, criticalSGD, criticalAdam, criticalMuon, criticalFineTuning = 9, 7, 4, 3, 2
	// A job whose batch is enlarged for a cluster gets these values for Adam's two betas, and for the fraction of a
	// cosine schedule that stays at the full learning rate. The estimate of the minimum steps for Adam (criticalAdam)
	// is valid only with these values.
	scaledBeta1, scaledBeta2, scaledHold = 0.8, 0.95, draft.Hold
	// freeStretch is a tolerance for the training length. If a larger batch would need at most this many times as many
	// records, the job is not lengthened, because it loses very little quality.
	freeStretch = 1.05
	// maxGrowth is the largest factor by which a plan may increase the batch size.
	maxGrowth = 64
	// minScaledWarmup sets the minimum warm-up. If the batch has grown by a factor g, the warm-up takes at least
	// minScaledWarmup·√g of the steps.
	minScaledWarmup = 0.025
	// normRecords is the number of records that is enough for reliable batch_norm statistics within one lane (slice of
	// the batch).
	normRecords = 32
	// A plan with a larger batch must keep at least this many steps, because below that, more epochs do not restore the
	// quality. The three limits apply to fine-tuning, to jobs that use Muon, and to models for tables or heads on
	// frozen models.
	minTuningSteps, minMuonSteps, minShallowSteps = 250, 400, 4000
)

// stretch returns how many times as many records a job must train on to keep its quality when its batch is enlarged by
// the given factor. It is the planner's counterpart of draft.Size.stretch.
//
// Steps and records trade off as in McCandlish et al. (2018): steps = minSteps + (smallBatchSteps - minSteps) / growth.
// The critical batch size, at which twice as many records are needed, grows with the square root of the job's length,
// as in Zhang et al. (2024).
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
	// The estimate for Adam (criticalAdam) includes the gain from holding the learning rate constant before it decays.
	// A job that already does so cannot gain that again, so it does not qualify.
	case p.suitsLargeBatches() && p.base.Spec.Net.Schedule.Fields["hold"] == nil:
		critical = criticalAdam
	case p.base.Spec.Net.Optimizer.Kind == "sgd":
		critical = criticalSGD
	}
	if !p.raisesRate() { // If the learning rate cannot be raised, fewer steps make less progress.
		critical *= 4
	}
	return p.records * (1 + float64((growth-1)*min(critical/math.Sqrt(p.records*float64(steps)), 1)))
}

// maxRateGrowth returns the largest batch growth factor for which the learning rate is still scaled up. The limit is
// lower for jobs that train from scratch and hold their rate constant before decaying it. Such a rate is higher on
// average, and is often tuned close to the highest stable rate.
func (p *planner) maxRateGrowth() float64 {
	if p.tunesWithMuon() {
		return maxTuningGrowth
	}
	if (p.suitsLargeBatches() || p.hasMuon()) && !p.fineTunes() {
		return 4
	}
	return 8
}

// suitsLargeBatches reports whether the job can use the optimizer settings for large batches: lower betas, and a
// learning rate that is held constant before it decays. That requires Adam or Muon with a cosine schedule. If the job
// specifies these settings itself, they are kept, so they must suit large batches at least as well as the planner's
// values.
func (p *planner) suitsLargeBatches() bool {
	optimizer, schedule := p.base.Spec.Net.Optimizer, p.base.Spec.Net.Schedule
	atMost := func(beta string, limit float64) bool {
		return optimizer.Fields[beta] == nil || number("optimizer", optimizer, beta) <= limit
	}
	return (optimizer.Kind == "adam" || optimizer.Kind == "adamw" || p.hasMuon()) && schedule.Kind == "cosine" && p.open("lr") && p.open("warmup") &&
		atMost("beta1", scaledBeta1) && atMost("beta2", scaledBeta2) &&
		(schedule.Fields["hold"] == nil || number("schedule", schedule, "hold") >= scaledHold)
}

// fineTunes reports whether the job has a pretrained model that is not frozen.
func (p *planner) fineTunes() bool {
	return slices.ContainsFunc(p.base.Spec.Pretrained, func(m job.Pretrained) bool { return m.Mode != pretrained.Frozen })
}

// fewestSteps returns the minimum number of steps that the job needs with the given batch size. There is no minimum if
// the job trains from scratch and the planner has switched it to Muon, because it then only has to match the quality of
// its original optimizer.
func (p *planner) fewestSteps(batch int) int {
	switch {
	case p.tunesWithMuon():
		return minMuonTuningSteps
	case p.switched:
		return 0
	}
	return fewestSteps(p.base.Spec, batch)
}

// fewestSteps returns the minimum number of steps that a job needs with its own optimizer and the given batch size,
// regardless of the number of epochs. It returns 0 if there is no minimum.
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
