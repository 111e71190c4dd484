package nn

import (
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"
)

// planHead is an output of the last network with its loss.
type planHead struct {
	Output
	layer  string // the layer that From names, or that computes the output of that block
	output int    // the value that is predicted
	logits int    // the value that the loss reads: the output, or the input of its activation
	column int    // of Plan.targets
	target Target
	loss   Loss
	weight float64
	whole  bool // metrics read the output behind an activation that is part of the loss
	// ensemble computes the logits if its members have their own losses; otherwise it is nil.
	ensemble *planNode
}

// planMetric is a metric of an output.
type planMetric struct {
	metric.Metric
	head int
}

// multiOutput reports whether the job lists its outputs. Each loss is then divided by its number
// of terms before the backward pass; a single loss is divided afterwards.
func (p *graphPlan) multiOutput() bool { return len(p.spec.Outputs) > 0 }

// losses returns the number of losses that are accumulated apart.
func (p *graphPlan) losses() int { return max(len(p.nets), len(p.heads)) }

// findTargets makes a head for every output, and finds its target.
func (p *graphPlan) findTargets(errs *Errors) {
	s := &p.spec
	var names []string
	for _, t := range p.targets {
		names = append(names, t.Name)
	}
	if !p.multiOutput() {
		if len(names) > 1 && p.recipe.Supervised {
			errs.addf("loss", "compares one target, but the data has %s; give each a loss in outputs", strings.Join(names, ", "))
		}
		p.heads = []planHead{{Output: Output{Loss: s.Loss, Metrics: s.Metrics}, target: p.recipe.Target, weight: 1}}
		if p.towers != nil {
			p.heads[0].target = Target{}
		}
		return
	}
	if s.Loss.Kind != "" || len(s.Metrics) > 0 {
		errs.addf("outputs", "have their own loss and metrics; move loss and metrics into them")
	}
	if !p.recipe.Supervised {
		errs.addf("outputs", "need the supervised recipe; remove the recipe, or use loss")
	}
	layers := map[string]string{}
	for _, n := range s.Model {
		for _, name := range append([]string{n.Name}, n.Blocks...) {
			layers[name] = n.Name
		}
	}
	delete(layers, "")
	for _, o := range s.Outputs {
		if layers[o.From] == "" {
			errs.addf(o.Path+".from", "there is no layer or block named %q%s", o.From, suggest.DidYouMean(o.From, slices.Sorted(maps.Keys(layers))))
		}
		h := planHead{Output: o, layer: layers[o.From], column: slices.Index(names, o.Target), weight: o.Weight}
		switch {
		case len(names) == 1 && (o.Target == "" || names[0] == ""):
			h.column = 0
		case h.column < 0:
			errs.addf(o.Path+".target", "is %q; expected one of %s%s", o.Target, strings.Join(names, ", "), suggest.DidYouMean(o.Target, names))
			continue
		}
		if h.target = p.targets[h.column]; o.Weight == 0 {
			h.weight = 1
		}
		if !(h.weight > 0) || !finite(h.weight) {
			errs.addf(o.Path+".weight", "is %v; expected a number above 0", o.Weight)
		}
		p.heads = append(p.heads, h)
	}
}

// findOutputs finds the value of every head in the last network.
func (p *graphPlan) findOutputs(net *planNetwork) {
	for i := range p.heads {
		h := &p.heads[i]
		if h.output = net.output; p.multiOutput() {
			h.output = slices.IndexFunc(p.values, func(v planValue) bool { return v.named == h.layer })
		}
		h.logits = h.output
	}
	net.output, net.logits = p.heads[0].output, p.heads[0].output
}

// fitLosses fits the loss of every output.
func (p *graphPlan) fitLosses(errs *Errors) {
	for i := range p.heads {
		h := &p.heads[i]
		p.fitLoss(h, errs)
		if slices.ContainsFunc(p.heads[:i], func(o planHead) bool {
			return o.output == h.output || p.values[o.logits].root == p.values[h.logits].root
		}) {
			errs.addf(h.Path+".from", "%q already has a loss; give this output a layer of its own", h.From)
		}
		if _, ok := h.loss.(ctc); ok && p.multiOutput() {
			errs.addf(h.Loss.Path, "ctc must be the only loss of a job; use loss instead of outputs")
		}
	}
	p.judged().logits = p.heads[0].logits
	for _, n := range p.nodes {
		if n.Loss && p.multiOutput() {
			errs.addf(n.path, "%s adds a loss of its own, which outputs do not support; use loss", n.kind)
		}
	}
}

func (p *graphPlan) fitLoss(h *planHead, errs *Errors) {
	n := h.Loss
	kind, ok := lookup(lossKinds(), n, "loss", errs)
	if !ok {
		return
	}
	if base, ok := lookup(lossKinds(), Node{Kind: BaseLoss(n)}, "loss", new(Errors)); ok {
		kind.contains = base.contains
	}
	last := &p.nodes[p.values[h.output].node]
	if kind.contains != nil && kind.contains(last.Layer) {
		h.logits, last.inLoss = last.in[0], !p.isRead(h.output)
	}
	p.values[p.values[h.logits].root].users++
	p.separateLosses(h, errs)
	h.whole = h.logits != h.output && h.target.Kind == TargetValue && len(h.Metrics) > 0
	if h.target.Mixed && h.target.Kind == TargetClass && !kind.mixes {
		errs.addf(n.Path, "%s does not support records that mixup makes of two classes; use cross_entropy, or remove mixup", n.Kind)
	}
	before := len(*errs)
	p.checkLengths(h, last.path, errs)
	if site := p.lossSite(h, checkArgs(kind.Entry, n, errs), n.Path, errs); len(*errs) == before {
		h.loss = kind.fit(site)
	}
}

// isRead reports whether a layer reads value v.
func (p *graphPlan) isRead(v int) bool {
	return slices.ContainsFunc(p.nodes, func(n planNode) bool { return slices.Contains(n.in, v) })
}

// checkLengths checks that an output has a variable length just if its target has the same.
func (p *graphPlan) checkLengths(h *planHead, path string, errs *Errors) {
	switch v := &p.values[h.output]; {
	case v.Variable && h.target.Along == "":
		errs.addf(path, "the output has a variable length, but the target has not; pool the positions with sequence_pool")
	case h.target.Along != "" && (!v.Variable || p.features[v.feature].Name != h.target.Along):
		errs.addf(path, "the target has a value for every position of %s, but the output has not", h.target.Along)
	}
}

// lossSite returns the place of a loss or a metric. Those of variable-length outputs treat
// every position as a record.
func (p *graphPlan) lossSite(h *planHead, a Args, path string, errs *Errors) *LossSite {
	v := &p.values[h.output]
	s := newLossSite(a, v.Shape, h.target,
		lossPlace{path: path, last: p.nodes[v.node].path, errs: errs, features: p.features, towers: p.towers, laneRecords: p.laneRecords()})
	if v.Variable && len(s.Target.Shape) > 0 {
		s.Out, s.Target.Shape = s.Out[1:], s.Target.Shape[1:]
	}
	return s
}

// lengthsOf returns the feature whose offsets target i has, or -1 if it has a fixed size.
func (p *graphPlan) lengthsOf(i int) int {
	return slices.IndexFunc(p.features, func(f Feature) bool { return f.Variable && f.Name == p.targets[i].Along })
}

// fitMetrics fits the metrics in the order of MetricNames.
func (p *graphPlan) fitMetrics(errs *Errors) {
	for i := range p.heads {
		h := &p.heads[i]
		if h.loss == nil {
			continue
		}
		if p.multiOutput() {
			p.metrics = append(p.metrics, planMetric{outputLoss{}, i})
		}
		names := metricNames(h.Metrics)
		for j, n := range h.Metrics {
			if slices.Index(names, names[j]) < j {
				errs.addf(n.Path, "%s is listed twice; remove one", names[j])
			}
			kind, ok := lookup(metricKinds(), n, "metric", errs)
			if !ok {
				continue
			}
			before := len(*errs)
			site := p.lossSite(h, checkArgs(kind.Entry, n, errs), n.Path, errs)
			if site.Target.Kind == TargetClass && h.loss.Rows() != site.Target.Size() {
				errs.addf(n.Path, "%s compares classes position by position, but %s does not assign classes to positions; remove the metric", n.Kind, h.Loss.Kind)
			}
			if len(*errs) == before {
				p.metrics = append(p.metrics, planMetric{kind.fit(site, h.loss), i})
			}
		}
	}
}

// outputSize returns how many numbers layer i of the last network so far must compute for the
// target, or 0 if it does not make an output. byRow says that the number is that of the last axis.
func (p *graphPlan) outputSize(i int) (n int, byRow bool) {
	net := &p.nets[len(p.nets)-1]
	if len(p.nets) <= len(p.recipe.Networks) {
		if len(p.nets) == 1 && p.recipe.Output != nil && makesOutput(net.Model, i, "") {
			return shapes.Size(p.recipe.Output), false
		}
		return 0, false
	}
	for _, h := range p.heads {
		switch t := h.target; {
		case !makesOutput(net.Model, i, h.layer):
		case t.Kind == TargetClass && BaseLoss(h.Loss) != binaryKind().Name:
			return t.Classes, true
		default:
			return t.Size() * max(len(quantiles(h.Loss)), 1), false
		}
	}
	return 0, false
}

// makesOutput reports whether only activations and changes of shape lie between layer i and the
// layer with a name, or the last one.
func makesOutput(model []Node, i int, name string) bool {
	at := len(model) - 1
	named := func(name string) int {
		return slices.IndexFunc(model[:at+1], func(n Node) bool { return n.Name == name })
	}
	if name != "" {
		at = named(name)
	}
	for at > i {
		n := model[at]
		if n.Kind != "reshape" && n.Kind != "flatten" && !slices.ContainsFunc(activationKinds(), func(k LayerKind) bool { return k.Name == n.Kind }) {
			return false
		}
		if at--; len(n.From) > 0 {
			at = named(n.From[0])
		}
	}
	return at == i
}

// outputValue returns the value of output i of the model.
func (p *graphPlan) outputValue(i int) int {
	if i == 0 {
		return p.nets[0].output
	}
	return p.heads[i].output
}
