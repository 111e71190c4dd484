package exec

import (
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
)

// Score computes the loss and the metrics for one output of the model, and adds them to the step's totals. The first
// argument is the index of the output. The step keeps one loss total for each network or output, and the third argument
// selects the total that receives the result. layerLoss, which may be nil, holds additional per-record losses from
// layers, which are added to the same total.
func (n *Network) Score(head int, y Targets, to int, layerLoss []float32) {
	e, p := n.S.E, &n.Pass
	h := &e.Plan.Heads[head]
	if c := e.Plan.Chunked; c != nil {
		p.Enter(c.Node.Number, layer.SavesNothing)
		// In training, the chunked logits and their loss are computed during the backward pass instead.
		if !n.S.Train {
			e.Mem.chunker.run(p)
		}
		return
	}
	p.setRows(&e.Plan.Values[h.Logits])
	if p.Rows() == 0 && !e.Plan.Gathers() {
		return
	}
	n.Compute(head, y)
	if p.Rows() == 0 || n.S.Err != nil {
		return
	}
	// Describe the outputs and the targets to the metrics.
	m := &n.metric
	*m = metric.Batch{Logits: n.Loss.X, Output: n.Loss.X, Cols: len(n.Loss.X) / len(n.Loss.Loss), Classes: y.Classes, Y: y.Y, Weight: n.Loss.Counts, Loss: n.Loss.Loss}
	if e.Plan.TowerInputs != nil {
		m.Ranks = n.Loss.Scratch[:p.Rows()]
	}
	m.Scaled, m.Scaling = h.Truth.Scaled, p.Batch.Scaling
	if v := &e.Plan.Values[h.Logits]; v.Variable {
		m.Offsets = e.Part.Batch.Inputs[v.Feature].Offsets
	}
	if h.Whole {
		m.Output = e.Activation(h.Value, p.Batch)
	}
	if l, ok := h.Objective.(objective.Estimator); ok {
		l.Estimates(m, n.Loss.Scratch)
	}
	if _, ok := h.Objective.(objective.Multinomial); ok {
		m.Logits = n.Loss.Scratch
	}
	if e.Decisions != nil && head == 0 {
		e.Decisions.Apply(m, p.Rows())
	}
	// Add the rows one by one, so that the result does not depend on how a lane is cut into batches.
	terms, each := e.Plan.Terms(h), h.Objective.Rows()
	for i, lane := range p.Batch.Lanes {
		from, end := p.Lane(i)
		sums := n.S.Sums.Lane(lane)[1+2*to:]
		objective.AddLosses(&n.Loss, sums, from*each, end*each, terms)
		for r := p.Batch.Rows[i]; layerLoss != nil && r < p.Batch.Rows[i+1]; r++ {
			sums[0] += float64(float64(p.Weight(r)) * float64(layerLoss[r]))
		}
		n.S.Sums.AddMetrics(lane, head, m, from*each, end*each, n.S.Train)
	}
}

// Compute computes the loss for every row of one model output, whose index is the first argument. In training it also
// computes the weighted gradient of that loss.
func (n *Network) Compute(head int, y Targets) {
	e, b := n.S.E, n.S.Batch
	h := &e.Plan.Heads[head]
	switch x := e.Activation(h.Logits, b); {
	case !n.S.Train:
		n.applyLoss(head, y, x, nil)
	case h.Ensemble != nil && e.Plan.Backward(h.Ensemble.Number):
		n.computeMembers(head, y)
		n.Loss.X = x // The metrics read the output of the whole ensemble, and not that of its last member.
	default:
		n.applyLoss(head, y, x, e.Gradient(h.Logits, b))
	}
}

// computeMembers implements Compute for an ensemble in training. It applies the loss to each member separately, and
// sets the loss of a row to the mean over the members.
func (n *Network) computeMembers(head int, y Targets) {
	e := n.S.E
	node := e.Plan.Heads[head].Ensemble
	l, kept := node.Layer.(layer.EnsembleHead), n.Pass
	kept.Enter(node.Number, layer.SavesNothing)
	sum := kept.Keep(layer.MemberLosses)
	clear(sum)
	for k := range l.Members {
		n.applyLoss(head, y, l.Member(kept.Keep(layer.MemberOutputs), k), l.Member(kept.Keep(layer.MemberGradients), k))
		for r, loss := range n.Loss.Loss {
			sum[r] += loss
		}
	}
	for r := range n.Loss.Loss {
		n.Loss.Loss[r] = sum[r] / float32(l.Members)
	}
}

// applyLoss computes the loss between the predictions x and the targets y for one model output, whose index is the
// first argument. If dx is not nil, it receives the gradient.
func (n *Network) applyLoss(head int, y Targets, x, dx []float32) {
	e, p := n.S.E, &n.Loss
	h, mem := &e.Plan.Heads[head], &e.Mem.loss
	weights := e.rowWeights(h, y.Mask)
	*p = objective.LossPass{Pass: &n.Pass.Pass, X: x, DX: dx, Classes: y.Classes, Y: y.Y, Shares: y.Shares, Others: y.Others,
		Loss: mem.loss[:len(weights)], Weight: weights, Counts: mem.counts[:len(weights)], Work: mem.work}
	copy(p.Counts, p.Weight)
	p.Scratch = mem.scratch[:min(len(p.X), len(mem.scratch))]
	h.Objective.Compute(p)
	if p.DX == nil || e.Plan.Gathers() {
		return
	}
	objective.WeighGradient(p)
	if e.Plan.MultiOutput() {
		e.Eng.Scale(p.DX, e.Back.scales[head])
	}
}

// rowWeights returns the weight that each row of model output h has in the loss, for the records that are currently
// being computed. It is the weight of the row's record, multiplied by the row's entry in the mask, which may be nil.
func (e *Executor) rowWeights(h *graph.Head, mask []float32) []float32 {
	b, v, weights := &e.Part.Batch, &e.Plan.Values[h.Logits], e.Mem.loss.weight[:0]
	rows := h.Objective.Rows()
	masks := maskWidth(h.Truth, rows)
	for r := range b.Len() {
		from, to, weight := r, r+1, float32(1)
		if v.Variable {
			from, to = b.Inputs[v.Feature].Offsets[r], b.Inputs[v.Feature].Offsets[r+1]
		}
		if b.Weights != nil {
			weight = b.Weights[r]
		}
		for i := from; i < to; i++ {
			for k := range rows {
				w := weight
				if mask != nil {
					w *= mask[i*masks+min(k, masks-1)]
				}
				weights = append(weights, w)
			}
		}
	}
	return weights
}

// countTerms returns the weighted number of terms in the loss of model output i, which is the divisor for the mean
// loss. It counts the records that are currently being computed. It reads only the targets, so it needs no forward
// pass.
func (e *Executor) countTerms(i int) (sum float64) {
	if expected := e.Plan.ExpectedTerms(i, float64(e.Part.Batch.Len())); expected > 0 {
		return expected
	}
	h := &e.Plan.Heads[i]
	y := e.Part.Targets[h.Column]
	weigher, byClass := h.Objective.(objective.ClassWeigher)
	for r, w := range e.rowWeights(h, y.Mask) {
		if byClass {
			w *= weigher.Weigh(y.I32[r])
		}
		sum += float64(w)
	}
	return sum * e.Plan.Terms(h)
}
