package prepare

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/cost"
	"github.com/lockstep-ml/lockstep/internal/startmodel"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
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

// leavesPrecisionOpen reports whether resolving chooses the precision of a pinned job. start may be nil.
func leavesPrecisionOpen(spec *job.Spec, start *startmodel.Model) bool {
	continuesMixed := start != nil && start.Job != nil && start.Job.Net.Mixed
	if spec.Has("precision") || spec.Start.Weights != "" && !continuesMixed {
		return false
	}
	if spec.Scale != nil && len(spec.Pretrained) == 0 {
		return spec.NeedsPlan() && len(spec.Scale.Adjust) > 0
	}
	resolved := spec.Has("groups") && spec.Has("optimizer") && spec.Has("global_batch") && spec.Has("lanes") // as a stored job is
	return len(spec.Pretrained) > 0 && !resolved
}

// withDefaultPrecision returns the job in mixed precision if that is its default, or else j.
func (j *Job) withDefaultPrecision(data dataset.Manifests) *Job {
	width, tokens := j.attention()
	if width < minMixedWidth || j.Spec.Contrastive() { // the quality of embeddings is not measured
		return j
	}
	spec, err := j.Spec.With(job.Setting{Path: "precision", Value: "mixed"})
	if err != nil {
		return j
	}
	mixed, err := fit(spec, j.Root, data)
	if err != nil { // another setting rules it out
		return j
	}
	tokens = tokens * float64(data.Train.Records) / float64(j.StepsPerEpoch()*min(mixedWorkers, spec.Lanes))
	if mixed.Plan.MixedWeights() > 0 && tokens < minMixedTokens || j.slowestStep() < minMixedGain*mixed.slowestStep() {
		return j
	}
	return mixed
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
	return "precision: mixed, which trains this network faster with int8 products; --set precision=float32 turns that off"
}
