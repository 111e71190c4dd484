package resolve

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
)

// Release 0.7 gave mixed precision to fewer jobs.
const (
	// Every worker quantizes all trained weights in each step. One of mixedWorkers needs mixedTokens to repay that.
	mixedWorkers, mixedTokens = 8, 200
	// A step must gain minMixedGain where int8 products are only leastSpeedup times as fast.
	leastSpeedup, minMixedGain = 1.5, 1.1
)

// limitsMixed reports whether a job keeps those limits: it has the defaults of that release, or asks for its edition,
// which lacks the outlier channels that the probe assumes.
func limitsMixed(spec *job.Spec) bool {
	return defaults.Of(spec).Version.Table().LimitsMixed || spec.Has("edition") && !edition.OutlierChannels.In(spec.Edition)
}

// withinLimitsOf07 reports whether release 0.7 chose the mixed variant of a job.
func (j *Fitted) withinLimitsOf07(mixed *Fitted) bool {
	models := j.Spec.Pretrained
	families := []string{"bert", "distilbert", "roberta", "gpt2", "llama", "vit"}
	switch {
	case j.Spec.Contrastive(), len(models) > 1:
		return false
	case len(models) == 1 && !slices.Contains(families, models[0].Network.Family):
		return false
	case !hasMode(j.Spec, pretrained.LoRA) && mixed.Plan.Int8Weights() > 0: // the job itself freezes layers
		return false
	}
	return j.slowestStep() >= minMixedGain*mixed.slowestStep() && mixed.repaysQuantizing()
}

// repaysQuantizing reports whether each of the job's workers has enough tokens in a step.
func (j *Fitted) repaysQuantizing() bool {
	if j.Plan.MixedWeights() == 0 {
		return true
	}
	workers := mixedWorkers
	if s := j.Spec.Scale; j.Spec.NeedsPlan() { // the plan decides the batch
		c := newPlanner(j, *s).best()
		j, workers = c.job, max(workers, c.machines)
	} else if s != nil {
		workers = max(workers, s.Planned)
	}
	_, tokens := j.attention()
	records := float64(j.Sampler.EpochRecords()) / float64(j.StepsPerEpoch()*min(workers, j.Spec.Lanes))
	return records*tokens >= mixedTokens
}

// slowestStep returns the time of a step on a CPU that gains least from int8.
func (j *Fitted) slowestStep() float64 {
	return j.Cost().Step([]cost.Worker{{Int8MixedSpeedup: leastSpeedup, MixedSpeedup: leastSpeedup}}, cost.Link{}).Seconds()
}
