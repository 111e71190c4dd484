package graph

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// A mixed-precision product quantizes both of its operands. That pays off only if each quantized element is used often
// enough, so a layer must reach these sizes.
const (
	// minMixedWidth is the smallest number of inputs, and also of outputs, that a mixed-precision layer must have.
	// With Spec.MoreMixedLayers, one of the two may be as small as minNarrowWidth, as in the first stage of ConvNeXt.
	minMixedWidth, minNarrowWidth = 128, 96
	// minMixedRows is the smallest number of rows that a mixed-precision layer must process in a step, over the whole
	// batch. Sequences count with their maximum length.
	minMixedRows = 128
	// minMixedLane is the number of rows that each lane needs for an int8 weight gradient. With fewer rows, rescaling
	// the gradient of each lane costs more than int8 saves.
	minMixedLane = 32
)

// Precision reports which weights of a plan are multiplied in int8 or in mixed precision, and which are packed for
// faster products.
type Precision struct{ *Plan }

// Precision returns the description of how the plan's weights are stored and multiplied.
func (p *Plan) Precision() Precision { return Precision{p} }

// markMixed chooses the nodes that train in mixed precision. The choice depends only on the job, and not on how much of
// the batch a worker has, so all workers compute the same results.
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

// MixesInt8 reports whether training uses the faster kernel GemmInt8Mixed for the frozen int8 weights of node n. Layers
// that the gradient does not reach use the same kernel as in evaluation, so that training and evaluation can share
// their cached outputs.
func (p Precision) MixesInt8(n *Node) bool { return p.Spec.Mixed && p.Backward(n.Number) }

// suitsMixed reports whether node n should multiply by parameter j in mixed precision. The parameter must be a trained
// matrix of suitable width, and a step must multiply enough rows by it.
func (p Precision) suitsMixed(n *Node, j int) bool {
	prm := &p.Params[j]
	if prm.Factor == 0 || p.stepRows(n, j) < minMixedRows {
		return false
	}
	if layer.Taps(n.Params[slices.Index(n.ParamIndices, j)]) != nil {
		return true // The layer has already checked its widths.
	}

	out, in := prm.Shape[0], prm.Size()/prm.Shape[0]
	narrowest := minMixedWidth
	if p.Spec.MoreMixedLayers && max(out, in) >= 2*minMixedWidth {
		narrowest = minNarrowWidth
	}
	return min(out, in) >= narrowest && max(out, in) <= tensor.MaxMixedDepth
}

// stepRows returns the number of rows that node n multiplies by parameter j in a step, over all lanes. It returns 0 if
// the layer does not support mixed precision for that parameter.
func (p Precision) stepRows(n *Node, j int) float64 {
	records := cmp.Or(p.Spec.GlobalBatch, 64*p.Spec.Lanes)
	rows := float64(n.Each) * float64(layer.MixedRows(n.Params[slices.Index(n.ParamIndices, j)]))

	// A layer that computes only the first position, as in the last block of a BERT or ViT classifier, gets one row per
	// record. It therefore stays in float32 if the batch has fewer than minMixedRows records.
	if n.FirstOnly {
		rows = min(rows, 1)
	}
	return float64(records) * rows
}

// unmarkHead keeps the output layers in float32, because no later layer averages out their rounding errors. The output
// layers are the last layers with parameters before value v.
func (p compiler) unmarkHead(v int, seen []bool) {
	i := p.Values[v].Node
	if i < 0 || seen[i] {
		return
	}
	n := &p.Nodes[i]
	seen[i], n.Mixed = true, false
	if len(n.ParamIndices) == 0 {
		for _, in := range n.In {
			p.unmarkHead(in, seen)
		}
	}
}

// markMixedHead makes an exception to unmarkHead for the output layer of a language model, which can be half of all
// products. Its loss is a sum over many tokens, in which the rounding errors do average out.
func (p compiler) markMixedHead() {
	if p.Chunked != nil && p.Spec.Mixed && p.Spec.MoreMixedLayers {
		n := p.Chunked.Node
		n.Mixed = p.Precision().suitsMixed(n, n.ParamIndices[0])
	}
}

// MixedFraction implements nn.Plan.MixedFraction.
func (p Precision) MixedFraction() float64 {
	mixed, total := 0.0, 0.0
	for i := range p.Nodes {
		n := &p.Nodes[i]
		macs := float64(float64(n.Each) * float64(n.MACs))
		total += macs
		if n.Mixed && layer.MixedRows(n.Params[0]) > 1 {
			mixed += macs
		}
	}
	return mixed / max(total, 1)
}

// mixedWeights returns the number of weights that node n multiplies by in mixed precision.
func (p Precision) mixedWeights(n *Node) (size int) {
	for _, j := range n.ParamIndices {
		if n.Mixed && p.Params[j].Node == n.Number && p.suitsMixed(n, j) {
			size += p.Params[j].Size()
		}
	}
	return size
}

// MixedWeights returns the number of weights of the whole plan that train in mixed precision.
func (p Precision) MixedWeights() (size int) {
	for i := range p.Nodes {
		size += p.mixedWeights(&p.Nodes[i])
	}
	return size
}
