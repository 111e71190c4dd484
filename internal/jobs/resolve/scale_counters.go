package resolve

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// A larger batch leaves fewer steps per epoch and in total, which changes the meaning of every field that counts steps
// or epochs. scale_rate.go adjusts the warm-up, the schedule and the moving average, and this file adjusts the other
// fields. TestEveryCounterHasARule lists all of them.

// minNormSpans ensures that a job with batch_norm keeps enough steps when its batch is enlarged for a cluster. The
// running statistics average over about 1/momentum steps, and the job must last at least this many times as long.
const minNormSpans = 10

// setCounters adjusts the fields that count steps or epochs, such as patience and lr_decay, to a larger batch and the
// new number of steps. It returns false if the job has such a field that cannot be adjusted.
func (p *planner) setCounters(d *draft.Draft, batch, steps int) bool {
	net := p.base.Spec.Net
	oldSteps, oldEpochs := p.base.Length()
	perEpoch := p.stepsPerEpoch(batch)
	epochs := (steps + perEpoch - 1) / perEpoch

	// Evaluations are noisy for a certain number of steps, whatever the batch size. The patience of early stopping
	// counts epochs, so raise it to cover as many steps as before.
	if net.EarlyStop != nil {
		patience := nn.Args(net.EarlyStop.Fields).Int("patience")
		sameSteps := (patience*p.base.StepsPerEpoch() + perEpoch - 1) / perEpoch
		d.Replace("early_stop.patience", max(min(sameSteps, epochs), patience))
	}
	// Keep the plateau schedule's patience at the same fraction of the epochs. If it covered as many steps as before,
	// the learning rate might never fall.
	if net.Schedule.Kind == "plateau" && epochs > oldEpochs {
		patience := number("schedule", net.Schedule, "patience")
		d.Replace("schedule.plateau.patience", int(math.Ceil(patience*float64(epochs)/float64(oldEpochs))))
	}
	if net.Optimizer.Fields["lr_decay"] != nil {
		decay := number("optimizer", net.Optimizer, "lr_decay")
		d.Replace("optimizer."+net.Optimizer.Kind+".lr_decay", decay*float64(oldSteps)/float64(steps))
	}

	startsInEpoch := p.base.Spec.Start.Step > 0 // start.step counts steps of the original batch size.
	return !startsInEpoch && !slices.ContainsFunc(net.Groups, hasCountingSchedule) && p.renewsStatistics(steps)
}

// setLastEpoch prevents a planned job with batch_norm from stopping early, by raising the patience to the number of
// epochs. The job still delivers its best epoch.
//
// While the raised learning rate is high, a single update can make the running statistics stale, whatever their
// momentum. An evaluation then reveals little about the weights, and must not end the job. This applies only to
// schedules that decay towards the last step. A job with another schedule may rely on early stopping, and keeps it.
func (p *planner) setLastEpoch(d *draft.Draft, batch, steps int) {
	net := p.base.Spec.Net
	if net.EarlyStop == nil || len(p.normMomenta()) == 0 || !slices.Contains([]string{"cosine", "one_cycle"}, net.Schedule.Kind) {
		return
	}

	perEpoch := p.stepsPerEpoch(batch)
	epochs := (steps + perEpoch - 1) / perEpoch
	d.Replace("early_stop.patience", max(epochs, nn.Args(net.EarlyStop.Fields).Int("patience")))
}

// hasCountingSchedule reports whether a parameter group has its own schedule that counts steps or epochs.
func hasCountingSchedule(g nn.Group) bool {
	kind := g.Schedule.Kind
	return kind == "step" || kind == "exponential" || kind == "plateau" || number("schedule", g.Schedule, "warmup") > 0
}

// renewsStatistics reports whether the given number of steps is enough for the running statistics of every trained
// batch_norm layer to converge. A plan cannot raise their momentum instead, because pretrained models have no field for
// it.
func (p *planner) renewsStatistics(steps int) bool {
	return !slices.ContainsFunc(p.normMomenta(), func(momentum float64) bool { return float64(steps)*momentum < minNormSpans })
}

// normMomenta returns the momentum of every batch_norm that is trained.
func (p *planner) normMomenta() (all []float64) {
	_, layers := p.base.Plan.Graph()
	for _, l := range layers {
		if l.Kind == "batch_norm" && l.Args.Float("lr_factor") != 0 {
			all = append(all, l.Args.Float("momentum"))
		}
	}
	return all
}
