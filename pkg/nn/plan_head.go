package nn

import (
	"slices"
)

// chunkedHead is the last layer of a language model together with its cross-entropy. The logits,
// (positions, vocabulary), would be the largest buffer of a step. Instead, a chunk of rows at a time
// goes through the layer, the loss, the metrics and the layer's backward pass. Rows of weight 0 are
// skipped. A chunk holds whole lanes or a piece of one, whose sums continue in the next chunk, so
// no bit depends on the size of chunks.
type chunkedHead struct {
	dense
	node *planNode
	rows int // the most in a chunk
}

const (
	// chunkedClasses is the smallest vocabulary for chunks.
	chunkedClasses = 1024
	// chunkRows is enough rows to pay for reading the weights once for each chunk.
	chunkRows = 256
)

// findChunkedHead returns the head of a model that predicts one of at least that many classes at
// each position, or nil.
func (p *graphPlan) findChunkedHead(classes, rows int) *chunkedHead {
	h := &p.heads[0]
	_, isCrossEntropy := h.loss.(crossEntropy)
	if !isCrossEntropy || p.multiOutput() || !p.recipe.Supervised || h.logits != h.output ||
		h.target.Mixed || h.target.Classes < classes || len(h.target.Shape) == 0 {
		return nil
	}
	n := p.only(p.values[h.logits].root)
	if n == nil || !p.backward(n.number) || slices.ContainsFunc(p.nodes, func(n planNode) bool { return n.Loss }) {
		return nil
	}
	if d, ok := n.Layer.(dense); ok && d.keepsDY() && n.extra == 0 && d.out == h.target.Classes {
		return &chunkedHead{dense: d, node: n, rows: rows}
	}
	return nil
}

// isChunked reports whether n is the node of a chunkedHead.
func (p *graphPlan) isChunked(n *planNode) bool {
	return p.chunked != nil && p.chunked.node.number == n.number
}

// chunkSizes returns the rows of a chunk for batches of at most that many records, and the size of
// the float gradient of a lane. That is 0 if it is not needed.
func (p *graphPlan) chunkSizes(records int, train bool) (rows, lane int) {
	h := p.chunked
	all := records * h.node.each * h.each
	if train && p.spec.Exact && h.node.factor > 0 && all > h.rows {
		lane = h.out * (h.in + 1)
	}
	return min(all, h.rows), lane
}

// chunkValues returns the number of elements that a trainer allocates for its chunker.
func (p *graphPlan) chunkValues(records int) float64 {
	if p.chunked == nil {
		return 0
	}
	rows, lane := p.chunkSizes(records, true)
	return float64(2*rows*(p.chunked.in+p.chunked.out) + lane)
}

// findMaskedLayer marks the dense layer whose positions only the loss reads, if there is one.
func (p *graphPlan) findMaskedLayer() {
	if len(p.heads) > 1 || p.heads[0].target.Along == "" || !p.recipe.Supervised {
		return
	}
	n := p.only(p.values[p.heads[0].logits].root)
	if n == nil || n.Sequence != PerPosition || n.extra > 0 || p.values[p.values[n.in[0]].root].node < 0 {
		return
	}
	d, ok := n.Layer.(dense)
	n.masked = ok && d.each == 1 && d.keepsDY()
}

// separateLosses lets the members of an ensemble that computes the logits of h have their own losses.
func (p *graphPlan) separateLosses(h *planHead, errs *Errors) {
	at := p.values[h.logits].node
	if at < 0 || p.towers != nil {
		return
	}
	n := &p.nodes[at]
	l, ok := n.Layer.(ensembleHead)
	if !ok {
		return
	}
	if slices.ContainsFunc(p.nodes, func(o planNode) bool { return !o.inLoss && slices.Contains(o.in, h.logits) }) {
		errs.addf(n.path, "the loss reads this ensemble_head, so no layer can; give that layer an ensemble_head of its own")
	}
	l.ownLosses = true
	n.Layer, h.ensemble = l, n
}

// terms returns the number of terms in the loss of a row.
func (p *graphPlan) terms(h *planHead) float64 {
	if p.recipe.PerRecord {
		return 1
	}
	return float64(h.loss.Count())
}
