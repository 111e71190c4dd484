package prepare

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
)

// The default precision depends on the job alone, so it is mixed only where that gains on CPUs without int8
// instructions too. bench/results/mixed.md has the measurements.
const (
	minMixedWidth = 384 // of attention
	// Every worker quantizes all trained weights in each step. One of mixedWorkers needs minMixedTokens to repay that.
	mixedWorkers, minMixedTokens = 8, 200
	// A step must gain minMixedGain where int8 products are only leastSpeedup times as fast.
	leastSpeedup, minMixedGain = 1.5, 1.1
)

// leavesPrecisionOpen reports whether resolving chooses the precision of a pinned job.
func leavesPrecisionOpen(spec *job.Spec) bool {
	switch {
	case spec.Has("precision"), spec.Start.Weights != "": // it continues a model, or a PyTorch module
		return false
	case len(spec.Pretrained) == 0:
		return spec.NeedsPlan() && len(spec.Scale.Adjust) > 0
	}
	return !isResolved(spec)
}

// isResolved reports whether a job with pretrained models has its defaults already, perhaps those of an earlier release.
func isResolved(spec *job.Spec) bool {
	return spec.Has("groups") && spec.Has("optimizer") && spec.Has("global_batch") && spec.Has("lanes")
}

// plannedWithPrecision is planned, in mixed precision if that is the job's default.
func (j *Job) plannedWithPrecision(data dataset.Manifests) (*Job, error) {
	if mixed := j.inMixedPrecision(data); mixed != nil {
		if plan, err := mixed.planned(data); err == nil && plan.repaysQuantizing() {
			plan.choseMixed = true
			return plan, nil
		}
	}
	return j.planned(data)
}

// inMixedPrecision returns the job in mixed precision, or nil if its quality is unmeasured or one worker would gain too little.
func (j *Job) inMixedPrecision(data dataset.Manifests) *Job {
	if width, _ := j.attention(); width < minMixedWidth || !keepsQualityInMixed(j.Spec) {
		return nil
	}
	spec, err := j.Spec.With(job.Setting{Path: "precision", Value: "mixed"})
	if err != nil {
		return nil
	}
	mixed, err := fit(spec, j.Root, data)
	if err != nil || j.slowestStep() < minMixedGain*mixed.slowestStep() { // another setting may rule it out
		return nil
	}
	if lora := len(spec.Pretrained) > 0 && spec.Pretrained[0].Mode == pretrained.LoRA; !lora && mixed.Plan.Int8Weights() > 0 {
		return nil // the job itself freezes layers
	}
	return mixed
}

// keepsQualityInMixed reports whether such jobs were measured to learn as well as in float32. That depends on the
// outlier features of a family's published weights.
func keepsQualityInMixed(spec *job.Spec) bool {
	families := []string{"bert", "distilbert", "roberta", "gpt2", "llama", "vit"}
	return !spec.Contrastive() && len(spec.Pretrained) <= 1 && !slices.ContainsFunc(spec.Pretrained, func(p job.Pretrained) bool {
		return p.Mode == pretrained.Frozen || !slices.Contains(families, p.Network.Family)
	})
}

// repaysQuantizing reports whether each of the job's workers has enough tokens in a step.
func (j *Job) repaysQuantizing() bool {
	workers := mixedWorkers
	if s := j.Spec.Scale; s != nil {
		workers = max(workers, s.Planned)
	}
	_, tokens := j.attention()
	records := float64(j.Train.Dealer.EpochRecords()) / float64(j.StepsPerEpoch()*min(workers, j.Spec.Lanes))
	return j.Plan.MixedWeights() == 0 || records*tokens >= minMixedTokens
}

// attention returns the width of the narrowest attention layer, or 0, and the mean number of tokens in a record.
func (j *Job) attention() (width int, tokens float64) {
	for _, layer := range j.Plan.Table() {
		if slices.Contains([]string{"attention", "dot_product_attention"}, layer.Kind) && len(layer.Output) == 2 && (width == 0 || layer.Output[1] < width) {
			tokens, width = float64(layer.Output[0]), layer.Output[1]
		}
	}
	for _, mean := range meanLengths(j.Train.Manifest) {
		tokens = min(tokens, mean)
	}
	return width, tokens
}

// slowestStep returns the time of a step on a CPU that gains least from int8.
func (j *Job) slowestStep() float64 {
	return j.Cost().Step([]cost.Worker{{Int8MixedSpeedup: leastSpeedup, MixedSpeedup: leastSpeedup}}, cost.Link{}).Seconds()
}

// PrecisionNote says that resolving has chosen mixed precision; "" if it has not.
func (j *Job) PrecisionNote() string {
	if !j.choseMixed {
		return ""
	}
	effect := "trains this network faster with int8 products"
	if j.Plan.Int8Weights() > 0 {
		effect = "is faster: the frozen weights are multiplied in int8, also in predictions"
	}
	return "precision: mixed, which " + effect + "; --set precision=float32 turns that off"
}
