package draft

import (
	"math"
	"math/bits"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Sizing holds the rules by which a kind of job gets its batch and lanes. They look at the job and its
// data, never at the cluster, which must not change the result. docs/guides/scaling.md states them.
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
	Batch int
	// Usual is the batch that the job would have if it did not ask for more lanes than the default.
	Usual int
	// RateFactor multiplies the default learning rates.
	RateFactor float64
}

// Rate returns a default learning rate for the batch.
func (s Size) Rate(usual float64) float64 { return ScaleRate(usual, s.RateFactor) }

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

// SetSize sets global_batch and lanes. The job trains on its records for a number of epochs,
// unless it says otherwise.
func (d *Draft) SetSize(s Sizing, records int, epochs float64) Size {
	if d.Epochs > 0 {
		epochs = float64(d.Epochs)
	}
	if TrainsBatchNorm(d.Spec) {
		s.MaxBatch = s.Batch // a single worker would need memory for all of it
	}
	batch := max(min(RoundBatch(int(epochs*float64(records))/s.EnoughSteps), s.MaxBatch), s.Batch)
	lane := s.laneRecords(batch, records)
	wanted := max(batch/lane, minLanes)
	if d.GlobalBatch > 0 {
		batch, wanted = d.GlobalBatch, max(d.GlobalBatch/s.laneRecords(d.GlobalBatch, records), min(wanted, 2*minLanes))
	}
	lanes := max(min(wanted, d.laneLimit(s)), d.Workers.Min)
	if d.Has("lanes") {
		lanes = d.Lanes
	}
	got := Size{batch, batch, 1}
	if d.GlobalBatch == 0 {
		got.Usual = max(min(batch, max(lanes*lane, s.Batch), records), min(lanes, wanted))
		got.Batch = widen(got.Usual, lanes, wanted, records)
		got.RateFactor = RateFactor("adamw", min(float64(got.Batch)/float64(s.Batch), maxRateGrowth))
	}
	d.Set("global_batch", got.Batch)
	d.setLanes(min(lanes, got.Batch), got.Batch)
	return got
}

// setLanes sets the default for lanes, so that it contradicts none of the job's limits for workers.
func (d *Draft) setLanes(lanes, batch int) {
	if d.Has("lanes") {
		return
	}
	if n := d.Workers.Records; n > 0 {
		lanes = max(lanes, (batch+n-1)/n)
	}
	if d.Set("lanes", lanes); d.Has("workers.max") && d.Workers.Max > lanes && !d.NeedsPlan() {
		d.Replace("workers.max", lanes)
	}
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

// SetLength sets epochs, or steps if the last epoch is cut short, and the schedule.
func (d *Draft) SetLength(t Training, s Size, records int) {
	stepsPerEpoch := (records + s.Batch - 1) / s.Batch
	steps, _ := d.Length(stepsPerEpoch)
	if steps == 0 {
		epochs, wanted := t.DefaultEpochs(records), t.MinSteps
		if s.Batch > s.Usual {
			wanted = max(wanted, min(int(epochs*float64(records)/float64(s.Batch)*s.stretch()), t.EnoughSteps))
		}
		if steps = int(math.Round(epochs * float64(stepsPerEpoch))); steps < wanted {
			steps = min((wanted+stepsPerEpoch-1)/stepsPerEpoch, t.MaxEpochs) * stepsPerEpoch
		}
		if steps%stepsPerEpoch == 0 {
			d.Set("epochs", steps/stepsPerEpoch)
		} else {
			d.Set("steps", steps)
		}
	}
	d.Set("schedule", map[string]any{"cosine": map[string]any{"warmup": steps / 10}})
}
