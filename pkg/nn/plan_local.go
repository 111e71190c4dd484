package nn

import (
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/optim"
)

// localSteps holds the settings of a training in which every lane takes steps by itself.
type localSteps struct {
	steps        int // from one combination of the lanes to the next; 0 combines them in every step
	lr, momentum float64
}

// LocalStepsFields returns the fields of Spec.LocalSteps.
func LocalStepsFields() []Field { return localStepsEntry().Fields }

func localStepsEntry() Entry {
	return Entry{Name: "local_steps", Fields: []Field{
		integer("steps", 0, "updates that every lane makes by itself before the lanes are combined; an epoch is divided into equal rounds of at most this many").min(2).max(1e6).short().required(),
		number("outer_lr", 1, "learning rate of the outer optimizer, which moves the parameters towards the mean of the lanes; 1 without momentum takes the mean itself").above(0).max(2),
		number("outer_momentum", 0, "Nesterov momentum of the outer optimizer").min(0).below(1),
	}}
}

// fitLocalSteps resolves Spec.LocalSteps.
func (p *graphPlan) fitLocalSteps(errs *Errors) {
	n := p.spec.LocalSteps
	if n == nil {
		return
	}
	before := len(*errs)
	a := checkArgs(localStepsEntry(), *n, errs)
	if len(*errs) > before {
		return
	}
	p.local = localSteps{steps: a.Int("steps"), lr: a.Float("outer_lr"), momentum: a.Float("outer_momentum")}
	for _, net := range p.nets {
		if net.training.ema > 0 {
			errs.addf(net.Optimizer.Path+".ema", "does not work with local_steps, whose outer optimizer already averages the parameters; remove one of the two")
		}
	}
}

// statePart is what lanes exchange of one slot of one parameter.
type statePart struct {
	param, slot int
	factors     optim.Factors // the slot as it is, unless it holds roots
	at          int           // in meanState.lanes
	sums        []int32
	width       int
}

// rule returns the update rule of parameter j.
func (p *graphPlan) rule(j int) optim.Rule { return p.network(j).rule }

// stateParts lists the slots that hold second moments, or all others. It also returns their size.
func (p *graphPlan) stateParts(second, factored bool) (parts []statePart, size int) {
	for _, j := range p.order {
		prm, rule := &p.params[j], p.rule(j)
		for slot := range rule.Slots() {
			if (slot == rule.Moments().Second) != second {
				continue
			}
			part := statePart{param: j, slot: slot, at: size, factors: optim.Factors{Rows: prm.Size()}}
			if second && factored {
				part.factors = optim.NewFactors(prm.Shape[0], prm.Size())
			}
			parts, size = append(parts, part), size+part.factors.Size()
		}
	}
	return parts, size
}

// exchangedState counts the numbers of the optimizer's state that lanes exchange in a round.
func (p *graphPlan) exchangedState() (moments, roots int) {
	_, moments = p.stateParts(false, false)
	_, roots = p.stateParts(true, p.spec.quantized())
	return moments, roots
}
