package nn

import (
	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/optim"
) // Memory is that of nn.Plan.
func (p *graphPlan) Memory(maxRows, maxLanes int) float64 {
	values := p.stateValues() + float64(p.workSize()) + p.chunkValues(maxRows)
	if l, ok := p.heads[0].loss.(contrastive); ok {
		values += l.values(p.spec.Lanes)
	}
	perRow, perLane := p.batchValues()
	return 4 * (values + float64(float64(maxRows)*perRow) + float64(float64(maxLanes)*perLane))
}

// PredictMemory is that of nn.Plan.
func (p *graphPlan) PredictMemory(maxRows int) float64 {
	logits, rows, _ := p.lossSizes()
	perRow := float64(p.planMemory(false, 0).size) + float64(logits+3*rows)
	for _, f := range p.features {
		perRow += float64(shapes.Size(f.Shape))
	}
	for _, n := range p.nodes {
		perRow += float64(float64(n.each) * total64(n.KeepInts))
	}
	if c := p.chunked; c != nil {
		perRow += float64(p.values[c.node.out].size)
	}
	return float64(4*(float64(p.workSize())+float64(float64(maxRows)*perRow))) + p.ThreadMemory()
}

// ThreadMemory is that of nn.Plan.
func (p *graphPlan) ThreadMemory() float64 {
	largest := 0
	for _, n := range p.nodes {
		l, _ := n.Layer.(sdpa)
		if outer, ok := n.Layer.(attention); ok {
			l = outer.inner()
		}
		_, _, _, all := l.scratch(l.steps, 0)
		largest = max(largest, all)
	}
	return 1.25 * 4 * float64(largest) // tensor.Engine.Scratch grows by a quarter
}

// WholeBatch is that of nn.Plan.
func (p *graphPlan) WholeBatch() string {
	switch {
	case p.towers != nil:
		return "the contrastive loss"
	case p.sharedWords() > 0:
		return "batch_norm over the batch"
	}
	return ""
}

// stateValues counts the numbers that do not depend on the batch: parameters, gradients and
// what optimizers keep.
func (p *graphPlan) stateValues() float64 {
	size := float64(p.trained)
	sums := float64(p.dense) + float64(p.sparseSize())
	total := float64(p.size) + sums + float64(p.bufferSize) + p.gradientScratch()
	for _, prm := range p.params {
		if prm.shared && p.start[prm.name].BF16 != nil {
			total -= float64(float64(prm.Size()) / 2)
		}
	}
	if p.spec.quantized() {
		total += float64(sums * float64(p.spec.GradientBits) / 32)
	}
	if p.keepBest {
		total += size + float64(p.bufferSize)
	}
	averaged, slots := false, 0.0
	for _, net := range p.nets {
		slots += float64(float64(len(net.rule.Slots())) * float64(net.end-net.begin))
		averaged = averaged || net.training.ema > 0
	}
	if total += slots; averaged {
		total += size
	}
	if p.local.steps > 0 {
		moments, roots := p.exchangedState()
		total += size + float64(p.bufferSize) + size + slots + float64(moments) + float64(roots)
		if p.spec.quantized() {
			total += float64(float64(moments) * float64(p.spec.GradientBits) / 32)
		}
	}
	return total
}

// gradientScratch counts the floats in which the updater and the quantizer work, on one thread.
func (p *graphPlan) gradientScratch() float64 {
	update, scaled := 0, 0
	for _, j := range p.order {
		if update = max(update, p.scratchSize(j)); p.rowScaled(j) {
			scaled = max(scaled, p.summed(j))
		}
	}
	return float64(update) + float64(scaled)
}

// batchValues counts the numbers per record and per lane of a batch.
func (p *graphPlan) batchValues() (perRow, perLane float64) {
	perRow = float64(p.planMemory(true, 0).size) + total64(p.recipe.Keep)
	for _, n := range p.nodes {
		perRow += float64(float64(n.each) * total64(n.KeepInts))
		perLane += total64(n.KeepLanes)
	}
	logits, rows, _ := p.lossSizes()
	perRow += float64(logits + 3*rows)
	if p.local.steps > 0 {
		moments, roots := p.exchangedState()
		perLane += float64(p.trained) + float64(moments) + float64(roots)
	}
	for _, j := range p.order {
		if p.rowScaled(j) {
			perLane += float64(p.summed(j))
		}
	}
	return perRow, perLane + float64(len(p.params))
}

func total64(sizes []int) (sum float64) {
	for _, n := range sizes {
		sum += float64(n)
	}
	return sum
}

// workSize returns the largest Fitted.Work, or what a composed loss needs in its place.
func (p *graphPlan) workSize() (n int) {
	for _, node := range p.nodes {
		n = max(n, node.Work)
	}
	for _, h := range p.heads {
		if l, ok := h.loss.(interface{ frameWork() int }); ok {
			n = max(n, l.frameWork())
		}
	}
	return n
}

// lossSizes returns the most that any loss needs: LossPass.Scratch and rows per record, and LossPass.Work.
func (p *graphPlan) lossSizes() (logits, rows, work int) {
	for _, h := range p.heads {
		v := &p.values[h.logits]
		rows = max(rows, v.maxRows()*h.loss.Rows())
		if _, none := h.loss.(crossEntropy); !none {
			logits = max(logits, v.size)
		}
		if w, ok := h.loss.(worker); ok {
			work = max(work, w.work())
		}
	}
	return logits, rows, work
}

// sharedWords returns the largest number of words per lane that a layer exchanges. A
// frozen layer exchanges none.
func (p *graphPlan) sharedWords() (most int) {
	for _, n := range p.nodes {
		if n.factor > 0 {
			most = max(most, exchanges(&n.Fitted))
		}
	}
	return most
}

// updatePiece is the number of elements that a thread takes through all stages of an update while
// they are in its cache.
const updatePiece = 1 << 13

// wholeTensors reports whether the network's rule needs the gradient of a whole tensor at once.
func (n *planNetwork) wholeTensors() bool {
	_, ok := n.rule.(optim.LAMB)
	return ok
}

// pieceSize returns the number of elements in a full piece of parameter j.
func (p *graphPlan) pieceSize(j int) int {
	prm, net, n := &p.params[j], p.network(j), updatePiece
	switch {
	case net.wholeTensors():
		n = prm.Size()
	case prm.sparse() || net.training.maxNorm > 0 && len(prm.Shape) > 1: // whole rows
		n = max(n/prm.columns(), 1) * prm.columns()
	}
	return max(min(n, prm.Size()), 1)
}

// scratchSize returns the number of floats in which a thread updates parameter j: a piece of the
// gradient, and for a lazy table one of the weights and of every slot.
func (p *graphPlan) scratchSize(j int) int {
	if p.params[j].lazy {
		return (2 + len(p.rule(j).Slots())) * p.pieceSize(j)
	}
	return p.pieceSize(j)
}
