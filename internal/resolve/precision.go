package resolve

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
)

// The default precision does not depend on the machine, so it is mixed only where that gains on CPUs without int8
// instructions too. bench/results/mixed.md has the measurements.
const (
	minMixedWidth = 384 // of attention
	// maxGradientError lies between the results of the probe for ModernBERT and for all other measured models.
	maxGradientError = 0.3
)

// leavesPrecisionOpen reports whether resolving chooses the precision of a pinned job.
func leavesPrecisionOpen(spec *job.Spec) bool {
	switch {
	case spec.Has("precision"), spec.Start.Weights != "": // it continues a model, or a PyTorch module
		return false
	case len(spec.Pretrained) == 0:
		return spec.NeedsPlan() && len(spec.Scale.Adjust) > 0
	}
	return !defaults.Of(spec).EndsDefaults()
}

// precision chooses mixed precision for a wide transformer, unless that distorts the gradient of its pretrained weights.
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

// percentOff formats a result of the probe, which ends at 1.
func percentOff(fraction float64) string {
	if fraction >= 1 {
		return "100 % or more"
	}
	return fmt.Sprintf("%.1f %%", 100*fraction)
}

// suitsMixed reports whether the job trains the dense layers of a wide transformer, or adapters for them.
func (j *Fitted) suitsMixed() bool {
	if width, _ := j.attention(); width < minMixedWidth || hasMode(j.Spec, pretrained.Frozen) {
		return false
	}

	d := &draft.Draft{Spec: j.Spec}
	d.Set("precision", "mixed")
	mixed, err := j.variant(d)
	switch {
	case err != nil: // another setting rules it out
		return false
	case limitsMixed(j.Spec):
		return j.withinLimitsOf07(mixed)
	}
	return !j.convolutional() && (mixed.Plan.MixedWeights() > 0 || hasMode(j.Spec, pretrained.LoRA))
}

func hasMode(spec *job.Spec, mode pretrained.Mode) bool {
	return slices.ContainsFunc(spec.Pretrained, func(p job.Pretrained) bool { return p.Mode == mode })
}

// convolutional reports whether the network has more convolutions than the one that cuts an image into patches.
// Mixed precision would apply to them too, and is less accurate there.
func (j *Fitted) convolutional() bool {
	return len(slices.DeleteFunc(j.Plan.Table(), func(layer nn.Row) bool { return layer.Kind != "conv2d" })) > 1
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

// RefusedMixed reports whether resolving has kept float32, because int8 products distort the job's gradient.
func RefusedMixed(spec *job.Spec) bool {
	chosen := defaults.Of(spec).Chosen["precision"]
	return chosen.Origin == defaults.Default && chosen.Value == "float32"
}

// PrecisionNote says that resolving has chosen mixed precision, or has refused it; otherwise it is "".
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
