package graph

import (
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Footprint estimates the memory that the trainers and executors of a plan allocate. Its methods count 4-byte values
// unless they say otherwise.
type Footprint struct{ *Plan }

// Footprint returns the memory model of the plan.
func (p *Plan) Footprint() Footprint { return Footprint{p} }

// FixedValues returns the constant part of a trainer's memory, in 4-byte values, for batches of at most maxRows
// records. BatchValues gives the part that grows with each record and each lane (a slice of the batch).
func (p Footprint) FixedValues(maxRows int) float64 {
	values := p.stateValues() + float64(p.WorkSize()) + p.chunkValues(maxRows) + p.prefixValues()
	if l, ok := p.Heads[0].Objective.(objective.Gatherer); ok {
		values += l.Values(p.Spec.Lanes)
	}
	return values
}

// PredictMemory implements nn.Plan.PredictMemory. It returns the bytes that inference on maxRows records needs, without
// the parameters.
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

// ThreadMemory implements nn.Plan.ThreadMemory. It returns an upper bound on the scratch memory of each thread, in
// bytes.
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
	// Add a quarter, because tensor.Engine.Scratch allocates that much extra when it grows.
	return 1.25 * 4 * (float64(largest) + mixed)
}

// stateValues returns the number of 4-byte values whose count does not depend on the batch: the parameters, their
// gradients and the optimizer state.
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
	total += slots
	if averaged {
		total += size
	}
	if p.Local.Steps > 0 {
		replicas, _ := p.replicaValues(slots)
		total += replicas
	}
	return total
}

// gradientScratch returns the size, in floats, of the scratch memory for processing gradients. This memory is used to
// update parameters on one thread, to quantize the gradient of one lane (a slice of the batch), and to hold Muon's
// orthogonalized updates.
func (p Footprint) gradientScratch() float64 {
	update, lane := 0, 0
	for _, j := range p.Order {
		update = max(update, p.Updates().ScratchSize(j))
		if p.QuantizedSteps() && !p.Params[j].Sparse() {
			lane = max(lane, p.Params[j].Size())
		}
	}
	mixed, _, _ := p.mixedScratch()
	packed, shared, _ := p.directionValues()
	return max(float64(update), 1.25*float64(shared)) + max(float64(lane), mixed) + float64(packed)
}

// directionValues returns the memory that Muon needs, in 4-byte values: for its packed updates, for the scratch buffer
// that all threads share, and for the scratch buffer of each thread.
func (p Footprint) directionValues() (packed, shared, perThread int) {
	d := p.Directions()
	for _, j := range p.Order {
		if p.Params[j].Matrices == 0 {
			continue
		}
		packed, shared = packed+d.Words(j), max(shared, d.ScratchSize(j))
		if !d.Large(j) {
			perThread = max(perThread, d.ScratchSize(j))
		}
	}
	return packed, shared, perThread
}

// BatchValues returns the number of 4-byte values that a trainer allocates for each record and for each lane of its
// largest batch.
func (p Footprint) BatchValues() (perRow, perLane float64) {
	_, perRow, _ = p.mixedScratch()
	perRow += float64(p.trainingMemory().Size) + total64(p.Recipe.Keep)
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

// WorkSize returns the size of the work buffer that all layers and losses share. It is the largest size that any layer
// or custom loss requests.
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

// LossSizes returns the buffer sizes that suffice for all losses of the plan. logits is the size of LossPass.Scratch
// per record, rows is the number of loss rows per record, and work is the size of LossPass.Work.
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

// ChunkSizes returns the buffer sizes for computing the logits of a large vocabulary in chunks (see ChunkedHead), for
// batches of at most the given number of records. The first result is the number of rows in a chunk. The second is the
// size of the float buffer for the gradient of a lane (a slice of the batch) that spans several chunks, or 0 if that
// buffer is not needed.
func (p Footprint) ChunkSizes(records int, train bool) (rows, lane int) {
	h := p.Chunked
	all := records * h.Node.Each * h.Each
	if train && p.Spec.Exact && h.Node.Factor > 0 && all > h.Rows {
		lane = h.Out * (h.In + 1)
	}
	return min(all, h.Rows), lane
}

// chunkValues returns the number of 4-byte values that a trainer allocates to compute the logits of a large vocabulary
// in chunks.
func (p Footprint) chunkValues(records int) float64 {
	if p.Chunked == nil {
		return 0
	}
	rows, lane := p.ChunkSizes(records, true)
	return float64(2*rows*(p.Chunked.In+p.Chunked.Out) + lane)
}

// mixedScratch returns upper bounds, in floats, on three kinds of scratch memory that mixed-precision matrix products
// need:
//
//   - lane is for the weight gradient of one lane (a slice of the batch), and for a reordered copy of that gradient.
//   - perRow is for the reordered images of one record.
//   - perThread is for the working memory of one thread.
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
	// The original weights stay in their file, so only the int8 form takes memory.
	case prm.Shared && p.Precision().OnlyInt8(prm) && (p.IsOutline && !prm.filters || start.Stream != nil):
		return bytes
	case prm.Shared && start.BF16 != nil:
		return bytes + float64(2*float64(prm.Size()))
	}
	return bytes + float64(4*float64(prm.Size()))
}

// replicaValues returns the additional memory that training with local steps needs, in 4-byte values. The result
// consists of a fixed amount and an amount for each lane (a slice of the batch). The argument slots is the size of the
// optimizer state.
func (p Footprint) replicaValues(slots float64) (fixed, perLane float64) {
	moments, roots := p.Rounds().exchangedState()
	size, sums := float64(p.Trained), float64(p.Trained+moments+roots)
	if p.Local.Restart {
		slots = float64(2 * roots)
	}
	origin := size + float64(p.BufferSize) + slots
	return origin + size + sums, sums
}
