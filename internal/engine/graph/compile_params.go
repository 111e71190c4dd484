package graph

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
)

// markGradients marks the values that need a gradient. These are the values that depend on a trained parameter, or on a
// network input whose gradient the recipe needs.
func (p compiler) markGradients() {
	for _, net := range p.Nets {
		p.Values[net.InputValue].Grad = net.InputGradient
	}
	for i := range p.Nodes {
		n := &p.Nodes[i]
		needs := len(n.ParamIndices) > 0 && n.Factor > 0
		for _, v := range n.In {
			needs = needs || p.Values[p.Values[v].Root].Grad && !p.detaches(n)
		}
		root := p.Values[n.OutValue].Root
		p.Values[root].Grad = p.Values[root].Grad || needs
	}
}

// detaches reports whether the backward pass can skip the inputs of node n, because the node passes no gradient to
// them. That is safe only for recipes with a single forward and backward pass. Other recipes may read and write the
// gradient of any input or output of a network.
func (p *Plan) detaches(n *Node) bool { return p.Recipe.SinglePass && layer.Detached(&n.Fitted) }

// placeParams lays out the parameters in the order in which the backward pass completes their gradients, which is the
// last layer first. Frozen parameters come after all trained ones.
func (p compiler) placeParams() {
	for _, frozen := range []bool{false, true} {
		for i := len(p.Nodes) - 1; i >= 0; i-- {
			p.placeNode(p.Nodes[i], frozen)
		}
		if !frozen {
			p.Trained = p.Size
		}
	}
	for i := len(p.Nets) - 1; i >= 0; i-- {
		net := &p.Nets[i]
		if i+1 < len(p.Nets) {
			net.Begin = p.Nets[i+1].End
		}
		net.End = net.Begin
		for _, j := range p.Order {
			if p.Nodes[p.Params[j].Node].Net == i {
				net.End += p.Params[j].Size()
			}
		}
	}
}

// placeNode assigns offsets in the flat parameter array to some parameters of node n: to its frozen parameters if the
// second argument is true, and otherwise to its trained ones.
func (p compiler) placeNode(n Node, frozen bool) {
	for _, j := range n.ParamIndices {
		if p.Params[j].Node != n.Number || (p.Params[j].Factor == 0) != frozen {
			continue
		}
		p.Params[j].Offset = p.Size
		p.Size += p.Params[j].Size()
		if !frozen {
			p.Order = append(p.Order, j)
		}
	}
}

// lookups returns the largest number of rows of embedding table j that one lane can look up in a step. It returns 0 if
// any layer other than an embedding uses parameter j.
func (p compiler) lookups(j int) (n int) {
	for i := p.Params[j].Node; i < len(p.Nodes); i++ {
		node := &p.Nodes[i]
		if !slices.Contains(node.ParamIndices, j) {
			continue
		}
		l, ok := node.Layer.(layer.Embedding)
		if !ok {
			return 0
		}
		n += p.LaneRecords() * node.Each * l.Each
	}
	return n
}

// placeSums decides which embedding tables get a sparse gradient. It lays out the gradients of all other trained
// parameters in one dense array.
func (p compiler) placeSums() {
	for _, j := range p.Order {
		prm, n := &p.Params[j], p.lookups(j)
		large := p.Spec.GlobalBatch > 0 && prm.Size() >= max(MinSparse, minPerLookup*p.Spec.Lanes*n)
		prm.Lazy = n > 0 && p.Network(j).Training.lazy
		if prm.Lazy || large {
			prm.Lookups = n
		}
		if !prm.Sparse() {
			prm.DenseAt = p.Dense
			p.Dense += prm.Size()
		}
	}
	for i := range p.Nets {
		net := &p.Nets[i]
		if net.Training.lazy && !slices.ContainsFunc(p.Order, func(j int) bool { return p.Params[j].Lazy && p.Network(j) == net }) {
			p.Warnings.Addf(net.Optimizer.Path+".lazy", "lazy has no effect, because it applies only to trained embedding layers that are not tied to a "+
				"dense layer, and the model has none")
		}
	}
}
