package graph

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/detmath"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/objective"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
)

// Judged returns the network whose output the loss reads.
func (p *Plan) Judged() *Network { return &p.Nets[len(p.Nets)-1] }

// fitTraining resolves the optimizers, the schedule and the metrics.
func (p *Plan) fitTraining(errs *schema.Errors) {
	for i := range p.Nets {
		p.Nets[i].fitOptimizer(errs)
		p.warnOfAverage(&p.Nets[i])
	}
	p.fitSchedule(errs)
	p.fitEarlyStop(errs)
	p.fitLocalSteps(errs)
	p.fitMetrics(errs)
}

func (n *Network) fitOptimizer(errs *schema.Errors) {
	kind, ok := schema.Lookup(Optimizers(), n.Optimizer, "optimizer", errs)
	if !ok {
		return
	}
	before := len(*errs)
	a := schema.CheckArgs(kind.Entry, n.Optimizer, errs)
	if len(*errs) == before {
		n.Rule = kind.fit(a)
		n.Training = training{LR: a.Float("lr"), L1: float32(a.Float("l1")),
			ClipNorm: a.Float("clip_norm"), ClipValue: a.Float("clip_value"), EMA: a.Float("ema"), MaxNorm: a.Float("max_norm"), lazy: a.Bool("lazy")}
	}
	if n.Training.lazy && n.Training.EMA > 0 {
		errs.Addf(n.Optimizer.Path+".ema", "does not work with lazy, because the average of every row changes in every step; remove one of the two")
	}
}

// warnOfAverage warns if the job ends before the moving average has forgotten the initial parameters.
func (p *Plan) warnOfAverage(net *Network) {
	steps := p.Spec.Total()
	if left := detmath.Power(net.Training.EMA, steps); steps > 0 && left > 0.1 {
		p.Warnings.Addf(net.Optimizer.Path+".ema", "is %v, so after %d steps the initial parameters still make up %.0f %% of the model; lower it, or train longer",
			net.Training.EMA, steps, 100*left)
	}
}

func (p *Plan) fitSchedule(errs *schema.Errors) {
	n := p.Spec.Schedule
	if n.Kind == "" {
		n.Kind = "constant"
	}
	kind, ok := schema.Lookup(Schedules(), n, "schedule", errs)
	if !ok {
		return
	}
	before := len(*errs)
	a := schema.CheckArgs(kind.Entry, n, errs)
	if len(*errs) > before {
		return
	}
	sched := kind.fit(a, p.Spec.StepsPerEpoch)
	if s, ok := sched.(plateau); ok {
		p.Plateau, p.Slow = s, p.fitWatch(a, n.Path, errs)
	}
	p.Sched = sched
	w := a.Int("warmup")
	if fraction := a.Float("max_warmup"); fraction < 1 {
		w = min(w, int(fraction*float64(p.Spec.Total())))
	}
	if w > 0 {
		p.Sched = warmup{n: w, then: p.Sched}
	}
}

// fitEarlyStop resolves Spec.EarlyStop.
func (p *Plan) fitEarlyStop(errs *schema.Errors) {
	n := p.Spec.EarlyStop
	if n == nil {
		return
	}
	before := len(*errs)
	a := schema.CheckArgs(earlyStopEntry(), *n, errs)
	if len(*errs) == before {
		p.Stop, p.KeepBest = p.fitWatch(a, n.Path, errs), a.Bool("restore_best")
	}
}

// fitWatch finds the metric that early stopping or a schedule follows.
func (p *Plan) fitWatch(a schema.Args, path string, errs *schema.Errors) *watch {
	w := &watch{name: a.Text("metric"), metric: -1, delta: a.Float("min_delta"), patience: a.Int("patience")}
	if !p.Spec.Tested {
		errs.Addf(path, "needs an evaluation after every epoch; give the job validation data, such as validation: {fraction: 0.1}")
	}
	if w.name == "loss" {
		return w
	}
	names := p.MetricNames()
	w.metric = slices.Index(names, w.name)
	if w.metric < 0 {
		names = append([]string{"loss"}, names...)
		errs.Addf(path+".metric", "is %q, which the job does not compute; expected one of %s%s", w.name, strings.Join(names, ", "), suggest.DidYouMean(w.name, names))
		return w
	}
	w.Higher = w.metric < len(names)-len(p.Recipe.Numbers) && objective.HigherIsBetter(w.name)
	return w
}

// applyGroups multiplies the factors of every parameter by those of its group.
func (p *Plan) applyGroups(errs *schema.Errors) {
	used := make([]bool, len(p.Spec.Groups))
	for i := range p.Params {
		prm := &p.Params[i]
		for j := range p.Spec.Groups {
			if g := &p.Spec.Groups[j]; inGroup(g, prm.FullName) {
				used[j] = true
				prm.Factor *= g.LRFactor
				prm.Decay = g.DecayFactor
				break
			}
		}
	}
	for j, g := range p.Spec.Groups {
		if !used[j] {
			errs.Addf(g.Path+".match", "matches no parameter, or only those of earlier groups; the names are %s", p.paramNames())
		}
	}
	for i := range p.Nodes {
		if n := &p.Nodes[i]; len(n.ParamIndices) > 0 {
			n.Factor = 0
			for _, j := range n.ParamIndices {
				n.Factor = max(n.Factor, p.Params[j].Factor)
			}
		}
	}
}

// paramNames lists the names of the first parameters.
func (p *Plan) paramNames() string {
	const most = 12
	var names []string
	for i := range p.Params {
		if i == most {
			return strings.Join(names, ", ") + ", …"
		}
		names = append(names, p.Params[i].FullName)
	}
	return strings.Join(names, ", ")
}
