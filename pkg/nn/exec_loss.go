package nn

import (
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"
)

// score computes the loss and the metrics of an output, and adds them to loss `to` of the
// accumulator, together with the losses of layers, which may be nil.
func (n *netState) score(head int, y Targets, to int, layerLoss []float32) {
	e, p := n.s.e, &n.pass
	h := &e.plan.heads[head]
	if c := e.plan.chunked; c != nil {
		if p.enter(c.node.number, savesNothing); !n.s.train { // otherwise it is part of the backward pass
			e.mem.chunker.run(p)
		}
		return
	}
	if p.over(&e.plan.values[h.logits]); p.Rows() == 0 && e.plan.towers == nil {
		return
	}
	if n.compute(head, y); p.Rows() == 0 || n.s.err != nil {
		return
	}
	m := &n.metric
	*m = metric.Batch{Logits: n.loss.X, Output: n.loss.X, Cols: len(n.loss.X) / len(n.loss.Loss), Classes: y.Classes, Y: y.Y, Weight: n.loss.Counts, Loss: n.loss.Loss}
	if e.plan.towers != nil {
		m.Ranks = n.loss.Scratch[:p.Rows()]
	}
	m.Scaled, m.Scaling = h.target.Scaled, p.batch.Scaling
	if h.whole {
		m.Output = e.activation(h.output, p.batch)
	}
	if l, ok := h.loss.(pinball); ok {
		l.medians(m, n.loss.Scratch)
	}
	// Rows are added one by one, so that the result does not depend on how a lane is cut into batches.
	terms, each := e.plan.terms(h), h.loss.Rows()
	for i, lane := range p.batch.Lanes {
		from, end := p.Lane(i)
		sums := n.s.sums.lane(lane)[1+2*to:]
		addLosses(&n.loss, sums, from*each, end*each, terms)
		for r := p.batch.Rows[i]; layerLoss != nil && r < p.batch.Rows[i+1]; r++ {
			sums[0] += float64(float64(p.Weight(r)) * float64(layerLoss[r]))
		}
		n.s.sums.addMetrics(lane, head, m, from*each, end*each, n.s.train)
	}
}

// compute computes the loss of every row of an output and, in training, its weighted gradient.
func (n *netState) compute(head int, y Targets) {
	e, b := n.s.e, n.s.batch
	h := &e.plan.heads[head]
	switch x := e.activation(h.logits, b); {
	case !n.s.train:
		n.applyLoss(head, y, x, nil)
	case h.ensemble != nil && e.plan.backward(h.ensemble.number):
		n.computeMembers(head, y)
		n.loss.X = x // for the metrics
	default:
		n.applyLoss(head, y, x, e.gradient(h.logits, b))
	}
}

// computeMembers is compute for an ensemble in training. The loss of a row is the mean of the members' losses.
func (n *netState) computeMembers(head int, y Targets) {
	e := n.s.e
	node := e.plan.heads[head].ensemble
	l, kept := node.Layer.(ensembleHead), n.pass
	kept.enter(node.number, savesNothing)
	sum := kept.Keep(memberLosses)
	clear(sum)
	for k := range l.members {
		n.applyLoss(head, y, l.member(kept.Keep(memberOutputs), k), l.member(kept.Keep(memberGradients), k))
		for r, loss := range n.loss.Loss {
			sum[r] += loss
		}
	}
	for r := range n.loss.Loss {
		n.loss.Loss[r] = sum[r] / float32(l.members)
	}
}

// applyLoss applies the loss of an output to x, and sets dx unless it is nil.
func (n *netState) applyLoss(head int, y Targets, x, dx []float32) {
	e, p := n.s.e, &n.loss
	h, mem := &e.plan.heads[head], &e.mem.loss
	weights := e.rowWeights(h, y.Mask)
	*p = LossPass{Pass: &n.pass.Pass, X: x, DX: dx, Classes: y.Classes, Y: y.Y, Shares: y.Shares, Others: y.Others,
		Loss: mem.loss[:len(weights)], Weight: weights, Counts: mem.counts[:len(weights)], Work: mem.work}
	copy(p.Counts, p.Weight)
	p.Scratch = mem.scratch[:min(len(p.X), len(mem.scratch))]
	if h.loss.Compute(p); p.DX == nil || e.plan.towers != nil {
		return
	}
	weighGradient(p)
	if e.plan.multiOutput() {
		e.eng.Scale(p.DX, e.back.scales[head])
	}
}

// rowWeights returns the weight of every row of a loss in the current lanes: that of its record,
// times the mask, which may be nil.
func (e *executor) rowWeights(h *planHead, mask []float32) []float32 {
	b, v, weights := &e.part.Batch, &e.plan.values[h.logits], e.mem.loss.weight[:0]
	for r := range b.Len() {
		from, to, weight := r, r+1, float32(1)
		if v.Variable {
			from, to = b.Inputs[v.feature].Offsets[r], b.Inputs[v.feature].Offsets[r+1]
		}
		if b.Weights != nil {
			weight = b.Weights[r]
		}
		for i := from; i < to; i++ {
			w := weight
			if mask != nil {
				w *= mask[i]
			}
			for range h.loss.Rows() {
				weights = append(weights, w)
			}
		}
	}
	return weights
}

// countTerms returns the weighted number of terms of a loss in the current lanes. It needs no
// forward pass.
func (e *executor) countTerms(h *planHead) (sum float64) {
	y := e.part.Targets[h.column]
	weigher, byClass := h.loss.(classWeigher)
	for r, w := range e.rowWeights(h, y.Mask) {
		if byClass {
			w *= weigher.weigh(y.I32[r])
		}
		sum += float64(w)
	}
	return sum * e.plan.terms(h)
}
