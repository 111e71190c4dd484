package resolve

import (
	"bytes"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// A default must give the same model on every CPU. A convolutional network therefore gets int8 products only if it
// loses at most 10 % of its speed on CPUs without int8 instructions. These limits are fractions of the network's
// multiply-adds (see nn.Plan.TapFractions), and bench/results/images.md has the measurements.
const (
	// minTapFraction is the fraction that int8 must cover. ResNets lie above it. Networks of depthwise convolutions lie
	// below it, and spend most of their time on passes over memory.
	minTapFraction = 0.8
	// maxSlowerTrained is the fraction that may be slower in int8. ResNets lie below it, and U-Nets above it.
	maxSlowerTrained = 0.5
	// maxSlowerFrozen is the same limit for a frozen network, which lacks the weight gradient, where int8 gains most.
	// At 224 pixels, ResNet-50 lies below it, and ResNet-18 above it.
	maxSlowerFrozen = 0.3
)

// convolutionPrecision returns the default precision of a network that consists mostly of convolutions which gain from
// int8. It returns "" for any other job.
//
// The gradient probe does not apply to these networks. With batch normalization, even bfloat16 changes their gradient
// by more than the probe's limit, without any harm to the training.
func (j *Fitted) convolutionPrecision() string {
	if !defaults.Of(j.Spec).Version.Table().MixesConvolutions || !j.convolutional() || !AllowsTaps(j.Spec) {
		return ""
	}

	precision, maxSlower := "mixed", maxSlowerTrained
	frozen := onlyFrozenModels(j.Spec)
	if frozen {
		precision, maxSlower = "int8_training", maxSlowerFrozen
	}

	d := &draft.Draft{Spec: j.Spec}
	d.Set("precision", precision)
	d.Set("edition", edition.Int8Taps.Since())
	quantized, err := j.variant(d)
	switch {
	case err != nil: // No layer suits int8, or another setting of the job does not allow it.
		return ""
	// In mixed precision, frozen layers would predict in int8, and so differ from the model's exports.
	case !frozen && quantized.Plan.Int8Weights() > 0:
		return ""
	}

	if taps, slower := quantized.Plan.TapFractions(); taps < minTapFraction || slower > maxSlower {
		return ""
	}
	return precision
}

func mayQuantizeConvolutions(spec *job.Spec) bool { return isQuantized(spec) && mayConvolve(spec) }

func (j *Fitted) hasTaps() bool {
	taps, _ := j.Plan.TapFractions()
	return taps > 0
}

// AllowsTaps reports whether the job would compute its convolutions tap by tap (see nn.Spec.Int8Taps), if it asked for
// int8 products.
func AllowsTaps(spec *job.Spec) bool {
	if spec.Has("edition") {
		return edition.Int8Taps.In(spec.Edition)
	}
	record := defaults.Of(spec)
	return !record.EndsDefaults() && edition.Int8Taps.In(record.Version.Table().Edition)
}

// mayConvolve rules out most jobs that have no conv2d layer, without building their network.
func mayConvolve(spec *job.Spec) bool {
	readsImages := func(p job.Pretrained) bool { return p.Network != nil && p.Network.Kind == pretrained.ImageModel }
	return slices.ContainsFunc(spec.Pretrained, readsImages) || bytes.Contains(spec.Canonical(), []byte("conv2d"))
}
