package resolve

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// The default precision must not depend on the machine. It is therefore mixed only for networks that gain from it even
// on CPUs without int8 instructions. bench/results/mixed-precision.md has the measurements.
//
// The default models for tables stay in float32. The wider one is used only for small tables, which train in seconds,
// and the narrower one is no faster in mixed precision.
const (
	minMixedWidth = 384 // minimum width of the attention layers
	// maxGradientError is the largest relative gradient error (see package mixedprobe) at which mixed precision is
	// still the default. ModernBERT lies above this limit, and all other measured models lie below it.
	maxGradientError = 0.3
	// maxFeatureError is the largest relative error of a frozen model's features at which int8_training is still the
	// default.
	maxFeatureError = 0.1
	// maxQuantizedFrozen is the largest number of frozen weights that get int8_training by default. That precision keeps
	// an int8 copy beside each weight, which should not decide whether a job fits into memory.
	maxQuantizedFrozen = 500e6
)

// leavesPrecisionOpen reports whether resolving may choose the job's precision. The job's pretrained models must
// already be pinned, which means that their configurations have been written into the job.
func leavesPrecisionOpen(spec *job.Spec) bool {
	switch {
	// A job with starting weights continues a trained model or a PyTorch module, so its precision is left alone.
	case spec.Has("precision"), spec.Start.Weights != "":
		return false
	// The first edition lacks the outlier channels that the default relies on.
	case spec.Has("edition") && !edition.OutlierChannels.In(spec.Edition):
		return false
	case len(spec.Pretrained) > 0:
		return true
	}
	// Searching the text rules out most jobs before their data are read. suitsMixed examines the actual layers.
	return bytes.Contains(spec.Canonical(), []byte("attention")) || mayConvolve(spec)
}

// precision chooses int8 products for training a network of wide convolutions. It does so for a wide transformer too, unless
// they would distort the gradient of its pretrained weights, or its features if it is frozen.
func (r *resolver) precision(ctx context.Context) (*job.Spec, error) {
	if !leavesPrecisionOpen(r.spec) {
		return r.spec, nil
	}
	j, err := r.fitted()
	if err != nil {
		return nil, err
	}

	if j.suitsMixedConvolutions() {
		d := r.draft()
		d.Set("precision", "mixed")
		return d.Apply()
	}

	precision, probed, limit := "mixed", "a test gradient", maxGradientError
	if j.suitsInt8Training() {
		precision, probed, limit = "int8_training", "test features", maxFeatureError
	} else if !j.suitsMixed() {
		return r.spec, nil
	}

	d := r.draft()
	if len(d.Pretrained) > 0 {
		measured, err := r.int8Error(ctx, j)
		if err != nil {
			return nil, err
		}
		d.Because("precision", "int8 products change %s of the pretrained model by %s; the limit for %s is %s",
			probed, percentOff(measured), precision, percentOff(limit))
		if measured > limit {
			precision = "float32"
		}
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
	if width := j.attentionWidth(); width < minMixedWidth || hasMode(j.Spec, pretrained.Frozen) {
		return false
	}

	d := &draft.Draft{Spec: j.Spec}
	d.Set("precision", "mixed")
	mixed, err := j.variant(d)
	switch {
	case err != nil: // Another setting of the job does not allow mixed precision.
		return false
	// The job's own frozen layers would predict in int8, and so differ from its exports.
	case len(j.Spec.Pretrained) == 0 && mixed.Plan.Int8Weights() > 0:
		return false
	}
	return !j.convolutional() && (mixed.Plan.MixedWeights() > 0 || hasMode(j.Spec, pretrained.LoRA))
}

// suitsInt8Training reports whether the job's pretrained models are all frozen, wide transformers of moderate size.
func (j *Fitted) suitsInt8Training() bool {
	models := j.Spec.Pretrained
	trained := func(p job.Pretrained) bool { return p.Mode != pretrained.Frozen }
	if len(models) == 0 || slices.ContainsFunc(models, trained) {
		return false
	}
	width := j.attentionWidth()
	return width >= minMixedWidth && !j.convolutional() && j.Plan.Parameters()-j.Plan.Trained() <= maxQuantizedFrozen && j.hasFrozenMatrices()
}

// hasFrozenMatrices reports whether int8 would apply to any of the job's weights.
func (j *Fitted) hasFrozenMatrices() bool {
	quantized, err := j.Plan.WithInt8(true)
	return err == nil && quantized.Int8Weights() > 0
}

func hasMode(spec *job.Spec, mode pretrained.Mode) bool {
	return slices.ContainsFunc(spec.Pretrained, func(p job.Pretrained) bool { return p.Mode == mode })
}

// convolutional reports whether the network has more than one convolution. A single one is allowed, because a vision
// transformer uses it to cut an image into patches.
func (j *Fitted) convolutional() bool {
	return len(slices.DeleteFunc(j.Plan.Table(), func(layer nn.Row) bool { return layer.Kind != "conv2d" })) > 1
}

// attentionWidth returns the width of the narrowest attention layer, or 0 if the network has none.
func (j *Fitted) attentionWidth() (width int) {
	for _, layer := range j.Plan.Table() {
		if slices.Contains([]string{"attention", "dot_product_attention"}, layer.Kind) && len(layer.Output) == 2 && (width == 0 || layer.Output[1] < width) {
			width = layer.Output[1]
		}
	}
	return width
}

// RefusedMixed reports whether the job was given float32 as its default precision because int8 products would
// distort its gradient or its features.
func RefusedMixed(spec *job.Spec) bool {
	chosen := defaults.Of(spec).Chosen["precision"]
	return chosen.Origin == defaults.Default && chosen.Value == "float32"
}

// PrecisionNote returns a note for the user if resolving has chosen or rejected int8 products, and otherwise an empty
// string.
func PrecisionNote(spec *job.Spec, plan *nn.Plan) string {
	if RefusedMixed(spec) {
		return "precision: float32, because " + defaults.Of(spec).Chosen["precision"].Reason
	}
	var chosen string
	switch {
	case defaults.Of(spec).Chosen["precision"].Origin != defaults.Default:
		return ""
	case spec.Net.Int8OnlyInTraining:
		chosen = "int8_training, which is faster: the frozen weights are multiplied in int8, except in evaluations and predictions"
	case !spec.Net.Mixed:
		return ""
	case plan.Int8Weights() > 0:
		chosen = "mixed, which is faster: the frozen weights are multiplied in int8, also in predictions"
	default:
		chosen = "mixed, which trains this network faster with int8 products"
	}
	return "precision: " + chosen + "; " + remedy.Set("precision", "float32") + " turns that off"
}
