package resolve

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// setOptimizer adapts the optimizer to a batch that has been enlarged by the given factor. It raises the learning rate
// and lowers Adam's betas. It also adjusts the moving average of the parameters (ema) to cover the same fraction of the
// steps as before.
func (p *planner) setOptimizer(d *draft.Draft, growth float64, steps int) {
	optimizer, changed := d.Net.Optimizer, object{}
	if p.raisesRate() {
		changed["lr"] = draft.ScaleRate(learningRate(optimizer), draft.RateFactor(optimizer.Kind, min(growth, p.maxRateGrowth())))
		p.capHeadRate(d, draft.Number(changed["lr"])/learningRate(optimizer))
	}
	if p.sumsLoss() {
		undoGrowthOfSum(optimizer, changed, growth)
	}
	if p.suitsLargeBatches() {
		changed["beta1"], changed["beta2"] = cmp.Or(optimizer.Fields["beta1"], any(scaledBeta1)), cmp.Or(optimizer.Fields["beta2"], any(scaledBeta2))
	}
	if ema, _ := optimizer.Fields["ema"].(float64); ema > 0 {
		old, _ := p.base.Length()
		changed["ema"] = roundedPower(ema, float64(old)/float64(steps))
	}
	replaceFields(d, "optimizer", optimizer, changed)
}

// sumsLoss reports whether the loss is a sum over the batch, so that its gradient grows with the batch.
func (p *planner) sumsLoss() bool { return p.base.Spec.Net.Loss.Fields["reduction"] == "sum" }

// canCompensateSummedLoss reports whether the plan can keep the size of the updates right when the batch grows. That
// fails only for SGD with a summed loss and a fixed learning rate, because the gradient then grows with the batch.
func (p *planner) canCompensateSummedLoss(growth float64) bool {
	return growth == 1 || !p.sumsLoss() || p.base.Spec.Net.Optimizer.Kind != "sgd" || p.raisesRate()
}

// undoGrowthOfSum compensates for a loss that is summed over the batch, whose gradient grows when the batch is
// enlarged. It updates the given map of optimizer settings, so that the optimizer behaves as if the gradient had not
// grown.
func undoGrowthOfSum(optimizer nn.Node, changed object, growth float64) {
	if rate, ok := changed["lr"].(float64); ok && optimizer.Kind == "sgd" {
		changed["lr"] = rate / growth
	}

	likeGradients := []string{"clip_norm", "clip_value", "l1"}
	// The listed optimizers decouple weight decay from the gradient, so their decay needs no scaling.
	if !slices.Contains([]string{"adamw", "muon", "lamb", "lion"}, optimizer.Kind) {
		likeGradients = append(likeGradients, "weight_decay")
	}
	for _, name := range likeGradients {
		if value := number("optimizer", optimizer, name); value > 0 {
			changed[name] = value * growth
		}
	}
}

// raisesRate reports whether the plan may scale the learning rate with the batch size. It may not for adadelta, for
// which no scaling rule is known. It also may not if a parameter group has its own schedule, because that group would
// get no warm-up.
func (p *planner) raisesRate() bool {
	net := p.base.Spec.Net
	return p.open("lr") && net.Optimizer.Kind != "adadelta" && !slices.ContainsFunc(net.Groups, func(g nn.Group) bool { return g.Schedule.Kind != "" })
}

// setSchedule adapts the learning rate schedule to a new batch size and number of steps, so that the rate falls at the
// same fractions of the training. It returns false if the job specifies a warm-up that would take too large a part of
// the steps.
func (p *planner) setSchedule(d *draft.Draft, growth float64, batch, steps int) bool {
	schedule, changed, ok := d.Net.Schedule, object{}, true
	schedule.Kind = cmp.Or(schedule.Kind, "constant")
	old, _ := p.base.Length()
	perEpoch := p.stepsPerEpoch(batch)
	if stretch := float64(steps) * float64(p.base.StepsPerEpoch()) / (float64(old) * float64(perEpoch)); stretch > freeStretch {
		switch schedule.Kind {
		case "step":
			changed["every"] = math.Round(100*stretch*number("schedule", schedule, "every")) / 100
		case "exponential":
			changed["gamma"] = roundedPower(number("schedule", schedule, "gamma"), 1/stretch)
		}
	}
	warmup := number("schedule", schedule, "warmup")
	switch {
	case growth == 1 && !p.switched:
	case !p.open("warmup"):
		ok = min(warmup/float64(steps), number("schedule", schedule, "max_warmup")) <= max(draft.MaxWarmup, warmup/float64(old))
	// These schedules start with a rising rate, so they need no warm-up.
	case schedule.Kind == "one_cycle", schedule.Kind == "table" && warmup == 0 && p.base.Plan.RateFactor(0) < 0.5:
	default:
		fraction := max(warmup/float64(old), minScaledWarmup*math.Sqrt(growth))
		changed["warmup"] = int(min(fraction, draft.MaxWarmup) * float64(steps))
	}
	if growth > 1 && p.suitsLargeBatches() {
		changed["hold"] = cmp.Or(schedule.Fields["hold"], any(scaledHold))
	}
	replaceFields(d, "schedule", schedule, changed)
	return ok
}

// replaceFields overwrites some fields of the job's optimizer or schedule, and keeps its other fields. The path selects
// the setting, and the node is its current value.
func replaceFields(d *draft.Draft, path string, n nn.Node, changed object) {
	if len(changed) > 0 {
		fields := object{}
		maps.Copy(fields, n.Fields)
		maps.Copy(fields, changed)
		d.Replace(path, object{n.Kind: fields})
	}
}

// roundedPower returns x^y to six decimals, for a positive x.
func roundedPower(x, y float64) float64 {
	return math.Round(1e6*detmath.Exp(float64(y*detmath.Log(x)))) / 1e6
}

func learningRate(optimizer nn.Node) float64 { return number("optimizer", optimizer, "lr") }

// number returns the value of a numeric field of an optimizer or a schedule, or the field's default if it is not set.
// The first argument is "optimizer" or "schedule".
func number(class string, n nn.Node, name string) float64 {
	if value := n.Fields[name]; value != nil {
		return draft.Number(value)
	}
	for _, e := range nn.Catalogue() {
		if e.Class == class && e.Name == n.Kind {
			return draft.Number(e.Fields[slices.IndexFunc(e.Fields, func(f nn.Field) bool { return f.Name == name })].Default)
		}
	}
	return 0
}
