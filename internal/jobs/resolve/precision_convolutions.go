package resolve

import (
	"bytes"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// A default must give the same model on every CPU. A convolutional network therefore gets int8 products only if it
// loses at most 10 % of its speed on CPUs without int8 instructions. These limits are fractions of the network's
// multiply-adds (see nn.Plan.MixedFraction), and bench/results/images.md has the measurements.
const (
	// minMixedFraction is the fraction that int8 must cover. ResNets and ConvNeXt lie above it. MobileNets and EfficientNets
	// lie below it, and spend most of their time on passes over memory.
	minMixedFraction = 0.8
	// maxSlowerFraction is the fraction that may be slower in int8. At 224 pixels, ResNet-50 lies below it, while
	// ResNet-18, ResNet-34 and U-Nets lie above it.
	maxSlowerFraction = 0.3
)

// suitsMixedConvolutions reports whether the job trains a network that consists mostly of convolutions which gain from
// mixed precision.
//
// The gradient probe does not apply to these networks. With batch normalization, even bfloat16 changes their gradient
// by more than the probe's limit, without any harm to the training. The default instead rests on whole trainings, which
// were measured only with batch normalization and, as in ConvNeXt, with layer normalization.
func (j *Fitted) suitsMixedConvolutions() bool {
	normalized := slices.ContainsFunc(j.Plan.Table(), func(layer nn.Row) bool { return layer.Kind == "batch_norm" || layer.Kind == "layer_norm" })
	if !normalized || !j.convolutional() || !AllowsTaps(j.Spec) || hasMode(j.Spec, pretrained.Frozen) {
		return false
	}
	if j.attentionWidth() > 0 { // A transformer beside the convolutions would need the probe.
		return false
	}

	d := &draft.Draft{Spec: j.Spec}
	d.Set("precision", "mixed")
	d.Set("edition", edition.Newest)
	mixed, err := j.variant(d)
	switch {
	case err != nil: // Another setting of the job does not allow mixed precision.
		return false
	// Frozen layers would be quantized too, which has lowered the accuracy on one of three datasets.
	case mixed.Plan.Int8Weights() > 0:
		return false
	}

	_, slower := mixed.Plan.TapFractions()
	return mixed.Plan.MixedFraction() >= minMixedFraction && slower <= maxSlowerFraction
}

func mayQuantizeConvolutions(spec *job.Spec) bool { return isQuantized(spec) && mayConvolve(spec) }

func (j *Fitted) hasTaps() bool {
	taps, _ := j.Plan.TapFractions()
	return taps > 0
}

// AllowsTaps reports whether the job would compute its convolutions tap by tap (see nn.Spec.Int8Taps), if it asked for
// int8 products.
func AllowsTaps(spec *job.Spec) bool {
	isDecided := spec.Has("edition") || defaults.Of(spec).Resolved
	return !isDecided || edition.Int8Taps.In(spec.Edition)
}

// mayConvolve rules out most jobs that have no conv2d layer, without building their network.
func mayConvolve(spec *job.Spec) bool {
	readsImages := func(p job.Pretrained) bool { return p.Network != nil && p.Network.Kind == pretrained.ImageModel }
	return slices.ContainsFunc(spec.Pretrained, readsImages) || bytes.Contains(spec.Canonical(), []byte("conv2d"))
}
