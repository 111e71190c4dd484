package graph

import (
	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/objective"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/optim"
)

// Memory is that of nn.Plan.
func (p *Plan) Memory(maxRows, maxLanes int) float64 {
	values := p.stateValues() + float64(p.WorkSize()) + p.chunkValues(maxRows)
	if l, ok := p.Heads[0].Objective.(objective.Contrastive); ok {
		values += l.Values(p.Spec.Lanes)
	}
	perRow, perLane := p.batchValues()
	return 4 * (values + float64(float64(maxRows)*perRow) + float64(float64(maxLanes)*perLane))
}

// PredictMemory is that of nn.Plan.
func (p *Plan) PredictMemory(maxRows int) float64 {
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
func (p *Plan) ThreadMemory() float64 {
	largest := 0
	for _, n := range p.Nodes {
		l, _ := n.Layer.(layer.SDPA)
		if outer, ok := n.Layer.(interface{ Inner() layer.SDPA }); ok {
			l = outer.Inner()
		}
		_, _, _, all := l.Scratch(l.Steps, 0)
		largest = max(largest, all)
	}
	_, _, mixed := p.mixedScratch()
	return 1.25 * 4 * (float64(largest) + mixed) // tensor.Engine.Scratch grows by a quarter
}

// WholeBatch is that of nn.Plan.
func (p *Plan) WholeBatch() string {
	switch {
	case p.TowerInputs != nil:
		return "the contrastive loss"
	case p.SharedWords() > 0:
		return "batch_norm over the batch"
	}
	return ""
}

// stateValues counts the numbers that do not depend on the batch: parameters, gradients and
// what optimizers keep.
func (p *Plan) stateValues() float64 {
	size := float64(p.Trained)
	sums := float64(p.Dense) + float64(p.SparseSize())
	total := sums + float64(p.BufferSize) + p.gradientScratch()
	for j := range p.Params {
		total += float64(p.weightBytes(&p.Params[j]) / 4)
	}
	for _, j := range p.packedFrozen() {
		total += float64(p.Params[j].Size())
	}
	if p.KeepBest {
		total += size + float64(p.BufferSize)
	}
	averaged, slots := false, 0.0
	for _, net := range p.Nets {
		slots += float64(float64(len(net.Rule.Slots())) * float64(net.End-net.Begin))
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

// gradientScratch counts the floats in which the updater works on one thread, and in which a lane is quantized.
func (p *Plan) gradientScratch() float64 {
	update, lane := 0, 0
	for _, j := range p.Order {
		if update = max(update, p.ScratchSize(j)); p.QuantizedSteps() && !p.Params[j].Sparse() {
			lane = max(lane, p.Params[j].Size())
		}
	}
	mixed, _, _ := p.mixedScratch()
	return float64(update) + max(float64(lane), mixed)
}

// batchValues counts the numbers per record and per lane of a batch.
func (p *Plan) batchValues() (perRow, perLane float64) {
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
func (p *Plan) WorkSize() (n int) {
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
func (p *Plan) LossSizes() (logits, rows, work int) {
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

// SharedWords returns the largest number of words per lane that a layer exchanges. A
// frozen layer exchanges none.
func (p *Plan) SharedWords() (most int) {
	for _, n := range p.Nodes {
		if n.Factor > 0 {
			most = max(most, layer.Exchanges(&n.Fitted))
		}
	}
	return most
}

// updatePiece is the number of elements that a thread takes through all stages of an update while
// they are in its cache.
const updatePiece = 1 << 13

// WholeTensors reports whether the network's rule needs the gradient of a whole tensor at once.
func (n *Network) WholeTensors() bool {
	_, ok := n.Rule.(optim.LAMB)
	return ok
}

// PieceSize returns the number of elements in a full piece of parameter j.
func (p *Plan) PieceSize(j int) int {
	prm, net, n := &p.Params[j], p.Network(j), updatePiece
	switch {
	case net.WholeTensors():
		n = prm.Size()
	case prm.Sparse() || net.Training.MaxNorm > 0 && len(prm.Shape) > 1: // whole rows
		n = max(n/prm.Columns(), 1) * prm.Columns()
	}
	return max(min(n, prm.Size()), 1)
}

// ScratchSize returns the number of floats in which a thread updates parameter j: a piece of the
// gradient, and for a lazy table one of the weights and of every slot.
func (p *Plan) ScratchSize(j int) int {
	if p.Params[j].Lazy {
		return (2 + len(p.Rule(j).Slots())) * p.PieceSize(j)
	}
	return p.PieceSize(j)
}
