package nn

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
func (p *Plan) fitLocalSteps(errs *Errors) {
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

// LocalSteps returns the largest number of steps that every lane takes by itself; 0 if the
// lanes are combined in every step. Trainer.Replicas takes such steps.
func (p *Plan) LocalSteps() int { return p.local.steps }
