package nn

import (
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/optim"
)

// planNetwork is a run of nodes that are computed together: the model of the job, or
// another network of its recipe. Its parameters are adjacent in the flat buffers.
type planNetwork struct {
	NetworkSpec
	input      int // the first value that it reads
	from, to   int // its nodes
	output     int // the value that it returns: its first output
	logits     int // the value that the loss of that output reads
	begin, end int // range of its trained parameters in the flat buffers
	rule       optim.Rule
	training   training
}

// passes returns how often the network is applied in a step.
func (n *planNetwork) passes() int { return max(n.Passes, 1) }

// prefix returns what the names of its tensors begin with.
func (n *planNetwork) prefix() string {
	if n.Name == "" {
		return ""
	}
	return n.Name + "."
}

// fitNetworks fits the model and the other networks of the recipe.
func (p *graphPlan) fitNetworks(errs *Errors) {
	before := len(*errs)
	model := p.withTowers(errs)
	if len(*errs) > before {
		return
	}
	p.fitNetwork(NetworkSpec{Model: model, Input: p.recipe.Input, Optimizer: p.spec.Optimizer}, errs)
	if want := p.recipe.Output; len(*errs) == before && want != nil {
		if out := p.values[p.nets[0].output]; out.size != shapes.Size(want) {
			errs.addf(p.nodes[out.node].path, "the output is %s, but the records are %s", shapes.String(out.Shape), shapes.String(want))
		}
	}
	for _, net := range p.recipe.Networks {
		var wrong Errors
		net.Model, wrong = expand(net.Model)
		if *errs = append(*errs, wrong...); len(*errs) == before {
			p.fitNetwork(net, errs)
		}
	}
}

// fitNetwork fits the layers one after the other. It stops at the first that does not
// fit, because later errors would only follow from it.
func (p *graphPlan) fitNetwork(spec NetworkSpec, errs *Errors) {
	net := planNetwork{NetworkSpec: spec, input: len(p.values), from: len(p.nodes)}
	inputs := []Feature{{Name: inputName, Value: spec.Input}}
	if len(p.nets) == 0 {
		inputs, net.Input = p.modelInputs()
	}
	for i, f := range inputs {
		p.values = append(p.values, planValue{Value: f.Value, size: shapes.Size(f.Shape), root: len(p.values), node: -1, named: f.Name, feature: i})
	}
	p.nets = append(p.nets, net)
	kinds := slices.Concat(p.spec.Custom, layerKinds())
	for i, n := range spec.Model {
		if !p.fitNode(i, n, kinds, errs) {
			return
		}
	}
	last := &p.nets[len(p.nets)-1]
	last.to, last.output = len(p.nodes), len(p.values)-1
	last.logits = last.output
	if len(p.nets) > len(p.recipe.Networks) {
		p.findOutputs(last)
	}
	p.checkUsed(last, errs)
}

// modelInputs returns what the model reads. A recipe decides that for records with a single feature
// of fixed size, which is also the second result. Otherwise the model reads the features of the batch.
func (p *graphPlan) modelInputs() ([]Feature, Value) {
	f, ok := single(p.features)
	in := p.recipe.Input
	if !ok || in.Shape == nil {
		return p.features, Value{}
	}
	if in.Tokens > 0 && slices.Equal(in.Shape, f.Shape) {
		in.Padding = f.Padding
	}
	return []Feature{{Name: f.Name, Value: in}}, in
}

// fitNode fits layer i of the last network.
func (p *graphPlan) fitNode(i int, n Node, kinds []LayerKind, errs *Errors) bool {
	before := len(*errs)
	kind, ok := lookup(kinds, n, "layer", errs)
	if !ok {
		return false
	}
	net := &p.nets[len(p.nets)-1]
	ins := p.inputs(net, n, errs)
	at := place{path: n.Path, errs: errs, warnings: &p.warnings, input: net.Input, inTurns: p.spec.InTurns, local: p.spec.LocalSteps != nil,
		outputSize: func() (int, bool) { return p.outputSize(i) }}
	var in []Value
	for _, v := range ins {
		if in = append(in, p.values[v].Value); p.values[v].transposed {
			at.transposed++
		}
	}
	site := newSite(checkArgs(kind.Entry, n, errs), in, at)
	if len(*errs) > before {
		return false
	}
	fitted, transposed := fitMarked(site, kind)
	if len(*errs) > before {
		return false
	}
	p.checkSequence(site, n.Kind, ins, &fitted)
	tied := p.tiedParams(site, n, fitted)
	if len(*errs) > before {
		return false
	}
	p.addNode(i, n, ins, site.Args, fitted, tied)
	p.values[len(p.values)-1].transposed = transposed
	return true
}

// checkSequence checks that a layer supports the lengths of its inputs.
func (p *graphPlan) checkSequence(s *Site, kind string, ins []int, f *Fitted) {
	switch {
	case !slices.ContainsFunc(s.In, func(v Value) bool { return v.Variable }):
		f.Sequence = FixedLength
	case f.Sequence == FixedLength || !s.In[0].Variable:
		s.Fail("", "%s needs an input of fixed size, but gets a sequence of variable length; pool it with sequence_pool first", kind)
	case slices.ContainsFunc(ins, func(v int) bool { return p.values[v].Variable && p.values[v].feature != p.values[ins[0]].feature }):
		s.Fail("from", "%s cannot combine sequences of different inputs, whose lengths differ; pool each with sequence_pool first", kind)
	}
}

// inputs finds the values that a node reads.
func (p *graphPlan) inputs(net *planNetwork, n Node, errs *Errors) []int {
	checkName(p.values[net.input:], n, errs)
	if len(n.From) == 0 {
		if len(p.nodes) == net.from && len(p.values) > net.input+1 {
			errs.addf(n.Path, "the records have the inputs %s; choose one with from", strings.Join(p.names(net), ", "))
		}
		return []int{len(p.values) - 1}
	}
	var ins []int
	for _, from := range n.From {
		if v := p.named(net, from, n.Path+".from", errs); v >= 0 {
			ins = append(ins, v)
		}
	}
	return ins
}

// names returns the names of the values of the last network.
func (p *graphPlan) names(net *planNetwork) (names []string) {
	for _, v := range p.values[net.input:] {
		if v.named != "" {
			names = append(names, v.named)
		}
	}
	return names
}

// named finds a value of the last network by its name, or reports a mistake and returns -1.
func (p *graphPlan) named(net *planNetwork, name, path string, errs *Errors) int {
	i := slices.IndexFunc(p.values[net.input:], func(v planValue) bool { return v.named == name && name != "" })
	if i < 0 {
		errs.addf(path, "there is no input or earlier layer named %q%s", name, suggest.DidYouMean(name, p.names(net)))
		return -1
	}
	return net.input + i
}

func checkName(values []planValue, n Node, errs *Errors) {
	if n.Name == "" {
		return
	}
	if _, err := strconv.Atoi(n.Name); err == nil {
		errs.addf(n.Path+".name", "is %q; a name must not be a number", n.Name)
	}
	for _, v := range values {
		if v.named == n.Name {
			errs.addf(n.Path+".name", "%q is taken; choose another name", n.Name)
			return
		}
	}
}

// addNode adds layer index to the last network.
func (p *graphPlan) addNode(index int, n Node, ins []int, args Args, f Fitted, tied []int) {
	net := &p.nets[len(p.nets)-1]
	number := len(p.nodes)
	out := planValue{Value: Value{Shape: f.Out, Padding: f.Padding}, size: shapes.Size(f.Out), root: len(p.values), node: number, named: n.Name}
	if f.Sequence == PerPosition || f.Sequence == KeepsLength {
		out.Variable, out.feature = true, p.values[ins[0]].feature
	}
	factor, ok := args[lrFactor].(float64)
	if !ok {
		factor = 1
	}
	if f.Alias {
		out.feature = p.values[ins[0]].feature
		out.root = p.values[ins[0]].root
		out.Tokens = p.values[ins[0]].Tokens
	}
	nd := planNode{Fitted: f, number: number, net: len(p.nets) - 1, index: index, name: n.Name, kind: n.Kind, path: n.Path,
		in: ins, out: len(p.values), args: args, factor: factor, each: 1}
	if f.Sequence == PerPosition {
		nd.each = out.maxRows()
	}
	prefix := net.prefix() + nd.ownName()
	for i, prm := range f.Params {
		prm.Uses = max(prm.Uses, 1) * net.passes()
		if j := tied[i]; j >= 0 {
			nd.params = append(nd.params, j)
			p.params[j].Uses += prm.Uses
			p.params[j].bf16 = p.params[j].bf16 && readsBF16(prm)
			continue
		}
		nd.params = append(nd.params, len(p.params))
		p.params = append(p.params, planParam{Param: prm, name: prefix + "." + prm.Name, node: number, factor: factor, decay: 1, bf16: readsBF16(prm)})
		if prm.Frozen {
			p.params[len(p.params)-1].factor = 0
		}
	}
	for _, b := range f.Buffers {
		nd.buffers = append(nd.buffers, len(p.buffers))
		p.buffers = append(p.buffers, planBuffer{Buffer: b, name: prefix + "." + b.Name, offset: p.bufferSize, node: number})
		p.bufferSize += shapes.Size(b.Shape)
	}
	if !f.Alias {
		for _, v := range ins {
			p.values[p.values[v].root].users++
		}
	}
	p.values = append(p.values, out)
	p.nodes = append(p.nodes, nd)
}

// checkUsed reports layers whose output nothing reads, and outputs that no loss can read.
func (p *graphPlan) checkUsed(net *planNetwork, errs *Errors) {
	read := make([]bool, len(p.values))
	read[net.output] = true
	for _, h := range p.heads {
		read[h.output] = true
	}
	nodes := p.nodes[net.from:net.to]
	for _, n := range nodes {
		if read[n.out] && p.values[n.out].transposed {
			errs.addf(n.path, "the output is a transposed sequence of variable length; transpose it back, or pool it with global_max_pool")
		}
		for _, v := range n.in {
			read[v] = true
		}
	}
	for _, n := range nodes {
		if !read[n.out] {
			errs.addf(n.path, "nothing reads the output of this layer; name it in the from of a later one, or remove it")
		}
	}
	for v := net.input; p.values[v].node < 0; v++ {
		if !read[v] && p.values[v].named != inputName {
			errs.addf("model", "no layer reads the input %s; name it in the from of a layer, or remove it from the data", p.values[v].named)
		}
	}
}
