package graph

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
)

// fuse merges activations and additions into the layers that precede them, so that the intermediate result is not
// written and read again. This saves memory and time, and does not change any result.
func (p compiler) fuse() {
	for i := range p.Nodes {
		if act, ok := p.Nodes[i].Layer.(layer.Activation); ok {
			p.fuseActivation(&p.Nodes[i], act)
		}
	}
	for i := range p.Nodes {
		if sum, ok := p.Nodes[i].Layer.(layer.Add); ok && len(p.Nodes[i].In) == 2 {
			p.fuseAdd(&p.Nodes[i], sum)
		}
	}
	for i := range p.Nodes {
		if n := &p.Nodes[i]; n.Kind == "multiply" && !n.custom && len(n.In) == 2 {
			p.fuseGate(n)
		}
	}
}

// fuseActivation merges an activation into the preceding layer, if nothing else reads that layer's output.
func (p compiler) fuseActivation(n *Node, act layer.Activation) {
	producer := p.soleProducer(n.In[0])
	if producer == nil {
		return
	}
	// The backward pass of a soft cap needs the layer's output before the activation.
	if d, ok := producer.Layer.(layer.Dense); ok && d.Softcap > 0 {
		return
	}
	_, full := producer.Layer.(layer.FullFuser)
	if !act.Fuses && !(full && act.Act.ReadsX() && producer.Factor > 0) {
		return
	}
	if layer, ok := producer.Layer.(layer.Fuser); ok {
		producer.Layer = layer.Fuse(act)
		p.join(n, producer)
	}
}

// fuseAdd merges an addition into the layer that computes one of its two inputs. The other input must be computed
// before that layer.
func (p compiler) fuseAdd(n *Node, sum layer.Add) {
	for i, v := range n.In {
		producer, other := p.soleProducer(v), n.In[1-i]
		if producer == nil || p.Values[p.Values[other].Root].Node >= producer.Number {
			continue
		}
		layer, ok := producer.Layer.(layer.Plusser)
		if !ok {
			continue
		}
		if with := layer.Plus(sum.Act); with != nil {
			producer.Layer, producer.Extra = with, 1
			producer.In = append(producer.In, other)
			p.join(n, producer)
			return
		}
	}
}

// fuseGate merges an activation into the multiply node n that follows it, as in a gated MLP. The activation must follow
// a trained dense layer. Its output then needs a gradient, and is never cached between epochs.
func (p compiler) fuseGate(n *Node) {
	if !slices.Equal(p.Values[n.In[0]].Shape, p.Values[n.In[1]].Shape) {
		return
	}
	for i, v := range n.In {
		gate := p.soleProducer(v)
		if gate == nil {
			continue
		}
		act, ok := gate.Layer.(layer.Activation)
		dense := p.soleProducer(gate.In[0])
		if !ok || dense == nil || dense.Kind != "dense" || dense.Factor == 0 {
			continue
		}
		if gated := layer.Gated(n.Layer, i, act); gated != nil {
			n.Layer, gate.gates = gated, true
			p.join(gate, dense)
			return
		}
	}
}

// soleProducer returns the node that computes value v, provided that v is not an alias of another value and has exactly
// one reader. Otherwise it returns nil.
func (p *Plan) soleProducer(v int) *Node {
	source := p.Values[v]
	if source.Root != v || source.users != 1 || source.Node < 0 {
		return nil
	}
	return &p.Nodes[source.Node]
}

// join completes the fusion of node n into the node that computes its input (the producer), which now does the work of
// both. The output of n becomes an alias of the producer's output.
func (p compiler) join(n, producer *Node) {
	n.Layer, n.Alias = nil, true
	p.Values[producer.OutValue].users = p.Values[n.OutValue].users
	p.moveRoot(n.OutValue, producer.OutValue)
}

// moveRoot makes one value of the graph (from), together with all its aliases, use the memory of another value (to).
func (p compiler) moveRoot(from, to int) {
	moved := append(p.Values[from].aliases, from)
	for _, v := range moved {
		p.Values[v].Root = to
	}
	p.Values[from].aliases, p.Values[to].aliases = nil, append(p.Values[to].aliases, moved...)
}
