package graph

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// A mixed product quantizes both operands, which pays only if each element is then used often enough.
const (
	minMixedWidth = 128 // inputs and outputs of a layer
	minMixedRows  = 128 // in a step of the whole job, with sequences at their greatest length
	// Rows per lane. With fewer, rescaling the weight gradient of each lane costs more than int8 saves.
	minMixedLane = 32
)

// Precision says which weights of a plan are multiplied in int8 or in mixed precision, and which are packed.
type Precision struct{ *Plan }

// Precision returns the forms of the weights of the plan.
func (p *Plan) Precision() Precision { return Precision{p} }

// markMixed chooses the nodes that train in mixed precision. That depends on the job alone, not on
// the lanes of a worker.
func (p compiler) markMixed() {
	if !p.Spec.Mixed {
		return
	}
	for i := range p.Nodes {
		n := &p.Nodes[i]
		n.Mixed = slices.ContainsFunc(n.ParamIndices, func(j int) bool { return p.Precision().suitsMixed(n, j) })
		n.MixedLanes = slices.ContainsFunc(n.ParamIndices, func(j int) bool { return p.Precision().stepRows(n, j) >= minMixedLane*float64(p.Spec.Lanes) })
	}
	seen := make([]bool, len(p.Nodes))
	for _, net := range p.Nets {
		p.unmarkHead(net.Logits, seen)
	}
	for _, h := range p.Heads {
		p.unmarkHead(h.Logits, seen)
	}
}

// MixesInt8 reports whether training multiplies the int8 matrices of node n by GemmInt8Mixed. Layers that the
// gradient does not reach compute as in evaluation, so that both can share cached features.
func (p Precision) MixesInt8(n *Node) bool { return p.Spec.Mixed && p.Backward(n.Number) }

// suitsMixed reports whether parameter j is a trained matrix that node n multiplies by enough rows.
func (p Precision) suitsMixed(n *Node, j int) bool {
	prm := &p.Params[j]
	if prm.Factor == 0 || p.stepRows(n, j) < minMixedRows {
		return false
	}
	out, in := prm.Shape[0], prm.Size()/prm.Shape[0]
	return min(out, in) >= minMixedWidth && max(out, in) <= tensor.MaxMixedDepth
}

// stepRows returns the rows by which node n multiplies parameter j in a step, or 0 if mixed precision does not apply to it.
func (p Precision) stepRows(n *Node, j int) float64 {
	records := cmp.Or(p.Spec.GlobalBatch, 64*p.Spec.Lanes)
	rows := float64(n.Each) * float64(layer.MixedRows(n.Params[slices.Index(n.ParamIndices, j)]))
	if n.FirstOnly {
		rows = min(rows, 1)
	}
	return float64(records) * rows
}

// unmarkHead keeps the last layers with parameters before value v in float32: nothing averages their error out.
func (p compiler) unmarkHead(v int, seen []bool) {
	i := p.Values[v].Node
	if i < 0 || seen[i] {
		return
	}
	n := &p.Nodes[i]
	if seen[i], n.Mixed = true, false; len(n.ParamIndices) == 0 {
		for _, in := range n.In {
			p.unmarkHead(in, seen)
		}
	}
}

// mixedWeights returns the number of elements that node n multiplies by in mixed precision.
func (p Precision) mixedWeights(n *Node) (size int) {
	for _, j := range n.ParamIndices {
		if n.Mixed && p.Params[j].Node == n.Number && p.suitsMixed(n, j) {
			size += p.Params[j].Size()
		}
	}
	return size
}

// MixedWeights is that of nn.Plan.
func (p Precision) MixedWeights() (size int) {
	for i := range p.Nodes {
		size += p.mixedWeights(&p.Nodes[i])
	}
	return size
}
