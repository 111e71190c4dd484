package graph

import (
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// findTargets creates a Head for every output of the model, and finds the target in the data that the output predicts.
func (p headFitter) findTargets() {
	s := &p.Spec
	var names []string
	for _, t := range p.Targets {
		names = append(names, t.Name)
	}
	if !p.MultiOutput() {
		if len(names) > 1 && p.Recipe.Supervised {
			p.errs.Addf("loss", "a single loss needs a single target, but the data has the targets %s; give each target its own loss in outputs", strings.Join(names, ", "))
		}
		p.Heads = []Head{{Output: schema.Output{Loss: s.Loss, Metrics: s.Metrics}, Truth: p.Recipe.Target, Factor: 1}}
		if p.TowerInputs != nil {
			p.Heads[0].Truth = record.Target{}
		}
		return
	}
	if s.Loss.Kind != "" || len(s.Metrics) > 0 {
		p.errs.Addf("outputs", "outputs cannot be combined with a top-level loss or metrics; move loss and metrics into the entries of outputs")
	}
	if !p.Recipe.Supervised {
		p.errs.Addf("outputs", "`outputs` works only for supervised training, but the job sets another `recipe`. Remove `recipe`, or use "+
			"`loss` instead of `outputs`")
	}
	// An output can refer to a layer or to a block. Map both kinds of names to the layer that computes the output.
	layers := map[string]string{}
	for _, n := range s.Model {
		for _, name := range append([]string{n.Name}, n.Blocks...) {
			layers[name] = n.Name
		}
	}
	delete(layers, "")
	for _, o := range s.Outputs {
		if layers[o.From] == "" {
			p.errs.Addf(o.Path+".from", "there is no layer or block named %q%s", o.From, suggest.DidYouMean(o.From, slices.Sorted(maps.Keys(layers))))
		}
		h := Head{Output: o, Layer: layers[o.From], Column: slices.Index(names, o.Target), Factor: o.Weight}
		switch {
		case len(names) == 1 && (o.Target == "" || names[0] == ""):
			h.Column = 0
		case h.Column < 0:
			p.errs.Addf(o.Path+".target", "the data has no target named %q; expected one of %s%s", o.Target, strings.Join(names, ", "), suggest.DidYouMean(o.Target, names))
			continue
		}
		h.Truth = p.Targets[h.Column]
		if o.Weight == 0 {
			h.Factor = 1
		}
		if !(h.Factor > 0) || !Finite(h.Factor) {
			p.errs.Addf(o.Path+".weight", "the weight is %v, but it must be a finite number above 0", o.Weight)
		}
		p.Heads = append(p.Heads, h)
	}
}

// fitLosses builds the loss of each model output for the shapes of that output and its target.
func (p headFitter) fitLosses() {
	for i := range p.Heads {
		h := &p.Heads[i]
		p.fitLoss(h)
		if slices.ContainsFunc(p.Heads[:i], func(o Head) bool {
			return o.Value == h.Value || p.Values[o.Logits].Root == p.Values[h.Logits].Root
		}) {
			p.errs.Addf(h.Path+".from", "another output already uses the layer %q; give this output a layer of its own", h.From)
		}
		if _, ok := h.Objective.(objective.CTC); ok && p.MultiOutput() {
			p.errs.Addf(h.Loss.Path, "ctc must be the only loss of a job; use loss instead of outputs")
		}
	}
	p.Judged().Logits = p.Heads[0].Logits
	for _, n := range p.Nodes {
		if n.Loss && p.MultiOutput() {
			p.errs.Addf(n.path, "a job with `outputs` cannot use a %s layer, because that layer adds a loss of its own. Use `loss` "+
				"instead of `outputs`", n.Kind)
		}
	}
}

func (p headFitter) fitLoss(h *Head) {
	n := h.Loss
	kind, ok := schema.Lookup(objective.Losses(), n, "loss", p.errs)
	if !ok {
		return
	}
	if base, ok := schema.Lookup(objective.Losses(), schema.Node{Kind: objective.BaseLoss(n)}, "loss", new(schema.Errors)); ok {
		kind.Contains = base.Contains
	}
	last := &p.Nodes[p.Values[h.Value].Node]
	// If the loss computes the last activation itself, as cross_entropy does with softmax, it reads the activation's
	// input.
	if kind.Contains != nil && kind.Contains(last.Layer) {
		h.Logits, last.InLoss = last.In[0], !p.isRead(h.Value)
	}
	p.Values[p.Values[h.Logits].Root].users++
	p.separateLosses(h)
	h.Whole = h.Logits != h.Value && h.Truth.Kind == record.TargetValue && len(h.Metrics) > 0
	if h.Truth.Mixed && h.Truth.Kind == record.TargetClass && !kind.Mixes {
		p.errs.Addf(n.Path, "%s does not support the mixed class targets that mixup produces; use cross_entropy, or remove mixup", n.Kind)
	}
	before := len(*p.errs)
	p.checkLengths(h, last.path)
	if site := p.lossSite(h, schema.CheckArgs(kind.Entry, n, p.errs), n.Path); len(*p.errs) == before {
		h.Objective = kind.Fit(site)
	}
	p.checkIgnored(h)
	if p.HasBatchLoss() {
		p.checkGlobalBatch("the loss is computed over the whole global batch, ")
	}
	if objective.Unconverted(h.Objective, n, h.Truth) {
		p.Warnings.Addf(n.Path, "predictions will stay normalized instead of being converted to the target's units, because the loss does "+
			"not declare what each of its outputs means. Declare that, as in predicts: [estimate, log_scale], or use %s",
			remedy.Set("data.normalise_target", "none"))
	}
}

// checkIgnored checks that the loss can skip individual class labels, if the job ignores some labels of the target.
func (p headFitter) checkIgnored(h *Head) {
	switch t := h.Truth; {
	case h.Objective == nil || !record.MasksClasses(t):
	case t.Mixed:
		p.errs.Addf(h.Loss.Path, "mixup cannot be combined with data.ignore, because it would blend ignored targets into the others; remove mixup or data.ignore")
	case p.Values[h.Logits].MaxRows()*h.Objective.Rows() != t.Size():
		p.errs.Addf(h.Loss.Path, "the loss %s does not support data.ignore, because it does not score each element of the target "+
			"separately; remove data.ignore", h.Loss.Kind)
	}
}

// isRead reports whether a layer reads value v.
func (p headFitter) isRead(v int) bool {
	return slices.ContainsFunc(p.Nodes, func(n Node) bool { return slices.Contains(n.In, v) })
}

// checkLengths checks that an output has a variable length if and only if its target does, and that their lengths are
// equal.
func (p headFitter) checkLengths(h *Head, path string) {
	switch v := &p.Values[h.Value]; {
	case v.Variable && h.Truth.Along == "":
		p.errs.Addf(path, "the output has a variable length, but the target has a fixed size; pool the positions with sequence_pool")
	case h.Truth.Along != "" && (!v.Variable || p.Features[v.Feature].Name != h.Truth.Along):
		p.errs.Addf(path, "the model must output one prediction for each position of the input %s, because the target has one value for "+
			"each. Compute the output from that input, without pooling its positions", h.Truth.Along)
	case v.Lengths != nil:
		p.errs.Addf(path, "a conv1d layer changes the length of the sequence %s, but the target needs one prediction for each position. "+
			"Give the conv1d stride: 1, and either same: true or causal: true", h.Truth.Along)
	}
}

// lossSite describes an output and its target to a loss or a metric that is being fitted. For an output of variable
// length it describes one position, because losses and metrics treat every position as a record.
func (p headFitter) lossSite(h *Head, a schema.Args, path string) *objective.LossSite {
	v := &p.Values[h.Value]
	s := objective.NewLossSite(a, v.Shape, h.Truth,
		objective.LossPlace{Path: path, Last: p.Nodes[v.Node].path, Errs: p.errs, Features: p.Features, Towers: p.TowerInputs, LaneRecords: p.LaneRecords(),
			Single: p.Recipe.Supervised && !p.MultiOutput()})
	if v.Variable && len(s.Target.Shape) > 0 {
		s.Out, s.Target.Shape = s.Out[1:], s.Target.Shape[1:]
	}
	return s
}

// fitMetrics builds the metrics of all model outputs, and adds them to the plan in the order of MetricNames.
func (p headFitter) fitMetrics() {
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
				p.errs.Addf(n.Path, "%s is listed twice; remove one", names[j])
			}
			kind, ok := schema.Lookup(objective.Metrics(), n, "metric", p.errs)
			if !ok {
				continue
			}
			before := len(*p.errs)
			site := p.lossSite(h, schema.CheckArgs(kind.Entry, n, p.errs), n.Path)
			if site.Target.Kind == record.TargetClass && h.Objective.Rows() != site.Target.Size() && !objective.MeasuresTopList(n.Kind) {
				p.errs.Addf(n.Path, "%s compares classes position by position, but %s does not predict one class per position; remove the metric", n.Kind, h.Loss.Kind)
			}
			if len(*p.errs) == before {
				p.Metrics = append(p.Metrics, planMetric{kind.Fit(site, h.Objective), i})
			}
		}
	}
}

// separateLosses handles an output whose logits come from an ensemble_head layer. It makes each member of the ensemble
// train with a loss of its own.
func (p headFitter) separateLosses(h *Head) {
	at := p.Values[h.Logits].Node
	if at < 0 || p.TowerInputs != nil || h.Loss.Fields["batch"] != nil {
		return
	}
	n := &p.Nodes[at]
	l, ok := n.Layer.(layer.EnsembleHead)
	if !ok {
		return
	}
	if slices.ContainsFunc(p.Nodes, func(o Node) bool { return !o.InLoss && slices.Contains(o.In, h.Logits) }) {
		p.errs.Addf(n.path, "the output of this ensemble_head goes both to the loss and to another layer, which is not supported. Add a "+
			"second ensemble_head for the other layer")
	}
	l.OwnLosses = true
	n.Layer, h.Ensemble = l, n
}
