package graph

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/engine/optim"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// fitTraining resolves the optimizers, the schedule, early stopping and local steps.
func (p trainingFitter) fitTraining() {
	for i := range p.Nets {
		p.Nets[i].fitOptimizer(p.errs)
		p.warnOfAverage(&p.Nets[i])
	}
	p.Sched = p.fitSchedule(p.Spec.Schedule)
	if len(*p.errs) == 0 {
		p.fitGroups()
	}
	p.fitEarlyStop()
	p.fitLocalSteps()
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
		if m, ok := n.Rule.(optim.Muon); ok {
			n.Rule, n.Muon = m.Others, &m
		}
		n.Training = training{LR: a.Float("lr"), L1: float32(a.Float("l1")),
			ClipNorm: a.Float("clip_norm"), ClipValue: a.Float("clip_value"), EMA: a.Float("ema"), MaxNorm: a.Float("max_norm"), lazy: a.Bool("lazy")}
	}
	if n.Training.lazy && n.Training.EMA > 0 {
		errs.Addf(n.Optimizer.Path+".ema", "ema does not work with lazy, because lazy updates only some embedding rows in a step, and the moving average changes all of them; remove ema or lazy")
	}
}

// warnOfAverage warns if the job is too short for its exponential moving average of the weights. That is the case if
// the initial weights still make up more than a tenth of the average when training ends.
func (p trainingFitter) warnOfAverage(net *Network) {
	steps := p.Spec.Total()
	if left := detmath.Power(net.Training.EMA, steps); steps > 0 && left > 0.1 {
		p.Warnings.Addf(net.Optimizer.Path+".ema", "the decay of the moving average is %v, so after %d steps the initial parameters still make up %.0f %% of the averaged model; "+
			"lower ema, or train longer",
			net.Training.EMA, steps, 100*left)
	}
}

// fitSchedule builds the learning rate schedule that n describes, including its warm-up. It returns nil after reporting
// an error.
func (p trainingFitter) fitSchedule(n schema.Node) schedule {
	if n.Kind == "" {
		n.Kind = "constant"
	}
	kind, ok := schema.Lookup(Schedules(), n, "schedule", p.errs)
	if !ok {
		return nil
	}
	before := len(*p.errs)
	a := schema.CheckArgs(kind.Entry, n, p.errs)
	if len(*p.errs) == before && kind.check != nil {
		kind.check(a, n.Path, p.errs)
	}
	if len(*p.errs) > before {
		return nil
	}
	sched := kind.fit(a, p.Spec.StepsPerEpoch)
	if s, ok := sched.(plateau); ok {
		p.Plateau, p.Slow = s, p.fitWatch(a, n.Path)
	}
	w := a.Int("warmup")
	if fraction := a.Float("max_warmup"); fraction < 1 {
		w = min(w, int(fraction*float64(p.Spec.Total())))
	}
	if w > 0 {
		return warmup{n: w, then: sched}
	}
	return sched
}

// fitEarlyStop checks the settings in Spec.EarlyStop, and stores them in the plan.
func (p trainingFitter) fitEarlyStop() {
	n := p.Spec.EarlyStop
	if n == nil {
		return
	}
	before := len(*p.errs)
	a := schema.CheckArgs(earlyStopEntry(), *n, p.errs)
	if len(*p.errs) == before {
		p.Stop, p.KeepBest = p.fitWatch(a, n.Path), a.Bool("restore_best")
	}
}

// fitWatch creates a watch, which detects that a metric has stopped improving, for early stopping or for the plateau
// schedule. It also looks up the metric to track.
func (p trainingFitter) fitWatch(a schema.Args, path string) *watch {
	w := &watch{name: a.Text("metric"), metric: -1, delta: a.Float("min_delta"), patience: a.Int("patience")}
	if !p.Spec.Tested {
		p.errs.Addf(path, "this setting needs an evaluation after every epoch, but the job has no data to evaluate on; give the job validation data, as in %s", remedy.Set("data.validation.fraction", 0.1))
	}
	if w.name == "loss" {
		return w
	}
	names := p.MetricNames()
	w.metric = slices.Index(names, w.name)
	if w.metric < 0 {
		names = append([]string{"loss"}, names...)
		p.errs.Addf(path+".metric", "the job does not compute the metric %q; expected one of %s%s", w.name, strings.Join(names, ", "), suggest.DidYouMean(w.name, names))
		return w
	}
	w.Higher = w.metric < len(names)-len(p.Recipe.Numbers) && objective.HigherIsBetter(w.name)
	return w
}

// applyGroups assigns each parameter to the first parameter group that matches its name. It applies that group's
// factors for the learning rate and the weight decay.
func (p trainingFitter) applyGroups() {
	used := make([]bool, len(p.Spec.Groups))
	for i := range p.Params {
		prm := &p.Params[i]
		for j := range p.Spec.Groups {
			if g := &p.Spec.Groups[j]; inGroup(g, prm.FullName) {
				used[j] = true
				prm.Factor *= g.LRFactor
				prm.Decay, prm.group = g.DecayFactor, g
				break
			}
		}
	}
	for j, g := range p.Spec.Groups {
		if !used[j] {
			p.errs.Addf(g.Path+".match", "the pattern matches no parameter, or only parameters that belong to earlier groups; the parameter names are %s", p.paramNames())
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

// paramNames lists the names of the first few parameters, for an error message.
func (p trainingFitter) paramNames() string {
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

// fitLocalSteps checks the settings in Spec.LocalSteps, and stores them in the plan.
func (p trainingFitter) fitLocalSteps() {
	n := p.Spec.LocalSteps
	if n == nil {
		return
	}
	before := len(*p.errs)
	a := schema.CheckArgs(localStepsEntry(), *n, p.errs)
	if len(*p.errs) > before {
		return
	}
	p.Local = localSteps{Steps: a.Int("steps"), LR: a.Float("outer_lr"), Momentum: a.Float("outer_momentum"),
		Restart: a.Text("optimizer_state") == "restart"}
	for _, net := range p.Nets {
		if net.Training.EMA > 0 {
			p.errs.Addf(net.Optimizer.Path+".ema", "ema does not work with local_steps, whose outer optimizer already averages the parameters; remove one of the two")
		}
		if p.Local.Restart && net.Optimizer.Kind == "adadelta" {
			p.errs.Addf(n.Path+".optimizer_state", "adadelta does not work with optimizer_state: restart, which would reset its step sizes "+
				"whenever the workers average their models. Set optimizer_state to average, or use another optimizer")
		}
	}
}

// checkQuantized reports an error if Spec.GradientBits is not a supported width, or is used without exact arithmetic.
func (p trainingFitter) checkQuantized() {
	switch s := &p.Spec; {
	case !s.Quantized():
	case s.GradientBits != 4 && s.GradientBits != 8 && s.GradientBits != 16:
		p.errs.Addf("gradients", "gradients cannot be quantized to %d bits; expected 32, 16, 8 or 4", s.GradientBits)
	case !s.Exact:
		p.errs.Addf("gradients", "int%d needs exact arithmetic; remove either arithmetic: fast or the field gradients", s.GradientBits)
	}
}

// checkInt8 reports an error if the job asks for int8, but no layer can use it. For mixed precision it only warns,
// because whether that applies depends on the batch size.
func (p trainingFitter) checkInt8() {
	switch {
	case !p.Spec.Int8 || p.Precision().Int8Weights() > 0 || p.Precision().MixedWeights() > 0:
	case p.Spec.Mixed:
		p.Warnings.Addf("precision", "mixed has no effect, because no layer of this model qualifies. It applies only to dense and "+
			"attention layers with at least %d inputs and outputs, and to %s. A layer must also process %d rows in a step, "+
			"and must not be an output layer", minMixedWidth, p.Precision().Int8Convolutions(), minMixedRows)
	case slices.ContainsFunc(p.Params, func(prm Param) bool { return prm.Factor == 0 && prm.quantizable() }):
		p.Warnings.Addf("precision", "int8 has no effect, because the only frozen weights that qualify are constants, which stay in "+
			"float32 (their names begin with %q)", constantPrefix)
	case p.Trained == p.Size:
		p.errs.Addf("precision", "int8 applies only to frozen weights, but this job has none. To train with int8 matrix multiplications, "+
			"use %s. Alternatively, freeze some layers with lr_factor: 0, or freeze a pretrained model with %s (a transformer can "+
			"also use the mode lora)%s",
			remedy.Set("precision", "mixed"), remedy.Set("model.mode", "frozen"), remedy.OnCommandLine("use --precision int8 to run a trained model in int8"))
	default:
		p.errs.Addf("precision", "int8 applies only to frozen dense and attention layers with at least %d inputs and outputs, "+
			"and to frozen %s; this job has none, so remove precision", tensor.Int8Block, p.Precision().Int8Convolutions())
	}
}
