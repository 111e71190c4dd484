package resolve

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
)

// The default precision depends on the job alone, so it is mixed only where that gains on CPUs without int8
// instructions too. bench/results/mixed.md has the measurements.
const (
	minMixedWidth = 384 // of attention
	// Every worker quantizes all trained weights in each step. One of mixedWorkers needs enough tokens to repay that.
	mixedWorkers = 8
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
	return !defaults.Of(spec).Resolved
}

// precision chooses mixed precision where that is faster and keeps the quality.
func (r *resolver) precision(context.Context) (*job.Spec, error) {
	if !leavesPrecisionOpen(r.spec) || !r.defaults().Mixed {
		return r.spec, nil
	}
	j, err := r.withoutLimits()
	if err != nil {
		return nil, err
	}
	mixed := j.inMixedPrecision()
	if mixed == nil || !mixed.repaysQuantizing() {
		return r.spec, nil
	}

	d := r.draft()
	d.Set("precision", "mixed")
	return d.Apply()
}

// withoutLimits returns the job with the batch and the lanes that it would have without its limits for workers.
func (r *resolver) withoutLimits() (*Fitted, error) {
	d := r.draft()
	if size := r.batch.Unlimited; size != nil && r.defaults().PrecisionIgnoresWorkers {
		d.Replace("workers", nil)
		d.Replace("global_batch", size.Batch)
		d.Replace("lanes", size.Lanes)
	}
	spec, err := d.Apply()
	if err != nil {
		return nil, err
	}
	return r.fit(spec, r.data)
}

// inMixedPrecision returns the job in mixed precision, or nil if its quality is unmeasured or one worker would gain too little.
func (j *Fitted) inMixedPrecision() *Fitted {
	if width, _ := j.attention(); width < minMixedWidth || !keepsQualityInMixed(j.Spec) {
		return nil
	}
	d := &draft.Draft{Spec: j.Spec}
	d.Set("precision", "mixed")
	mixed, err := j.variant(d)
	if err != nil || j.slowestStep() < minMixedGain*mixed.slowestStep() { // another setting may rule it out
		return nil
	}
	if lora := len(d.Pretrained) > 0 && d.Pretrained[0].Mode == pretrained.LoRA; !lora && mixed.Plan.Int8Weights() > 0 {
		return nil // the job itself freezes layers
	}
	return mixed
}

// keepsQualityInMixed reports whether such jobs were measured to learn as well as in float32. That depends on the
// outlier features of a family's published weights.
func keepsQualityInMixed(spec *job.Spec) bool {
	families := defaults.Of(spec).Version.Table().MixedFamilies
	return !spec.Contrastive() && len(spec.Pretrained) <= 1 && !slices.ContainsFunc(spec.Pretrained, func(p job.Pretrained) bool {
		return p.Mode == pretrained.Frozen || !slices.Contains(families, p.Network.Family)
	})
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
	return records*tokens >= defaults.Of(j.Spec).Version.Table().MixedTokens
}

// attention returns the width of the narrowest attention layer, or 0, and the mean number of tokens in a record.
func (j *Fitted) attention() (width int, tokens float64) {
	for _, layer := range j.Plan.Table() {
		if slices.Contains([]string{"attention", "dot_product_attention"}, layer.Kind) && len(layer.Output) == 2 && (width == 0 || layer.Output[1] < width) {
			tokens, width = float64(layer.Output[0]), layer.Output[1]
		}
	}
	for _, mean := range j.MeanLengths {
		tokens = min(tokens, mean)
	}
	return width, tokens
}

// slowestStep returns the time of a step on a CPU that gains least from int8.
func (j *Fitted) slowestStep() float64 {
	return j.Cost().Step([]cost.Worker{{Int8MixedSpeedup: leastSpeedup, MixedSpeedup: leastSpeedup}}, cost.Link{}).Seconds()
}

// PrecisionNote says that resolving has chosen mixed precision; "" if it has not.
func PrecisionNote(spec *job.Spec, plan *nn.Plan) string {
	if defaults.Of(spec).Chosen["precision"].Origin != defaults.Default || !spec.Net.Mixed {
		return ""
	}
	effect := "trains this network faster with int8 products"
	if plan.Int8Weights() > 0 {
		effect = "is faster: the frozen weights are multiplied in int8, also in predictions"
	}
	return "precision: mixed, which " + effect + "; " + remedy.Set("precision", "float32") + " turns that off"
}
