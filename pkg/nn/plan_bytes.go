package nn

import "github.com/lockstep-ml/lockstep/internal/base/shapes"

// Memory returns how many bytes a trainer for maxRows records in maxLanes lanes allocates, to
// within a few percent, including the frozen parameters that it shares with other trainers. It
// allocates no tensor itself, so it also answers for networks that no machine can hold. The number is
// a float64 because it may exceed any integer.
func (p *Plan) Memory(maxRows, maxLanes int) float64 {
	values := p.stateValues() + float64(p.workSize()) + p.chunkValues(maxRows)
	if l, ok := p.heads[0].loss.(contrastive); ok {
		values += l.values(p.spec.Lanes)
	}
	perRow, perLane := p.batchValues()
	return 4 * (values + float64(float64(maxRows)*perRow) + float64(float64(maxLanes)*perLane))
}

// PredictMemory is Memory for an executor on one thread, with its batch and without the parameters.
func (p *Plan) PredictMemory(maxRows int) float64 {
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

// ThreadMemory returns how many bytes each thread needs, at most, for attention. Memory leaves them out.
func (p *Plan) ThreadMemory() float64 {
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

// WholeBatch names the part of the network that needs the records of all local lanes at once. If it
// returns "", a trainer may have room for as few records as a lane has: see Trainer.Gradient.
func (p *Plan) WholeBatch() string {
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
func (p *Plan) stateValues() float64 {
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
func (p *Plan) gradientScratch() float64 {
	update, scaled := 0, 0
	for _, j := range p.order {
		if update = max(update, p.scratchSize(j)); p.rowScaled(j) {
			scaled = max(scaled, p.summed(j))
		}
	}
	return float64(update) + float64(scaled)
}

// batchValues counts the numbers per record and per lane of a batch.
func (p *Plan) batchValues() (perRow, perLane float64) {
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
