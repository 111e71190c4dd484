package graph

import "github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"

// fuse merges activations and sums into the layers before them, so that their output is
// read and written once. This saves memory and time and changes no bit.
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
}

// fuseActivation merges an activation into the layer before it if nothing else reads that
// layer's output.
func (p compiler) fuseActivation(n *Node, act layer.Activation) {
	producer := p.only(n.In[0])
	if producer == nil {
		return
	}
	if d, ok := producer.Layer.(layer.Dense); ok && d.Softcap > 0 { // its backward pass needs its own output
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

// fuseAdd merges a sum into the layer that computes one of its inputs, if the other input
// is computed earlier.
func (p compiler) fuseAdd(n *Node, sum layer.Add) {
	for i, v := range n.In {
		producer, other := p.only(v), n.In[1-i]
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

// only returns the node that computes v if it has a single reader, otherwise nil.
func (p *Plan) only(v int) *Node {
	source := p.Values[v]
	if source.Root != v || source.users != 1 || source.Node < 0 {
		return nil
	}
	return &p.Nodes[source.Node]
}

// join gives the output of n to producer, which now does the work of n.
func (p compiler) join(n, producer *Node) {
	n.Layer, n.Alias = nil, true
	p.Values[producer.OutValue].users = p.Values[n.OutValue].users
	p.moveRoot(n.OutValue, producer.OutValue)
}

// moveRoot lets a value and its aliases use the memory of another.
func (p compiler) moveRoot(from, to int) {
	moved := append(p.Values[from].aliases, from)
	for _, v := range moved {
		p.Values[v].Root = to
	}
	p.Values[from].aliases, p.Values[to].aliases = nil, append(p.Values[to].aliases, moved...)
}
