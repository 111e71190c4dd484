package nn

// fuse merges activations and sums into the layers before them, so that their output is
// read and written once. This saves memory and time and changes no bit.
func (p *graphPlan) fuse() {
	for i := range p.nodes {
		if act, ok := p.nodes[i].Layer.(activation); ok && act.fuses {
			p.fuseActivation(&p.nodes[i], act)
		}
	}
	for i := range p.nodes {
		if sum, ok := p.nodes[i].Layer.(add); ok && len(p.nodes[i].in) == 2 {
			p.fuseAdd(&p.nodes[i], sum)
		}
	}
}

// fuseActivation merges an activation into the layer before it if nothing else reads that
// layer's output.
func (p *graphPlan) fuseActivation(n *planNode, act activation) {
	producer := p.only(n.in[0])
	if producer == nil {
		return
	}
	if layer, ok := producer.Layer.(fuser); ok {
		producer.Layer = layer.fuse(act)
		p.join(n, producer)
	}
}

// fuseAdd merges a sum into the layer that computes one of its inputs, if the other input
// is computed earlier.
func (p *graphPlan) fuseAdd(n *planNode, sum add) {
	for i, v := range n.in {
		producer, other := p.only(v), n.in[1-i]
		if producer == nil || p.values[p.values[other].root].node >= producer.number {
			continue
		}
		layer, ok := producer.Layer.(plusser)
		if !ok {
			continue
		}
		if with := layer.plus(sum.act); with != nil {
			producer.Layer, producer.extra = with, 1
			producer.in = append(producer.in, other)
			p.join(n, producer)
			return
		}
	}
}

// only returns the node that computes v if it has a single reader, otherwise nil.
func (p *graphPlan) only(v int) *planNode {
	source := p.values[v]
	if source.root != v || source.users != 1 || source.node < 0 {
		return nil
	}
	return &p.nodes[source.node]
}

// join gives the output of n to producer, which now does the work of n.
func (p *graphPlan) join(n, producer *planNode) {
	n.Layer, n.Alias = nil, true
	p.values[producer.out].users = p.values[n.out].users
	for j := range p.values {
		if p.values[j].root == n.out {
			p.values[j].root = producer.out
		}
	}
}
