package resolve

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// The default precision must not depend on the machine. It is therefore mixed only for networks that gain from it even
// on CPUs without int8 instructions. bench/results/mixed-precision.md has the measurements.
const (
	minMixedWidth = 384 // minimum width of the attention layers
	// maxGradientError is the largest relative gradient error (see package mixedprobe) at which mixed precision is
	// still the default. ModernBERT lies above this limit, and all other measured models lie below it.
	maxGradientError = 0.3
)

// leavesPrecisionOpen reports whether resolving may choose the job's precision. The job's pretrained models must
// already be pinned, which means that their configurations have been written into the job.
func leavesPrecisionOpen(spec *job.Spec) bool {
	switch {
	// A job with starting weights continues a trained model or a PyTorch module, so its precision is left alone.
	case spec.Has("precision"), spec.Start.Weights != "":
		return false
	case len(spec.Pretrained) == 0:
		return spec.NeedsPlan() && len(spec.Scale.Adjust) > 0
	}
	return !defaults.Of(spec).EndsDefaults()
}

// precision chooses mixed precision for a wide transformer, unless int8 products would distort the gradient of its
// pretrained weights.
func (r *resolver) precision(ctx context.Context) (*job.Spec, error) {
	if !leavesPrecisionOpen(r.spec) || !r.defaults().Mixed {
		return r.spec, nil
	}
	j, err := r.fitted()
	if err != nil {
		return nil, err
	}
	if !j.suitsMixed() {
		return r.spec, nil
	}

	d, precision := r.draft(), "mixed"
	if len(d.Pretrained) > 0 && !limitsMixed(r.spec) {
		measured, err := r.gradientError(ctx, j)
		if err != nil {
			return nil, err
		}
		if measured > maxGradientError {
			precision = "float32"
		}
		d.Because("precision", "int8 products change a test gradient of the pretrained model by %s; the limit for mixed is %s",
			percentOff(measured), percentOff(maxGradientError))
	}
	d.Set("precision", precision)
	return d.Apply()
}

// percentOff formats a relative gradient error as a percentage. The measurement is capped at 1.
func percentOff(fraction float64) string {
	if fraction >= 1 {
		return "100 % or more"
	}
	return fmt.Sprintf("%.1f %%", 100*fraction)
}

// suitsMixed reports whether the job can gain from mixed precision, which is the case if it trains the dense layers of
// a wide transformer, or LoRA adapters for them.
func (j *Fitted) suitsMixed() bool {
	if width, _ := j.attention(); width < minMixedWidth || hasMode(j.Spec, pretrained.Frozen) {
		return false
	}

	d := &draft.Draft{Spec: j.Spec}
	d.Set("precision", "mixed")
	mixed, err := j.variant(d)
	switch {
	case err != nil: // Another setting of the job does not allow mixed precision.
		return false
	case limitsMixed(j.Spec):
		return j.withinLimitsOf07(mixed)
	}
	return !j.convolutional() && (mixed.Plan.MixedWeights() > 0 || hasMode(j.Spec, pretrained.LoRA))
}

func hasMode(spec *job.Spec, mode pretrained.Mode) bool {
	return slices.ContainsFunc(spec.Pretrained, func(p job.Pretrained) bool { return p.Mode == mode })
}

// convolutional reports whether the network has more than one convolution. A single one is allowed, because a vision
// transformer uses it to cut an image into patches. Mixed precision would apply to convolutions too, and is less
// accurate there.
func (j *Fitted) convolutional() bool {
	return len(slices.DeleteFunc(j.Plan.Table(), func(layer nn.Row) bool { return layer.Kind != "conv2d" })) > 1
}

// attention returns the width of the narrowest attention layer and the mean number of tokens in a record. The width is
// 0 if the network has no attention layer.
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

// RefusedMixed reports whether the job was given float32 as its default precision because the int8 products of mixed
// precision would distort its gradient.
func RefusedMixed(spec *job.Spec) bool {
	chosen := defaults.Of(spec).Chosen["precision"]
	return chosen.Origin == defaults.Default && chosen.Value == "float32"
}

// PrecisionNote returns a note for the user if resolving has chosen or rejected mixed precision, and otherwise an empty
// string.
func PrecisionNote(spec *job.Spec, plan *nn.Plan) string {
	if RefusedMixed(spec) {
		return "precision: float32, because " + defaults.Of(spec).Chosen["precision"].Reason
	}
	if defaults.Of(spec).Chosen["precision"].Origin != defaults.Default || !spec.Net.Mixed {
		return ""
	}
	effect := "trains this network faster with int8 products"
	if plan.Int8Weights() > 0 {
		effect = "is faster: the frozen weights are multiplied in int8, also in predictions"
	}
	return "precision: mixed, which " + effect + "; " + remedy.Set("precision", "float32") + " turns that off"
}
