package graph

import (
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// fitNetworks infers the shapes of the model and of any other networks that are trained with it, such as a GAN's
// discriminator, and adds them to the plan.
func (p layerFitter) fitNetworks() {
	before := len(*p.errs)
	model := p.withTowers()
	if len(*p.errs) > before {
		return
	}
	p.fitNetwork(NetworkSpec{Model: model, Input: p.Recipe.Input, Optimizer: p.Spec.Optimizer})
	if want := p.Recipe.Output; len(*p.errs) == before && want != nil {
		if out := p.Values[p.Nets[0].Output]; out.Size != shapes.Size(want) {
			p.errs.Addf(p.Nodes[out.Node].path, "the model's output has shape %s, but it must match the shape of the records, %s", shapes.String(out.Shape), shapes.String(want))
		}
	}
	for _, net := range p.Recipe.Networks {
		var wrong schema.Errors
		net.Model, wrong = schema.ExpandBlocks(net.Model)
		*p.errs = append(*p.errs, wrong...)
		if len(*p.errs) == before {
			p.fitNetwork(net)
		}
	}
}

// fitNetwork adds a network to the plan, and fits its layers one after the other. It stops at the first layer that does
// not fit, because later errors would only be consequences of that one.
func (p layerFitter) fitNetwork(spec NetworkSpec) {
	net := Network{NetworkSpec: spec, InputValue: len(p.Values), From: len(p.Nodes)}
	inputs := []record.Feature{{Name: record.InputName, Value: spec.Input}}
	if len(p.Nets) == 0 {
		inputs, net.Input = p.modelInputs()
	}
	clear(p.valueNames)
	for i, f := range inputs {
		p.valueNames[f.Name] = len(p.Values)
		p.Values = append(p.Values, Value{Value: f.Value, Size: shapes.Size(f.Shape), Root: len(p.Values), Node: -1, named: f.Name, Feature: i})
	}
	if len(inputs) == 1 && !slices.ContainsFunc(spec.Model, func(n schema.Node) bool { return n.Name == record.InputName }) {
		// A single input can be referred to as "input" whatever its name in the data, unless a layer has that name.
		p.valueNames[record.InputName] = net.InputValue
	}
	p.Nets = append(p.Nets, net)
	kinds := slices.Concat(p.Spec.Custom, layer.SharedKinds())
	for i, n := range spec.Model {
		if !p.fitNode(i, n, kinds) {
			return
		}
	}
	last := &p.Nets[len(p.Nets)-1]
	last.To, last.Output = len(p.Nodes), len(p.Values)-1
	last.Logits = last.Output
	if len(p.Nets) > len(p.Recipe.Networks) {
		p.findOutputs(last)
	}
	p.checkUsed(last)
}

// modelInputs returns the inputs that the model reads. If records have a single feature of fixed size, the training
// recipe determines the model's input, and the second result describes that input. Otherwise the model reads the
// features of the batch directly, and the second result is empty.
func (p layerFitter) modelInputs() ([]record.Feature, record.Value) {
	f, ok := Single(p.Features)
	in := p.Recipe.Input
	if !ok || in.Shape == nil {
		return p.Features, record.Value{}
	}
	if in.Tokens > 0 && slices.Equal(in.Shape, f.Shape) {
		in.Padding = f.Padding
	}
	return []record.Feature{{Name: f.Name, Value: in}}, in
}

// fitNode builds n, layer i of the network under construction, for the shapes of its inputs, and adds it to the plan.
// It reports whether that succeeded.
func (p layerFitter) fitNode(i int, n schema.Node, kinds []layer.LayerKind) bool {
	before := len(*p.errs)
	kind, ok := schema.Lookup(kinds, n, "layer", p.errs)
	if !ok {
		return false
	}
	net := &p.Nets[len(p.Nets)-1]
	ins := p.inputs(net, n)
	at := layer.Place{Path: n.Path, Errs: p.errs, Warnings: &p.Warnings, Input: net.Input, InTurns: p.Spec.InTurns, Local: p.Spec.LocalSteps != nil,
		Int8Taps:   p.Spec.Int8Taps,
		OutputSize: func() (int, bool) { return p.outputSize(i) }}
	var in []record.Value
	for _, v := range ins {
		in = append(in, p.Values[v].Value)
		if p.Values[v].Transposed {
			at.Transposed++
		}
	}
	if len(ins) > 0 && in[0].Variable {
		at.Unpooled = p.Features[p.Values[ins[0]].Feature].Unpooled
	}
	site := layer.NewSite(schema.CheckArgs(kind.Entry, n, p.errs), in, at)
	if len(*p.errs) > before {
		return false
	}
	fitted, transposed := layer.FitMarked(site, kind)
	if len(*p.errs) > before {
		return false
	}
	p.checkSequence(site, n.Kind, ins, &fitted)
	names := p.nameTensors(site, net.Prefix()+(&Node{name: n.Name, index: i}).OwnName(), fitted)
	tied := p.sharedParams(site, n, fitted, names)
	if len(*p.errs) > before {
		return false
	}
	p.addNode(i, n, ins, site.Args, fitted)
	p.addTensors(&p.Nodes[len(p.Nodes)-1], names, tied)
	p.Values[len(p.Values)-1].Transposed = transposed
	return true
}

// checkSequence checks that a layer supports the lengths of its inputs.
func (p layerFitter) checkSequence(s *layer.Site, kind string, ins []int, f *layer.Fitted) {
	switch {
	case !slices.ContainsFunc(s.In, func(v record.Value) bool { return v.Variable }):
		f.Sequence = layer.FixedLength
	case f.Sequence == layer.FixedLength || !s.In[0].Variable:
		s.Fail("", "%s needs an input of fixed size, but gets a sequence of variable length; pool it with sequence_pool first", kind)
	case slices.ContainsFunc(ins, func(v int) bool { return p.Values[v].Variable && p.Values[v].Feature != p.Values[ins[0]].Feature }):
		s.Fail("from", "%s cannot combine sequences of different inputs, whose lengths differ; pool each with sequence_pool first", kind)
	case slices.ContainsFunc(ins, func(v int) bool {
		return p.Values[v].Variable && !slices.Equal(p.Values[v].Lengths, p.Values[ins[0]].Lengths)
	}):
		s.Fail("from", "%s needs sequences of equal length, but earlier conv1d layers have changed their lengths differently. Give those "+
			"layers the same stride, and same: true", kind)
	}
}

// lengthsAfter returns Value.Lengths for the output of layer f, given its input. That table maps the length of a
// record's input sequence to the length of the layer's output.
func lengthsAfter(f *layer.Fitted, in *Value) []int {
	resize := layer.Resize(f)
	switch {
	case resize == nil:
		return in.Lengths
	case in.Lengths != nil:
		return resize(in.Lengths)
	}
	all := make([]int, in.Shape[0]+1)
	for n := range all {
		all[n] = n
	}
	return resize(all)
}

// inputs returns the indices of the values that node n reads. By default, that is the output of the previous layer.
func (p layerFitter) inputs(net *Network, n schema.Node) []int {
	p.checkName(n)
	if len(n.From) == 0 {
		if len(p.Nodes) == net.From && len(p.Values) > net.InputValue+1 {
			p.errs.Addf(n.Path, "the records have the inputs %s; set this layer's from to the one that it should read", strings.Join(p.names(net), ", "))
		}
		return []int{len(p.Values) - 1}
	}
	var ins []int
	for _, from := range n.From {
		v := p.named(net, from, n.Path+".from")
		// Stop at the first unknown name. Reporting each one would be slow, because it searches all names for a
		// spelling suggestion.
		if v < 0 {
			break
		}
		ins = append(ins, v)
	}
	return ins
}

// names returns the names of the inputs and layers of the network being built.
func (p layerFitter) names(net *Network) (names []string) {
	for _, v := range p.Values[net.InputValue:] {
		if v.named != "" {
			names = append(names, v.named)
		}
	}
	return names
}

// named returns the index of the value with the given name in the network being built. If there is none, it reports a
// mistake at path, and returns -1.
func (p layerFitter) named(net *Network, name, path string) int {
	v, ok := p.valueNames[name]
	if !ok {
		p.errs.Addf(path, "there is no input or earlier layer named %q%s", name, suggest.DidYouMean(name, p.names(net)))
		return -1
	}
	return v
}

func (p layerFitter) checkName(n schema.Node) {
	if n.Name == "" {
		return
	}
	if _, err := strconv.Atoi(n.Name); err == nil {
		p.errs.Addf(n.Path+".name", "the name %q is a number, which is not allowed; add a letter to it", n.Name)
	}
	if _, taken := p.valueNames[n.Name]; taken {
		p.errs.Addf(n.Path+".name", "the name %q is taken; choose another name", n.Name)
	}
}

// addNode appends a fitted layer and its output value to the plan. index is the layer's position in its network.
func (p layerFitter) addNode(index int, n schema.Node, ins []int, args schema.Args, f layer.Fitted) {
	number := len(p.Nodes)
	out := Value{Value: record.Value{Shape: f.Out, Padding: f.Padding}, Size: shapes.Size(f.Out), Root: len(p.Values), Node: number, named: n.Name}
	if f.Sequence == layer.PerPosition || f.Sequence == layer.KeepsLength {
		out.Variable, out.Feature, out.Lengths = true, p.Values[ins[0]].Feature, lengthsAfter(&f, &p.Values[ins[0]])
	}
	factor, ok := args[layer.LRFactor].(float64)
	if !ok {
		factor = 1
	}
	if f.Alias {
		out.Feature = p.Values[ins[0]].Feature
		out.Root = p.Values[ins[0]].Root
		out.Tokens = p.Values[ins[0]].Tokens
		p.Values[out.Root].aliases = append(p.Values[out.Root].aliases, len(p.Values))
	}
	nd := Node{Fitted: f, Number: number, Net: len(p.Nets) - 1, index: index, name: n.Name, Kind: n.Kind, path: n.Path,
		In: ins, OutValue: len(p.Values), Args: args, Factor: factor, Each: 1}
	nd.custom = slices.ContainsFunc(p.Spec.Custom, func(k layer.LayerKind) bool { return k.Name == n.Kind })
	if f.Sequence == layer.PerPosition {
		nd.Each = out.MaxRows()
	}
	if n.Name != "" {
		p.valueNames[n.Name] = len(p.Values)
	}
	if !f.Alias {
		for _, v := range ins {
			p.Values[p.Values[v].Root].users++
		}
	}
	p.Values = append(p.Values, out)
	p.Nodes = append(p.Nodes, nd)
}

// checkUsed reports layers whose output nothing reads, and outputs that no loss can read.
func (p layerFitter) checkUsed(net *Network) {
	read := make([]bool, len(p.Values))
	read[net.Output] = true
	for _, h := range p.Heads {
		read[h.Value] = true
	}
	nodes := p.Nodes[net.From:net.To]
	for _, n := range nodes {
		if read[n.OutValue] && p.Values[n.OutValue].Transposed {
			p.errs.Addf(n.path, "the model cannot end with a variable-length sequence that is still transposed. Add another transpose "+
				"layer after this one, or pool the sequence with global_max_pool")
		}
		if read[n.OutValue] && p.Values[n.OutValue].Tokens > 0 {
			p.errs.Addf(n.path, "the model's output is token ids, but a loss needs numbers; add an embedding layer after this one")
		}
		for _, v := range n.In {
			read[v] = true
		}
	}
	for _, n := range nodes {
		if !read[n.OutValue] {
			p.errs.Addf(n.path, "nothing reads the output of this layer; list it in the from field of a later layer, or remove it")
		}
	}
	for v := net.InputValue; p.Values[v].Node < 0; v++ {
		ofLoss := slices.ContainsFunc(p.Heads, func(h Head) bool { return h.Loss.Fields[objective.ExcludeField] == p.Values[v].named })
		if !read[v] && !ofLoss && p.Values[v].named != record.InputName {
			p.errs.Addf("model", "no layer reads the input %s; list it in the from field of a layer, or remove it from the data", p.Values[v].named)
		}
	}
}

// findOutputs records, for each output of the model, which value of the graph its loss reads. The argument must be the
// last network of the plan, because the losses are applied to that network's outputs.
func (p layerFitter) findOutputs(net *Network) {
	for i := range p.Heads {
		h := &p.Heads[i]
		h.Value = net.Output
		if p.MultiOutput() {
			h.Value = slices.IndexFunc(p.Values, func(v Value) bool { return v.named == h.Layer })
		}
		h.Logits = h.Value
	}
	net.Output, net.Logits = p.Heads[0].Value, p.Heads[0].Value
}
