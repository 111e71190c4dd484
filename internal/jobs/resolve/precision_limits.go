package resolve

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Release 0.7 chose mixed precision only within the following limits. Jobs of that version still follow them.
const (
	// Every worker quantizes all trained weights in each step. That pays off only if each worker gets at least
	// mixedTokens tokens per step, assuming mixedWorkers workers.
	mixedWorkers, mixedTokens = 8, 200
	// A step must become minMixedGain times as fast, even on a CPU where int8 products are only leastSpeedup times as
	// fast as float32.
	leastSpeedup, minMixedGain = 1.5, 1.1
)

// limitsMixed reports whether the job chooses its precision by the limits of release 0.7. That is the case if it has
// that release's defaults. It is also the case if it asks for that release's numerics, which lack the handling of
// outlier channels that the gradient probe assumes.
func limitsMixed(spec *job.Spec) bool {
	return defaults.Of(spec).Version.Table().LimitsMixed || spec.Has("edition") && !edition.OutlierChannels.In(spec.Edition)
}

// withinLimitsOf07 reports whether release 0.7 would have chosen mixed precision for the job. The argument is the same
// job with mixed precision turned on.
func (j *Fitted) withinLimitsOf07(mixed *Fitted) bool {
	models := j.Spec.Pretrained
	families := []string{"bert", "distilbert", "roberta", "gpt2", "llama", "vit"}
	switch {
	case j.Spec.Contrastive(), len(models) > 1:
		return false
	case len(models) == 1 && !slices.Contains(families, models[0].Network.Family):
		return false
	// The job freezes some layers by other means than LoRA.
	case !hasMode(j.Spec, pretrained.LoRA) && mixed.Plan.Int8Weights() > 0:
		return false
	}
	return j.slowestStep() >= minMixedGain*mixed.slowestStep() && mixed.repaysQuantizing()
}

// repaysQuantizing reports whether each worker processes enough tokens per step to make up for the cost of quantizing
// the weights.
func (j *Fitted) repaysQuantizing() bool {
	if j.Plan.MixedWeights() == 0 {
		return true
	}
	workers := mixedWorkers
	if s := j.Spec.Scale; j.Spec.NeedsPlan() { // The cluster plan will change the batch size, so use the planned job.
		c := newPlanner(j, *s).best()
		j, workers = c.job, max(workers, c.machines)
	} else if s != nil {
		workers = max(workers, s.Planned)
	}
	_, tokens := j.attention()
	records := float64(j.Sampler.EpochRecords()) / float64(j.StepsPerEpoch()*min(workers, j.Spec.Lanes))
	return records*tokens >= mixedTokens
}

// slowestStep returns the estimated seconds per step on a CPU that gains the least from int8 products.
func (j *Fitted) slowestStep() float64 {
	return j.Cost().Step([]cost.Worker{{Int8MixedSpeedup: leastSpeedup, MixedSpeedup: leastSpeedup}}, cost.Link{}).Seconds()
}
