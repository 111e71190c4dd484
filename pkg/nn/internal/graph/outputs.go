package graph

import (
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/objective"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
)

// Head is an output of the last network with its loss.
type Head struct {
	schema.Output
	Layer     string // the layer that From names, or that computes the output of that block
	Value     int    // the value that is predicted
	Logits    int    // the value that the loss reads: the output, or the input of its activation
	Column    int    // of Plan.Targets
	Truth     record.Target
	Objective objective.Loss
	Factor    float64
	Whole     bool // metrics read the output behind an activation that is part of the loss
	// Ensemble computes the logits if its members have their own losses; otherwise it is nil.
	Ensemble *Node
}

// planMetric is a metric of an output.
type planMetric struct {
	metric.Metric
	head int
}

// MultiOutput reports whether the job lists its outputs. Each loss is then divided by its number
// of terms before the backward pass; a single loss is divided afterwards.
func (p *Plan) MultiOutput() bool { return len(p.Spec.Outputs) > 0 }

// Losses returns the number of losses that are accumulated apart.
func (p *Plan) Losses() int { return max(len(p.Nets), len(p.Heads)) }

// findTargets makes a head for every output, and finds its target.
func (p *Plan) findTargets(errs *schema.Errors) {
	s := &p.Spec
	var names []string
	for _, t := range p.Targets {
		names = append(names, t.Name)
	}
	if !p.MultiOutput() {
		if len(names) > 1 && p.Recipe.Supervised {
			errs.Addf("loss", "compares one target, but the data has %s; give each a loss in outputs", strings.Join(names, ", "))
		}
		p.Heads = []Head{{Output: schema.Output{Loss: s.Loss, Metrics: s.Metrics}, Truth: p.Recipe.Target, Factor: 1}}
		if p.TowerInputs != nil {
			p.Heads[0].Truth = record.Target{}
		}
		return
	}
	if s.Loss.Kind != "" || len(s.Metrics) > 0 {
		errs.Addf("outputs", "have their own loss and metrics; move loss and metrics into them")
	}
	if !p.Recipe.Supervised {
		errs.Addf("outputs", "need the supervised recipe; remove the recipe, or use loss")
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
			errs.Addf(o.Path+".from", "there is no layer or block named %q%s", o.From, suggest.DidYouMean(o.From, slices.Sorted(maps.Keys(layers))))
		}
		h := Head{Output: o, Layer: layers[o.From], Column: slices.Index(names, o.Target), Factor: o.Weight}
		switch {
		case len(names) == 1 && (o.Target == "" || names[0] == ""):
			h.Column = 0
		case h.Column < 0:
			errs.Addf(o.Path+".target", "is %q; expected one of %s%s", o.Target, strings.Join(names, ", "), suggest.DidYouMean(o.Target, names))
			continue
		}
		if h.Truth = p.Targets[h.Column]; o.Weight == 0 {
			h.Factor = 1
		}
		if !(h.Factor > 0) || !Finite(h.Factor) {
			errs.Addf(o.Path+".weight", "is %v; expected a number above 0", o.Weight)
		}
		p.Heads = append(p.Heads, h)
	}
}

// findOutputs finds the value of every head in the last network.
func (p *Plan) findOutputs(net *Network) {
	for i := range p.Heads {
		h := &p.Heads[i]
		if h.Value = net.Output; p.MultiOutput() {
			h.Value = slices.IndexFunc(p.Values, func(v Value) bool { return v.named == h.Layer })
		}
		h.Logits = h.Value
	}
	net.Output, net.Logits = p.Heads[0].Value, p.Heads[0].Value
}

// fitLosses fits the loss of every output.
func (p *Plan) fitLosses(errs *schema.Errors) {
	for i := range p.Heads {
		h := &p.Heads[i]
		p.fitLoss(h, errs)
		if slices.ContainsFunc(p.Heads[:i], func(o Head) bool {
			return o.Value == h.Value || p.Values[o.Logits].Root == p.Values[h.Logits].Root
		}) {
			errs.Addf(h.Path+".from", "%q already has a loss; give this output a layer of its own", h.From)
		}
		if _, ok := h.Objective.(objective.CTC); ok && p.MultiOutput() {
			errs.Addf(h.Loss.Path, "ctc must be the only loss of a job; use loss instead of outputs")
		}
	}
	p.Judged().Logits = p.Heads[0].Logits
	for _, n := range p.Nodes {
		if n.Loss && p.MultiOutput() {
			errs.Addf(n.path, "%s adds a loss of its own, which outputs do not support; use loss", n.Kind)
		}
	}
}

func (p *Plan) fitLoss(h *Head, errs *schema.Errors) {
	n := h.Loss
	kind, ok := schema.Lookup(objective.Losses(), n, "loss", errs)
	if !ok {
		return
	}
	if base, ok := schema.Lookup(objective.Losses(), schema.Node{Kind: objective.BaseLoss(n)}, "loss", new(schema.Errors)); ok {
		kind.Contains = base.Contains
	}
	last := &p.Nodes[p.Values[h.Value].Node]
	if kind.Contains != nil && kind.Contains(last.Layer) {
		h.Logits, last.InLoss = last.In[0], !p.isRead(h.Value)
	}
	p.Values[p.Values[h.Logits].Root].users++
	p.separateLosses(h, errs)
	h.Whole = h.Logits != h.Value && h.Truth.Kind == record.TargetValue && len(h.Metrics) > 0
	if h.Truth.Mixed && h.Truth.Kind == record.TargetClass && !kind.Mixes {
		errs.Addf(n.Path, "%s does not support records that mixup makes of two classes; use cross_entropy, or remove mixup", n.Kind)
	}
	before := len(*errs)
	p.checkLengths(h, last.path, errs)
	if site := p.lossSite(h, schema.CheckArgs(kind.Entry, n, errs), n.Path, errs); len(*errs) == before {
		h.Objective = kind.Fit(site)
	}
	if objective.Unconverted(h.Objective, n, h.Truth) {
		p.Warnings.Addf(n.Path, "reads several outputs for a normalized target, and predictions give them as they are; "+
			"to get the units of the data, say what they are, as in predicts: [estimate, log_scale], or set data.normalise_target: none")
	}
}

// isRead reports whether a layer reads value v.
func (p *Plan) isRead(v int) bool {
	return slices.ContainsFunc(p.Nodes, func(n Node) bool { return slices.Contains(n.In, v) })
}

// checkLengths checks that an output has a variable length just if its target has the same.
func (p *Plan) checkLengths(h *Head, path string, errs *schema.Errors) {
	switch v := &p.Values[h.Value]; {
	case v.Variable && h.Truth.Along == "":
		errs.Addf(path, "the output has a variable length, but the target has not; pool the positions with sequence_pool")
	case h.Truth.Along != "" && (!v.Variable || p.Features[v.Feature].Name != h.Truth.Along):
		errs.Addf(path, "the target has a value for every position of %s, but the output has not", h.Truth.Along)
	case v.Lengths != nil:
		errs.Addf(path, "the target has a value for every position of %s, but a conv1d changes the length; give it stride 1, and same: true or causal: true", h.Truth.Along)
	}
}

// lossSite returns the place of a loss or a metric. Those of variable-length outputs treat
// every position as a record.
func (p *Plan) lossSite(h *Head, a schema.Args, path string, errs *schema.Errors) *objective.LossSite {
	v := &p.Values[h.Value]
	s := objective.NewLossSite(a, v.Shape, h.Truth,
		objective.LossPlace{Path: path, Last: p.Nodes[v.Node].path, Errs: errs, Features: p.Features, Towers: p.TowerInputs, LaneRecords: p.LaneRecords()})
	if v.Variable && len(s.Target.Shape) > 0 {
		s.Out, s.Target.Shape = s.Out[1:], s.Target.Shape[1:]
	}
	return s
}

// LengthsOf returns the feature whose offsets target i has, or -1 if it has a fixed size.
func (p *Plan) LengthsOf(i int) int {
	return slices.IndexFunc(p.Features, func(f record.Feature) bool { return f.Variable && f.Name == p.Targets[i].Along })
}

// fitMetrics fits the metrics in the order of MetricNames.
func (p *Plan) fitMetrics(errs *schema.Errors) {
	for i := range p.Heads {
		h := &p.Heads[i]
		if h.Objective == nil {
			continue
		}
		if p.MultiOutput() {
			p.Metrics = append(p.Metrics, planMetric{outputLoss{}, i})
		}
		names := objective.MetricNames(h.Metrics)
		for j, n := range h.Metrics {
			if slices.Index(names, names[j]) < j {
				errs.Addf(n.Path, "%s is listed twice; remove one", names[j])
			}
			kind, ok := schema.Lookup(objective.Metrics(), n, "metric", errs)
			if !ok {
				continue
			}
			before := len(*errs)
			site := p.lossSite(h, schema.CheckArgs(kind.Entry, n, errs), n.Path, errs)
			if site.Target.Kind == record.TargetClass && h.Objective.Rows() != site.Target.Size() && !objective.MeasuresTopList(n.Kind) {
				errs.Addf(n.Path, "%s compares classes position by position, but %s does not assign classes to positions; remove the metric", n.Kind, h.Loss.Kind)
			}
			if len(*errs) == before {
				p.Metrics = append(p.Metrics, planMetric{kind.Fit(site, h.Objective), i})
			}
		}
	}
}

// outputSize returns how many numbers layer i of the last network so far must compute for the
// target, or 0 if it does not make an output. byRow says that the number is that of the last axis.
func (p *Plan) outputSize(i int) (n int, byRow bool) {
	net := &p.Nets[len(p.Nets)-1]
	if len(p.Nets) <= len(p.Recipe.Networks) {
		if len(p.Nets) == 1 && p.Recipe.Output != nil && makesOutput(net.Model, i, "") {
			return shapes.Size(p.Recipe.Output), false
		}
		return 0, false
	}
	for _, h := range p.Heads {
		switch t := h.Truth; {
		case !makesOutput(net.Model, i, h.Layer):
		case t.Kind == record.TargetClass && objective.BaseLoss(h.Loss) != objective.BinaryKind().Name:
			return t.Classes, true
		default:
			return t.Size() * objective.OutputsPerNumber(h.Loss), false
		}
	}
	return 0, false
}

// makesOutput reports whether only activations and changes of shape lie between layer i and the
// layer with a name, or the last one.
func makesOutput(model []schema.Node, i int, name string) bool {
	at := len(model) - 1
	named := func(name string) int {
		return slices.IndexFunc(model[:at+1], func(n schema.Node) bool { return n.Name == name })
	}
	if name != "" {
		at = named(name)
	}
	for at > i {
		n := model[at]
		if n.Kind != "reshape" && n.Kind != "flatten" && !slices.ContainsFunc(layer.ActivationKinds(), func(k layer.LayerKind) bool { return k.Name == n.Kind }) {
			return false
		}
		if at--; len(n.From) > 0 {
			at = named(n.From[0])
		}
	}
	return at == i
}

// OutputValue returns the value of output i of the model.
func (p *Plan) OutputValue(i int) int {
	if i == 0 {
		return p.Nets[0].Output
	}
	return p.Heads[i].Value
}
