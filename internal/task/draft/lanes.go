package draft

import (
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Sizing holds the parameters from which a kind of job gets its default batch size and its number of lanes (fixed
// slices of the batch). The rules depend on the job and its data, but never on the cluster, which must not affect the
// trained model. docs/reference/defaults.md summarizes them.
type Sizing struct {
	// Batch is the batch size of a small job. For a larger job it grows up to MaxBatch, as long as the job still has at
	// least EnoughSteps steps.
	Batch, MaxBatch, EnoughSteps int
	// Lane is the usual number of records in a lane (slice of the batch). For a large job it is halved repeatedly, down
	// to MinLane. Below MinLane, converting each lane's gradient to integers would take a noticeable part of the time.
	// If MinLane is 0, lanes are never halved.
	Lane, MinLane int
}

const (
	// minLanes is the default number of lanes (slices of the batch) for the smallest jobs.
	minLanes = 4
	// MaxLanes is the largest default number of lanes (slices of the batch). Each doubling of the lanes costs one bit
	// of precision in the integer sum of their gradients.
	MaxLanes = 256
	// recordsPerLane limits how finely a batch is split. Lanes become smaller than Sizing.Lane only if the dataset has
	// at least this many training records per lane.
	recordsPerLane = 500
	// maxRateGrowth is the largest batch growth factor for which the learning rate is still scaled up.
	maxRateGrowth = 4
)

// Size is the batch size and the number of lanes (slices of the batch) that were chosen for a job.
type Size struct {
	Batch, Lanes int
	// Usual is the batch size that the job would have with the default number of lanes (slices of the batch). A job
	// that asks for more lanes can get a larger batch.
	Usual int
	// RateFactor multiplies the default learning rates.
	RateFactor float64
}

// Rate scales a default learning rate to suit the chosen batch size.
func (s Size) Rate(usual float64) float64 { return ScaleRate(usual, s.RateFactor) }

// RateReason returns the explanation of Rate's result that is shown to the user.
func (s Size) RateReason(usual float64) string {
	if s.RateFactor == 1 {
		return "usual for this kind and size of model"
	}
	return fmt.Sprintf("%g for this kind and size of model, times %.2g for the batch of %d", usual, s.RateFactor, s.Batch)
}

func (s Size) stepsPerEpoch(records int) int { return (records + s.Batch - 1) / s.Batch }

// stretch returns the factor by which to increase the number of records that the job trains on. It compensates for a
// batch that was enlarged because the job asked for more lanes (slices of the batch) than the default.
func (s Size) stretch() float64 { return math.Sqrt(float64(s.Batch) / float64(s.Usual)) }

// RateFactor returns the factor by which to scale the learning rate when the batch size is multiplied by growth. It is
// growth itself for SGD (Goyal et al., 2017), and its square root for adaptive optimizers (Malladi et al., 2022). It is
// never less than 1.
func RateFactor(optimizer string, growth float64) float64 {
	if optimizer != "sgd" {
		growth = math.Sqrt(growth)
	}
	return max(growth, 1)
}

// TrainsBatchNorm reports whether a job's model has a batch_norm that is not frozen.
func TrainsBatchNorm(spec *job.Spec) bool {
	return slices.ContainsFunc(spec.Net.Model, func(n nn.Node) bool { return n.Kind == "batch_norm" && n.Fields["lr_factor"] != 0.0 })
}

// laneRecords returns the number of records per lane (slice of the batch), given the batch size and the number of
// training records.
func (s Sizing) laneRecords(batch, records int) int {
	lane := s.Lane
	for s.MinLane > 0 && lane/2 >= s.MinLane && batch/(lane/2) <= records/recordsPerLane {
		lane /= 2
	}
	return lane
}

// laneLimit returns the largest default number of lanes (slices of the batch) that suits the job's other settings.
func (d *Draft) laneLimit(s Sizing) int {
	switch {
	// With local steps the lanes' parameters drift apart, so there should be few lanes. Jobs with very small lanes,
	// such as one conversation each, get more.
	case d.Net.LocalSteps != nil:
		return max(2*minLanes, 32/s.Lane)
	// The gradient of every lane (slice of the batch) is quantized separately, which takes time. The limit on the
	// number of lanes is the same as in earlier releases.
	case d.Net.GradientBits == 8:
		return max(2*minLanes, 16/s.Lane)
	}
	return MaxLanes
}

// widen returns the batch size for a job that asks for more lanes (slices of the batch) than usual. Four times as many
// lanes make the batch twice as large and each lane half as large. The batch stays small enough for eight steps per
// epoch, if the number of lanes allows that.
func widen(batch, lanes, usualLanes, records int) int {
	if lanes <= usualLanes {
		return batch
	}
	lane := int(math.Round(float64(batch) / math.Sqrt(float64(lanes*usualLanes))))
	return max(lanes*max(min(lane, records/8/lanes), 1), batch)
}

// RoundBatch rounds a batch size down to a power of two or to three times a power of two: 1, 2, 3, 4, 6, 8, 12, 16, 24,
// …
func RoundBatch(n int) int {
	drop := max(bits.Len(uint(n))-2, 0)
	return n >> drop << drop
}

// ScaleRate multiplies a learning rate by a factor, and rounds the result to two significant digits.
func ScaleRate(lr, factor float64) float64 {
	lr, _ = strconv.ParseFloat(strconv.FormatFloat(lr*factor, 'g', 2, 64), 64)
	return lr
}

// Training holds the default training settings for a kind of model.
type Training struct {
	// LR is the learning rate of pretrained layers and adapters. HeadLR is the learning rate of new layers.
	LR, HeadLR float64
	Sizing
	// The job runs for Epochs epochs. If that gives fewer than MinSteps steps, it runs for up to MaxEpochs.
	Epochs, MaxEpochs, MinSteps int
	// If Budget is not 0, a large job stops after training on that many records, but not before MinEpochs epochs.
	Budget, MinEpochs int
}

// DefaultEpochs returns the default number of epochs for a dataset, which may be fractional. It is Epochs for small
// datasets. For larger ones it is reduced to stay within Budget, but not below MinEpochs.
func (t Training) DefaultEpochs(records int) float64 {
	if t.Budget == 0 {
		return float64(t.Epochs)
	}
	return max(min(float64(t.Budget)/float64(records), float64(t.Epochs)), float64(t.MinEpochs))
}

// steps returns the default number of training steps for a batch size and a number of training records.
func (t Training) steps(s Size, records int) int {
	epochs, wanted := t.DefaultEpochs(records), t.MinSteps
	if s.Batch > s.Usual {
		wanted = max(wanted, min(int(epochs*float64(records)/float64(s.Batch)*s.stretch()), t.EnoughSteps))
	}
	perEpoch := s.stepsPerEpoch(records)
	if steps := int(math.Round(epochs * float64(perEpoch))); steps >= wanted {
		return steps
	}
	return min((wanted+perEpoch-1)/perEpoch, t.MaxEpochs) * perEpoch
}

// SetSize sets global_batch and lanes for a number of training records.
func (d *Draft) SetSize(t Training, records int) Size {
	return d.setSize(sizer{Sizing: t.Sizing, records: records, epochs: t.DefaultEpochs(records), steps: t.steps})
}

// SetLength sets the default training length and learning rate schedule. The length is written as epochs, or as steps
// if it is not a whole number of epochs.
func (d *Draft) SetLength(t Training, s Size, records int) {
	stepsPerEpoch := s.stepsPerEpoch(records)
	steps, _ := d.Length(stepsPerEpoch)
	if steps == 0 {
		steps = t.steps(s, records)
		if steps%stepsPerEpoch == 0 {
			d.Set("epochs", steps/stepsPerEpoch)
		} else {
			d.Set("steps", steps)
		}
		d.Because("epochs", "usually %.3g, or up to %d to reach %d steps; an epoch has %d", t.DefaultEpochs(records), t.MaxEpochs, t.MinSteps, stepsPerEpoch)
		d.Because("steps", "they cover about %d records", t.Budget)
	}

	d.SetWhole("schedule", object{"cosine": object{"warmup": steps / 10}})
	d.Because("schedule", "the rate rises for a tenth of the %d steps, and then falls", steps)
}
