package prepare

import (
	"math"
	"math/bits"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// sizing holds the rules by which a kind of job gets its batch and lanes. They look at the job and its
// data, never at the cluster, which must not change the result. docs/scaling.md states them.
type sizing struct {
	// batch is that of a small job. It grows up to maxBatch while the job keeps enoughSteps steps.
	batch, maxBatch, enoughSteps int
	// lane is the number of records in a lane. A large job halves it down to minLane, unless that is 0:
	// below that, converting the gradient of each lane would take a noticeable part of the time.
	lane, minLane int
}

const (
	// minLanes is the number of lanes of the smallest jobs.
	minLanes = 4
	// maxLanes bounds the default. Every doubling of the lanes costs the sums of gradients a bit.
	maxLanes = 256
	// recordsPerLane is the number of training records that justify a lane below sizing.lane.
	recordsPerLane = 500
	// laneTokens is the number of tokens in the smallest lane of texts.
	laneTokens = 256
	// frozenSteps is sizing.enoughSteps for a new head on a frozen model.
	frozenSteps = 5000
	// maxRateGrowth is the factor of the batch up to which the learning rate follows it.
	maxRateGrowth = 4
)

// size is the batch that a job has got.
type size struct {
	batch int
	// usual is the batch that the job would have if it did not ask for more lanes than the default.
	usual int
	// rateFactor multiplies the default learning rates.
	rateFactor float64
}

// stretch returns by how much to lengthen the training, in records, because the job asks for more lanes.
func (s size) stretch() float64 { return math.Sqrt(float64(s.batch) / float64(s.usual)) }

// rateFactor returns the factor of the learning rate for a batch that has grown: the same factor for SGD
// (Goyal et al., 2017), and its root for adaptive optimizers (Malladi et al., 2022).
func rateFactor(optimizer string, growth float64) float64 {
	if optimizer != "sgd" {
		growth = math.Sqrt(growth)
	}
	return max(growth, 1)
}

// setSize sets global_batch and lanes. The job trains on its records for a number of epochs,
// unless it says otherwise.
func (d *draft) setSize(s sizing, records int, epochs float64) size {
	if d.Epochs > 0 {
		epochs = float64(d.Epochs)
	}
	if trainsBatchNorm(d.Spec) {
		s.maxBatch = s.batch // a single worker would need memory for all of it
	}
	batch := max(min(roundBatch(int(epochs*float64(records))/s.enoughSteps), s.maxBatch), s.batch)
	lane := s.laneRecords(batch, records)
	wanted := max(batch/lane, minLanes)
	if d.GlobalBatch > 0 {
		batch, wanted = d.GlobalBatch, max(d.GlobalBatch/s.laneRecords(d.GlobalBatch, records), min(wanted, 2*minLanes))
	}
	lanes := max(min(wanted, d.laneLimit(s)), d.Workers.Min)
	if d.Has("lanes") {
		lanes = d.Lanes
	}
	got := size{batch, batch, 1}
	if d.GlobalBatch == 0 {
		got.usual = max(min(batch, max(lanes*lane, s.batch), records), min(lanes, wanted))
		got.batch = widen(got.usual, lanes, wanted, records)
		got.rateFactor = rateFactor("adamw", min(float64(got.batch)/float64(s.batch), maxRateGrowth))
	}
	d.set("global_batch", got.batch)
	d.setLanes(min(lanes, got.batch), got.batch)
	return got
}

// setLanes sets the default for lanes, so that it contradicts none of the job's limits for workers.
func (d *draft) setLanes(lanes, batch int) {
	if d.Has("lanes") {
		return
	}
	if n := d.Workers.Records; n > 0 {
		lanes = max(lanes, (batch+n-1)/n)
	}
	if d.set("lanes", lanes); d.Has("workers.max") && d.Workers.Max > lanes && !d.NeedsPlan() {
		d.replace("workers.max", lanes)
	}
}

// trainsBatchNorm reports whether a job's model has a batch_norm that is not frozen.
func trainsBatchNorm(spec *job.Spec) bool {
	return slices.ContainsFunc(spec.Net.Model, func(n nn.Node) bool { return n.Kind == "batch_norm" && n.Fields["lr_factor"] != 0.0 })
}

// laneRecords returns the number of records in a lane of a batch, for a number of training records.
func (s sizing) laneRecords(batch, records int) int {
	lane := s.lane
	for s.minLane > 0 && lane/2 >= s.minLane && batch/(lane/2) <= records/recordsPerLane {
		lane /= 2
	}
	return lane
}

// laneLimit returns the largest default for lanes that suits the job's other settings.
func (d *draft) laneLimit(s sizing) int {
	switch {
	case d.Net.LocalSteps != nil: // lanes drift apart, so they should be few, but one chat fills a lane
		return max(2*minLanes, 32/s.lane)
	case d.Net.GradientBits == 8: // as in earlier releases; every lane is quantized by itself, which takes time
		return max(2*minLanes, 16/s.lane)
	}
	return maxLanes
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

// roundBatch rounds down to 1, 2, 3, 4, 6, 8, 12, 16, 24, …
func roundBatch(n int) int {
	drop := max(bits.Len(uint(n))-2, 0)
	return n >> drop << drop
}

// scaleRate multiplies a learning rate, and rounds it to two digits.
func scaleRate(lr, factor float64) float64 {
	lr, _ = strconv.ParseFloat(strconv.FormatFloat(lr*factor, 'g', 2, 64), 64)
	return lr
}

// textLane returns the number of texts that have about laneTokens tokens together, at least 1.
func textLane(train *shard.Manifest) int {
	var tokens int64
	for _, p := range train.Planes {
		if p.Variable && p.Role == shard.RoleTokens {
			tokens += p.Total
		}
	}
	return int(max(laneTokens*train.Records/max(tokens, 1), 1))
}

// defaultEpochs returns the number of passes over the records, which may have a fraction. From the size
// at which all epochs would exceed the budget of records, it falls to minEpochs.
func (t training) defaultEpochs(records int) float64 {
	if t.budget == 0 {
		return float64(t.epochs)
	}
	return max(min(float64(t.budget)/float64(records), float64(t.epochs)), float64(t.minEpochs))
}

// setLength sets epochs, or steps if the last epoch is cut short, and the schedule.
func (d *draft) setLength(t training, s size, records int) {
	stepsPerEpoch := (records + s.batch - 1) / s.batch
	steps, _ := d.Length(stepsPerEpoch)
	if steps == 0 {
		epochs, wanted := t.defaultEpochs(records), t.minSteps
		if s.batch > s.usual {
			wanted = max(wanted, min(int(epochs*float64(records)/float64(s.batch)*s.stretch()), t.enoughSteps))
		}
		if steps = int(math.Round(epochs * float64(stepsPerEpoch))); steps < wanted {
			steps = min((wanted+stepsPerEpoch-1)/stepsPerEpoch, t.maxEpochs) * stepsPerEpoch
		}
		if steps%stepsPerEpoch == 0 {
			d.set("epochs", steps/stepsPerEpoch)
		} else {
			d.set("steps", steps)
		}
	}
	d.set("schedule", map[string]any{"cosine": map[string]any{"warmup": steps / 10}})
}
