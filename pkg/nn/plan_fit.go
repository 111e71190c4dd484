package nn

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// judged returns the network whose output the loss reads.
func (p *graphPlan) judged() *planNetwork { return &p.nets[len(p.nets)-1] }

// fitTraining resolves the optimizers, the schedule and the metrics.
func (p *graphPlan) fitTraining(errs *Errors) {
	for i := range p.nets {
		p.nets[i].fitOptimizer(errs)
	}
	p.fitSchedule(errs)
	p.fitEarlyStop(errs)
	p.fitLocalSteps(errs)
	p.fitMetrics(errs)
}

func (n *planNetwork) fitOptimizer(errs *Errors) {
	kind, ok := lookup(optimizerKinds(), n.Optimizer, "optimizer", errs)
	if !ok {
		return
	}
	before := len(*errs)
	a := checkArgs(kind.Entry, n.Optimizer, errs)
	if len(*errs) == before {
		n.rule = kind.fit(a)
		n.training = training{lr: a.Float("lr"), l1: float32(a.Float("l1")),
			clipNorm: a.Float("clip_norm"), clipValue: a.Float("clip_value"), ema: a.Float("ema"), maxNorm: a.Float("max_norm"), lazy: a.Bool("lazy")}
	}
	if n.training.lazy && n.training.ema > 0 {
		errs.addf(n.Optimizer.Path+".ema", "does not work with lazy, because the average of every row changes in every step; remove one of the two")
	}
}

func (p *graphPlan) fitSchedule(errs *Errors) {
	n := p.spec.Schedule
	if n.Kind == "" {
		n.Kind = "constant"
	}
	kind, ok := lookup(scheduleKinds(), n, "schedule", errs)
	if !ok {
		return
	}
	before := len(*errs)
	a := checkArgs(kind.Entry, n, errs)
	if len(*errs) > before {
		return
	}
	sched := kind.fit(a, p.spec.StepsPerEpoch)
	if s, ok := sched.(plateau); ok {
		p.plateau, p.slow = s, p.fitWatch(a, n.Path, errs)
	}
	p.sched = sched
	if w := a.Int("warmup"); w > 0 {
		p.sched = warmup{n: w, then: p.sched}
	}
}

// fitEarlyStop resolves Spec.EarlyStop.
func (p *graphPlan) fitEarlyStop(errs *Errors) {
	n := p.spec.EarlyStop
	if n == nil {
		return
	}
	before := len(*errs)
	a := checkArgs(earlyStopEntry(), *n, errs)
	if len(*errs) == before {
		p.stop, p.keepBest = p.fitWatch(a, n.Path, errs), a.Bool("restore_best")
	}
}

// fitWatch finds the metric that early stopping or a schedule follows.
func (p *graphPlan) fitWatch(a Args, path string, errs *Errors) *watch {
	w := &watch{name: a.Text("metric"), metric: -1, delta: a.Float("min_delta"), patience: a.Int("patience")}
	if !p.spec.Tested {
		errs.addf(path, "needs an evaluation after every epoch; give the job validation data, such as validation: {fraction: 0.1}")
	}
	if w.name == "loss" {
		return w
	}
	names := p.MetricNames()
	w.metric = slices.Index(names, w.name)
	if w.metric < 0 {
		names = append([]string{"loss"}, names...)
		errs.addf(path+".metric", "is %q, which the job does not compute; expected one of %s%s", w.name, strings.Join(names, ", "), suggest.DidYouMean(w.name, names))
		return w
	}
	w.higher = w.metric < len(names)-len(p.recipe.Numbers) && HigherIsBetter(w.name)
	return w
}

// applyGroups multiplies the factors of every parameter by those of its group.
func (p *graphPlan) applyGroups(errs *Errors) {
	used := make([]bool, len(p.spec.Groups))
	for i := range p.params {
		prm := &p.params[i]
		for j := range p.spec.Groups {
			if g := &p.spec.Groups[j]; inGroup(g, prm.name) {
				used[j] = true
				prm.factor *= g.LRFactor
				prm.decay = g.DecayFactor
				break
			}
		}
	}
	for j, g := range p.spec.Groups {
		if !used[j] {
			errs.addf(g.Path+".match", "matches no parameter, or only those of earlier groups; the names are %s", p.paramNames())
		}
	}
	for i := range p.nodes {
		if n := &p.nodes[i]; len(n.params) > 0 {
			n.factor = 0
			for _, j := range n.params {
				n.factor = max(n.factor, p.params[j].factor)
			}
		}
	}
}

// paramNames lists the names of the first parameters.
func (p *graphPlan) paramNames() string {
	const most = 12
	var names []string
	for i := range p.params {
		if i == most {
			return strings.Join(names, ", ") + ", …"
		}
		names = append(names, p.params[i].name)
	}
	return strings.Join(names, ", ")
}
