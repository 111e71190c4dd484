package graph

import (
	"github.com/lockstep-ml/lockstep/internal/base/cost"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/optim"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
)

// localSteps holds the settings of a training in which every lane takes steps by itself.
type localSteps struct {
	Steps        int // from one combination of the lanes to the next; 0 combines them in every step
	LR, Momentum float64
	Restart      bool // the optimizers keep only the factors of their second moments from round to round
	Delay        int  // the last steps of a round, which overlap with its all-reduce
}

// LocalStepsFields returns the fields of Spec.LocalSteps.
func LocalStepsFields() []schema.Field { return localStepsEntry().Fields }

func localStepsEntry() schema.Entry {
	return schema.Entry{Name: "local_steps", Fields: []schema.Field{
		schema.Integer("steps", 0, "updates that every lane makes by itself before the lanes are combined; an epoch is divided into equal rounds of at most this many").AtLeast(2).AtMost(1e6).Nameless().Needed(),
		schema.Number("outer_lr", 1, "learning rate of the outer optimizer, which moves the parameters towards the mean of the lanes; 1 without momentum takes the mean itself").Over(0).AtMost(2),
		schema.Number("outer_momentum", 0, "Nesterov momentum of the outer optimizer").AtLeast(0).Under(1),
		schema.Word("optimizer_state", "average", []string{"average", "restart"}, "average exchanges the state of the lanes' optimizers; with restart, momentum starts at 0 in every round, and lanes exchange little more than one number per parameter"),
		schema.Integer("delay", 0, "the all-reduce starts this many steps before the end of a round, and runs while they are computed; what they learn is sent in the next round; needs optimizer_state: restart").AtLeast(0).AtMost(1e6),
	}}
}

// fitLocalSteps resolves Spec.LocalSteps.
func (p *Plan) fitLocalSteps(errs *schema.Errors) {
	n := p.Spec.LocalSteps
	if n == nil {
		return
	}
	before := len(*errs)
	a := schema.CheckArgs(localStepsEntry(), *n, errs)
	if len(*errs) > before {
		return
	}
	p.Local = localSteps{Steps: a.Int("steps"), LR: a.Float("outer_lr"), Momentum: a.Float("outer_momentum"),
		Restart: a.Text("optimizer_state") == "restart", Delay: a.Int("delay")}
	if l := p.Local; l.Delay >= l.Steps {
		errs.Addf(n.Path+".delay", "is %d, but a round has %d steps; use at most half of them", l.Delay, l.Steps)
	} else if l.Delay > 0 && !l.Restart {
		errs.Addf(n.Path+".delay", "needs optimizer_state: restart; add that, or remove delay")
	}
	for _, net := range p.Nets {
		if net.Training.EMA > 0 {
			errs.Addf(net.Optimizer.Path+".ema", "does not work with local_steps, whose outer optimizer already averages the parameters; remove one of the two")
		}
	}
}

// StatePart is what lanes exchange of one slot of one parameter.
type StatePart struct {
	Param, Slot int
	Factors     optim.Factors // the slot as it is, unless it holds roots
	At          int           // in the state of a lane
	Sums        []int32
	Width       int
}

// Rule returns the update rule of parameter j.
func (p *Plan) Rule(j int) optim.Rule { return p.Network(j).Rule }

// StateParts lists the slots that hold second moments, or all others. It also returns their size.
func (p *Plan) StateParts(second, factored bool) (parts []StatePart, size int) {
	for _, j := range p.Order {
		prm, rule := &p.Params[j], p.Rule(j)
		for slot := range rule.Slots() {
			if (slot == rule.Moments().Second) != second {
				continue
			}
			part := StatePart{Param: j, Slot: slot, At: size, Factors: optim.Factors{Rows: prm.Size()}}
			if second && factored {
				part.Factors = optim.NewFactors(prm.Shape[0], prm.Size())
			}
			parts, size = append(parts, part), size+part.Factors.Size()
		}
	}
	return parts, size
}

// ExchangedParts lists the parts of the optimizer's state that lanes exchange in a round, as StateParts does.
func (p *Plan) ExchangedParts(second bool) (parts []StatePart, size int) {
	if p.Local.Restart && !second {
		return nil, 0
	}
	return p.StateParts(second, p.Factored())
}

// Factored reports whether lanes exchange only the factors of second moments.
func (p *Plan) Factored() bool { return p.Local.Restart || p.Spec.Quantized() }

// RoundBits returns Bucket.Bits for the sums of a round that are as large as the parameters. They are
// packed if that saves bytes.
func (p *Plan) RoundBits() int {
	if p.Spec.Quantized() || p.Spec.Exact && p.SparseSize() > 0 {
		return p.Spec.SumBits()
	}
	return 0
}

// exchangedState counts the numbers of the optimizer's state that lanes exchange in a round.
func (p *Plan) exchangedState() (moments, roots int) {
	_, moments = p.ExchangedParts(false)
	_, roots = p.ExchangedParts(true)
	return moments, roots
}

// replicaValues counts the numbers that local steps need in addition, given those in the optimizer's slots.
func (p *Plan) replicaValues(slots float64) (fixed, perLane float64) {
	moments, roots := p.exchangedState()
	size, sums := float64(p.Trained), float64(p.Trained+moments+roots)
	if p.Local.Restart {
		slots = float64(2 * roots)
	}
	origin := size + float64(p.BufferSize) + slots
	if fixed, perLane = origin+size+sums, sums; p.Local.Delay > 0 {
		return fixed + origin, perLane + size
	}
	return fixed, perLane
}

// addRoundCost replaces the all-reduce of a step by that of a round.
func (p *Plan) addRoundCost(c *cost.Network, lengths map[string]float64) {
	moments, roots := p.exchangedState()
	sent, l := float64(p.Trained+moments), p.Local
	c.PerLane, c.Exchanges = c.PerLane+c.Update, 2
	if l.Restart {
		steps, copies := l.Steps, 2 // the parameters, and the momentum of the outer optimizer
		if l.Delay > 0 {
			steps, copies = 2*l.Steps-l.Delay, 3
		}
		sent, c.StateBytes = 0, float64(4*(copies*p.Trained+p.BufferSize+roots))
		for _, j := range p.Order {
			sent += p.touched(j, steps, lengths)
		}
	}
	if c.Bytes, c.Packed = float64(sent*cost.Bits(p.Spec.SumBits(), p.Spec.Lanes)/8)+float64(4*roots), 0; p.RoundBits() > 0 {
		c.Packed = sent
	}
}
