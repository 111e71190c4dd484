package graph

import (
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/objective"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Footprint counts the memory that trainers and executors of a plan allocate.
type Footprint struct{ *Plan }

// Footprint returns the memory model of the plan.
func (p *Plan) Footprint() Footprint { return Footprint{p} }

// FixedValues counts the numbers that a trainer for maxRows records allocates besides BatchValues.
func (p Footprint) FixedValues(maxRows int) float64 {
	values := p.stateValues() + float64(p.WorkSize()) + p.chunkValues(maxRows)
	if l, ok := p.Heads[0].Objective.(objective.Gatherer); ok {
		values += l.Values(p.Spec.Lanes)
	}
	return values
}

// PredictMemory is that of nn.Plan.
func (p Footprint) PredictMemory(maxRows int) float64 {
	logits, rows, _ := p.LossSizes()
	perRow := float64(p.PlanMemory(false, 0).Size) + float64(logits+3*rows)
	for _, f := range p.Features {
		perRow += float64(shapes.Size(f.Shape))
	}
	for _, n := range p.Nodes {
		perRow += float64(float64(n.Each) * total64(n.KeepInts))
	}
	if c := p.Chunked; c != nil {
		perRow += float64(p.Values[c.Node.OutValue].Size)
	}
	return float64(4*(float64(p.WorkSize())+float64(float64(maxRows)*perRow))) + p.ThreadMemory()
}

// ThreadMemory is that of nn.Plan.
func (p Footprint) ThreadMemory() float64 {
	largest := 0
	for _, n := range p.Nodes {
		l, _ := n.Layer.(layer.SDPA)
		if outer, ok := n.Layer.(interface{ Inner() layer.SDPA }); ok {
			l = outer.Inner()
		}
		_, _, _, all := l.Scratch(l.Steps, 0)
		if l, ok := n.Layer.(layer.DeltaRule); ok {
			all = l.Scratch(l.Steps, true)
		}
		largest = max(largest, all)
	}
	_, _, mixed := p.mixedScratch()
	_, _, direction := p.directionValues()
	largest = max(largest, direction)
	return 1.25 * 4 * (float64(largest) + mixed) // tensor.Engine.Scratch grows by a quarter
}

// stateValues counts the numbers that do not depend on the batch: parameters, gradients and
// what optimizers keep.
func (p Footprint) stateValues() float64 {
	size := float64(p.Trained)
	sums := float64(p.Dense) + float64(p.Updates().SparseSize())
	total := sums + float64(p.BufferSize) + p.gradientScratch()
	for j := range p.Params {
		total += float64(p.weightBytes(&p.Params[j]) / 4)
	}
	for _, j := range p.Precision().packedFrozen() {
		total += float64(p.Params[j].Size())
	}
	if p.KeepBest {
		total += size + float64(p.BufferSize)
	}
	averaged, slots := false, 0.0
	for _, j := range p.Order {
		slots += float64(float64(len(p.Rule(j).Slots())) * float64(p.Params[j].Size()))
	}
	for _, net := range p.Nets {
		averaged = averaged || net.Training.EMA > 0
	}
	if total += slots; averaged {
		total += size
	}
	if p.Local.Steps > 0 {
		replicas, _ := p.replicaValues(slots)
		total += replicas
	}
	return total
}

// gradientScratch counts the floats in which the updater works on one thread, in which a lane is quantized, and
// Muon's directions.
func (p Footprint) gradientScratch() float64 {
	update, lane := 0, 0
	for _, j := range p.Order {
		if update = max(update, p.Updates().ScratchSize(j)); p.QuantizedSteps() && !p.Params[j].Sparse() {
			lane = max(lane, p.Params[j].Size())
		}
	}
	mixed, _, _ := p.mixedScratch()
	packed, shared, _ := p.directionValues()
	return max(float64(update), 1.25*float64(shared)) + max(float64(lane), mixed) + float64(packed)
}

// directionValues counts the words of Muon's packed directions, and its scratch: that which all threads share, and that of each.
func (p Footprint) directionValues() (packed, shared, perThread int) {
	d := p.Directions()
	for _, j := range p.Order {
		if p.Params[j].Matrices == 0 {
			continue
		}
		if packed, shared = packed+d.Words(j), max(shared, d.ScratchSize(j)); !d.Large(j) {
			perThread = max(perThread, d.ScratchSize(j))
		}
	}
	return packed, shared, perThread
}

// BatchValues counts the numbers per record and per lane of a batch.
func (p Footprint) BatchValues() (perRow, perLane float64) {
	_, perRow, _ = p.mixedScratch()
	perRow += float64(p.PlanMemory(true, 0).Size) + total64(p.Recipe.Keep)
	for _, n := range p.Nodes {
		perRow += float64(float64(n.Each) * total64(n.KeepInts))
		perLane += total64(n.KeepLanes)
	}
	logits, rows, _ := p.LossSizes()
	perRow += float64(logits + 3*rows)
	if p.Local.Steps > 0 {
		_, replicas := p.replicaValues(0)
		perLane += replicas
	}
	return perRow, perLane + float64(len(p.Params))
}

func total64(sizes []int) (sum float64) {
	for _, n := range sizes {
		sum += float64(n)
	}
	return sum
}

// WorkSize returns the largest Fitted.Work, or what a composed loss needs in its place.
func (p Footprint) WorkSize() (n int) {
	for _, node := range p.Nodes {
		n = max(n, node.Work)
	}
	for _, h := range p.Heads {
		if l, ok := h.Objective.(interface{ FrameWork() int }); ok {
			n = max(n, l.FrameWork())
		}
	}
	return n
}

// LossSizes returns the most that any loss needs: LossPass.Scratch and rows per record, and LossPass.Work.
func (p Footprint) LossSizes() (logits, rows, work int) {
	for _, h := range p.Heads {
		v := &p.Values[h.Logits]
		rows = max(rows, v.MaxRows()*h.Objective.Rows())
		if _, none := h.Objective.(objective.CrossEntropy); !none {
			logits = max(logits, v.Size)
		}
		if w, ok := h.Objective.(objective.Worker); ok {
			work = max(work, w.Work())
		}
	}
	return logits, rows, work
}

// ChunkSizes returns the rows of a chunk for batches of at most that many records, and the size of
// the float gradient of a lane. That is 0 if it is not needed.
func (p Footprint) ChunkSizes(records int, train bool) (rows, lane int) {
	h := p.Chunked
	all := records * h.Node.Each * h.Each
	if train && p.Spec.Exact && h.Node.Factor > 0 && all > h.Rows {
		lane = h.Out * (h.In + 1)
	}
	return min(all, h.Rows), lane
}

// chunkValues returns the number of elements that a trainer allocates for its chunker.
func (p Footprint) chunkValues(records int) float64 {
	if p.Chunked == nil {
		return 0
	}
	rows, lane := p.ChunkSizes(records, true)
	return float64(2*rows*(p.Chunked.In+p.Chunked.Out) + lane)
}

// mixedScratch bounds the floats that an engine keeps for mixed products: for the gradient of a lane and
// a reordered copy of it, for each record of images that it reorders, and for each thread.
func (p Footprint) mixedScratch() (lane, perRow, perThread float64) {
	for i := range p.Nodes {
		n := &p.Nodes[i]
		for _, j := range n.ParamIndices {
			if prm := &p.Params[j]; n.Mixed && p.Precision().suitsMixed(n, j) {
				size := float64(prm.Size())
				if len(prm.Shape) > 2 {
					size, perRow = 2*size, max(perRow, float64(p.Values[n.In[0]].Size+p.Values[n.OutValue].Size))
				}
				lane, perThread = max(lane, size), max(perThread, float64(90*max(prm.Shape[0], prm.Size()/prm.Shape[0])))
			}
		}
	}
	return lane, perRow, perThread
}

// weightBytes returns the memory that the values of a parameter take.
func (p Footprint) weightBytes(prm *Param) (bytes float64) {
	if prm.Int8 {
		bytes = float64(tensor.Int8Bytes(prm.Shape[0], prm.Size()/prm.Shape[0]))
	}
	if prm.Int8 && prm.wide() && p.Spec.OutlierChannels {
		bytes += float64(4 * outlierChannels * prm.Shape[0])
	}
	switch start := p.Start[prm.FullName]; {
	case prm.Shared && prm.Int8 && (p.IsOutline && !prm.filters || start.Stream != nil): // the original stays in its file
		return bytes
	case prm.Shared && start.BF16 != nil:
		return bytes + float64(2*float64(prm.Size()))
	}
	return bytes + float64(4*float64(prm.Size()))
}

// replicaValues counts the numbers that local steps need in addition, given those in the optimizer's slots.
func (p Footprint) replicaValues(slots float64) (fixed, perLane float64) {
	moments, roots := p.Rounds().exchangedState()
	size, sums := float64(p.Trained), float64(p.Trained+moments+roots)
	if p.Local.Restart {
		slots = float64(2 * roots)
	}
	origin := size + float64(p.BufferSize) + slots
	return origin + size + sums, sums
}
