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

// Sizing holds the rules by which a kind of job gets its batch and lanes. They look at the job and its
// data, never at the cluster, which must not change the result. docs/reference/defaults.md states them.
type Sizing struct {
	// Batch is that of a small job. It grows up to MaxBatch while the job keeps EnoughSteps steps.
	Batch, MaxBatch, EnoughSteps int
	// Lane is the number of records in a lane. A large job halves it down to MinLane, unless that is 0:
	// below that, converting the gradient of each lane would take a noticeable part of the time.
	Lane, MinLane int
}

const (
	// minLanes is the number of lanes of the smallest jobs.
	minLanes = 4
	// MaxLanes bounds the default. Every doubling of the lanes costs the sums of gradients a bit.
	MaxLanes = 256
	// recordsPerLane is the number of training records that justify a lane below Sizing.Lane.
	recordsPerLane = 500
	// maxRateGrowth is the factor of the batch up to which the learning rate follows it.
	maxRateGrowth = 4
)

// Size is the batch that a job has got.
type Size struct {
	Batch, Lanes int
	// Usual is the batch that the job would have if it did not ask for more lanes than the default.
	Usual int
	// RateFactor multiplies the default learning rates.
	RateFactor float64
}

// Rate returns a default learning rate for the batch.
func (s Size) Rate(usual float64) float64 { return ScaleRate(usual, s.RateFactor) }

// RateReason explains Rate.
func (s Size) RateReason(usual float64) string {
	if s.RateFactor == 1 {
		return "usual for this kind and size of model"
	}
	return fmt.Sprintf("%g for this kind and size of model, times %.2g for the batch of %d", usual, s.RateFactor, s.Batch)
}

func (s Size) stepsPerEpoch(records int) int { return (records + s.Batch - 1) / s.Batch }

// stretch returns by how much to lengthen the training, in records, because the job asks for more lanes.
func (s Size) stretch() float64 { return math.Sqrt(float64(s.Batch) / float64(s.Usual)) }

// RateFactor returns the factor of the learning rate for a batch that has grown: the same factor for SGD
// (Goyal et al., 2017), and its root for adaptive optimizers (Malladi et al., 2022).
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

// laneRecords returns the number of records in a lane of a batch, for a number of training records.
func (s Sizing) laneRecords(batch, records int) int {
	lane := s.Lane
	for s.MinLane > 0 && lane/2 >= s.MinLane && batch/(lane/2) <= records/recordsPerLane {
		lane /= 2
	}
	return lane
}

// laneLimit returns the largest default for lanes that suits the job's other settings.
func (d *Draft) laneLimit(s Sizing) int {
	switch {
	case d.Net.LocalSteps != nil: // lanes drift apart, so they should be few, but one chat fills a lane
		return max(2*minLanes, 32/s.Lane)
	case d.Net.GradientBits == 8: // as in earlier releases; every lane is quantized by itself, which takes time
		return max(2*minLanes, 16/s.Lane)
	}
	return MaxLanes
}

// widen returns the batch for a number of lanes. Beyond the usual number, four times as many make the
// batch twice as large and each lane half as large. An epoch keeps eight steps if the lanes allow it.
func widen(batch, lanes, usualLanes, records int) int {
	if lanes <= usualLanes {
		return batch
	}
	lane := int(math.Round(float64(batch) / math.Sqrt(float64(lanes*usualLanes))))
	return max(lanes*max(min(lane, records/8/lanes), 1), batch)
}

// RoundBatch rounds down to 1, 2, 3, 4, 6, 8, 12, 16, 24, …
func RoundBatch(n int) int {
	drop := max(bits.Len(uint(n))-2, 0)
	return n >> drop << drop
}

// ScaleRate multiplies a learning rate, and rounds it to two digits.
func ScaleRate(lr, factor float64) float64 {
	lr, _ = strconv.ParseFloat(strconv.FormatFloat(lr*factor, 'g', 2, 64), 64)
	return lr
}

// Training holds the defaults of training.
type Training struct {
	// LR is the learning rate of pretrained layers and adapters, HeadLR that of new layers.
	LR, HeadLR float64
	Sizing
	// The job runs for epochs, or for up to MaxEpochs if it would otherwise have fewer than MinSteps steps.
	Epochs, MaxEpochs, MinSteps int
	// If budget is not 0, a large job stops after that many records, but not before MinEpochs.
	Budget, MinEpochs int
}

// DefaultEpochs returns the number of passes over the records, which may have a fraction. From the size
// at which all epochs would exceed the budget of records, it falls to minEpochs.
func (t Training) DefaultEpochs(records int) float64 {
	if t.Budget == 0 {
		return float64(t.Epochs)
	}
	return max(min(float64(t.Budget)/float64(records), float64(t.Epochs)), float64(t.MinEpochs))
}

// steps returns the default length for a size.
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

// SetLength sets epochs, or steps if the last epoch is cut short, and the schedule.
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
