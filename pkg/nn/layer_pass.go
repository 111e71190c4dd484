package nn

import (
	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/base/philox"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Pass is a layer's view of a batch: its inputs, outputs, parameters and gradients for
// Rows() records, and the lanes that these belong to. The slices belong to the executor. A custom
// layer's X, Y and Keep are valid until the next forward pass; other slices only during one call.
type Pass struct {
	e        *Executor
	net      *Network
	params   *Parameters
	batch    *Batch
	cache    *KVCache  // may be nil
	mask     []float32 // per position: 0 if the output of the network is not needed; may be nil
	train    bool
	draws    bool // see Drawing
	nth      int  // number of earlier passes of the network in this step
	fixed    bool // Backward must not change the parameters' gradients
	predicts bool // the outputs are the result; no loss follows
	back     bool // this is a backward pass

	n       *planNode
	unit    *nodeMemory
	unsaved saved // the activations that the layer cannot read
	rows    int   // records, or positions for a layer that is applied to each
	bounds  []int // Batch.Rows, in the same unit
}

// enter makes the pass that of node i.
func (p *Pass) enter(i int) {
	p.n, p.unit, p.unsaved = &p.e.plan.nodes[i], &p.e.mem.units[i], savesNothing
	if p.rows, p.bounds = p.batch.Len(), p.batch.Rows; p.n.Sequence == PerPosition {
		p.over(&p.e.plan.values[p.n.out])
	}
}

// over makes the rows those of a value: its positions if it has a variable length.
func (p *Pass) over(v *planValue) {
	if p.bounds = p.batch.Rows; v.Variable {
		p.bounds = p.positions(v.feature)
	}
	p.rows = p.bounds[len(p.bounds)-1]
}

// positions returns Batch.Rows, counted in the positions of a feature.
func (p *Pass) positions(feature int) []int {
	bounds := p.e.part.bounds[feature][:len(p.batch.Rows)]
	for i, r := range p.batch.Rows {
		bounds[i] = p.batch.Inputs[feature].Offsets[r]
	}
	return bounds
}

// Offsets separates the records of a first input of variable length, as in Column. It is nil if
// the length is fixed.
func (p *Pass) Offsets() []int {
	if v := &p.e.plan.values[p.n.in[0]]; v.Variable {
		return p.batch.Inputs[v.feature].Offsets
	}
	return nil
}

// LanePositions returns Batch.Rows, counted in the positions of the first input, a sequence of
// fixed or variable length. It is valid until the next call of it or of LaneRows.
func (p *Pass) LanePositions() []int {
	v := &p.e.plan.values[p.n.in[0]]
	if v.Variable {
		return p.positions(v.feature)
	}
	return p.LaneRows(v.Shape[0])
}

// Engine returns the engine that computes.
func (p *Pass) Engine() *tensor.Engine { return p.e.eng }

// Rows returns the number of records in the batch.
func (p *Pass) Rows() int { return p.rows }

// Training reports whether the layer is trained. It is false in inference and in frozen
// layers: dropout then passes everything, and batch_norm uses its running statistics.
func (p *Pass) Training() bool { return p.train && p.n.factor > 0 }

// Drawing reports whether random numbers that belong to the model are drawn, such as the
// code of a variational autoencoder. That is so in training and evaluations, but not in
// predictions.
func (p *Pass) Drawing() bool { return p.draws }

// Weight returns the weight of a record in the loss.
func (p *Pass) Weight(row int) float32 {
	if p.batch.Weights == nil {
		return 1
	}
	return p.batch.Weights[row]
}

// AddLoss adds to the loss of a record. Only layers with Fitted.Loss may call it; in
// Backward they add the gradient of that loss, weighted.
func (p *Pass) AddLoss(row int, loss float32) { p.net.layerLoss[row] += loss }

// Inputs returns the number of inputs of the layer.
func (p *Pass) Inputs() int { return len(p.n.in) }

// X returns input i, (rows, its shape).
func (p *Pass) X(i int) []float32 { return p.activation(p.n.in[i], savesInput(i)) }

// Tokens returns input 0 if it consists of tokens.
func (p *Pass) Tokens() []int32 { return p.batch.Inputs[p.e.plan.values[p.n.in[0]].feature].I32 }

// Y returns the output.
func (p *Pass) Y() []float32 { return p.activation(p.n.out, savesY) }

// activation returns value v, which is an input or the output of the layer.
func (p *Pass) activation(v int, which saved) []float32 {
	if p.unsaved&which != 0 {
		return nil
	}
	value := &p.e.plan.values[v]
	if again := p.e.mem.recomputed[value.root]; p.back && again != nil {
		return again[:value.elements(p.batch)]
	}
	return p.e.activation(v, p.batch)
}

// DY returns the gradient with respect to the output. The layer may change it.
func (p *Pass) DY() []float32 { return p.e.gradient(p.n.out, p.batch) }

// DX returns the buffer for the gradient with respect to input i, or nil if nothing needs
// that gradient.
func (p *Pass) DX(i int) []float32 {
	if buf := p.unit.sinks[i].buf; buf != nil {
		return buf[:p.e.plan.values[p.n.in[i]].elements(p.batch)]
	}
	return nil
}

// adds reports whether DX(i) already holds a gradient, to which the layer must add. Only
// adders see that case.
func (p *Pass) adds(i int) bool { return p.unit.sinks[i].add }

// addDY sets the gradient with respect to input i to DY, or adds DY to it, unless both
// share their memory.
func (p *Pass) addDY(i int) {
	switch dx := p.DX(i); {
	case dx == nil:
	case p.adds(i):
		p.Engine().Add(dx, dx, p.DY())
	default:
		p.Engine().Copy(dx, p.DY())
	}
}

// Param returns parameter j.
func (p *Pass) Param(j int) []float32 { return p.params.values[p.n.params[j]] }

// gemm is Engine.Gemm with parameter j as B, which may be stored as bfloat16.
func (p *Pass) gemm(c, a []float32, j int, g tensor.Gemm) {
	if b := p.params.bf16[p.n.params[j]]; b != nil {
		p.Engine().GemmBF16(c, a, b, g)
	} else {
		p.Engine().Gemm(c, a, p.Param(j), g)
	}
}

// gather is Engine.Gather with parameter j as the table, which may be stored as bfloat16.
func (p *Pass) gather(dst []float32, j int, ids []int32, dim int) {
	if table := p.params.bf16[p.n.params[j]]; table != nil {
		p.Engine().GatherBF16(dst, table, ids, dim)
	} else {
		p.Engine().Gather(dst, p.Param(j), ids, dim)
	}
}

// Grad returns the sum to which the layer adds the gradient of parameter j, lane by lane. That of
// a frozen parameter is empty, and the engine's operations skip it.
func (p *Pass) Grad(j int) *tensor.Grad {
	g := p.e.back.grad
	if p.fixed {
		return &g.none
	}
	return &g.views[p.n.params[j]]
}

// Keep returns buffer i of Fitted.Keep.
func (p *Pass) Keep(i int) []float32 { return p.e.mem.buffer(p.unit.keep[i])[:p.rows*p.n.Keep[i]] }

// KeepInts returns buffer i of Fitted.KeepInts.
func (p *Pass) KeepInts(i int) []int32 { return p.unit.keepInts[i][:p.rows*p.n.KeepInts[i]] }

// KeepLane returns buffer i of Fitted.KeepLanes for local lane l.
func (p *Pass) KeepLane(i, l int) []float32 {
	n := p.n.KeepLanes[i]
	return p.unit.keepLanes[i][l*n:][:n]
}

// Buffer returns buffer i of Fitted.Buffers. The layer must not change it here.
func (p *Pass) Buffer(i int) []float32 { return p.params.buffers[p.n.buffers[i]] }

// Words returns the layer's words in the stats of local lane l, initially zero.
func (p *Pass) Words(l int) []int32 {
	if !p.Training() {
		return p.e.mem.words[:p.n.Words]
	}
	nth := p.nth
	if p.e.step.calibrating {
		nth += p.net.plan().passes()
	}
	return p.e.back.stats.layerWords(p.n, p.batch.Lanes[l], nth)
}

// Scratch returns the buffer of Fitted.Scratch, which the layers share.
func (p *Pass) Scratch() []float32 {
	b := p.unit.scratch[0]
	if p.back {
		b = p.unit.scratch[1]
	}
	return p.e.mem.buffer(b)[:p.rows*p.n.Scratch]
}

// Work returns the buffer of Fitted.Work, which the layers share.
func (p *Pass) Work() []float32 { return p.e.mem.work[:p.n.Work] }

// frame returns an empty frame for a composition, with the memory of Work.
func (p *Pass) frame() *autodiff.Frame {
	p.e.mem.frame.Reset(p.Engine(), p.e.mem.work)
	return &p.e.mem.frame
}

// Packed returns memory for one packed operand, valid during one call.
func (p *Pass) Packed() *tensor.Packed { return &p.e.mem.packed }

// LaneCount returns the number of lanes in the batch.
func (p *Pass) LaneCount() int { return len(p.batch.Lanes) }

// Lane returns the range of the records of lane i: from to to, exclusive.
func (p *Pass) Lane(i int) (from, to int) { return p.bounds[i], p.bounds[i+1] }

// LaneRows returns Batch.Rows for layers with `each` rows per record. It is valid until the
// next call.
func (p *Pass) LaneRows(each int) []int {
	if each == 1 {
		return p.bounds
	}
	rows := p.e.mem.laneRows[:len(p.bounds)]
	for i, r := range p.bounds {
		rows[i] = r * each
	}
	return rows
}

// Stream returns the random numbers of this layer for lane i in this step. Each time that
// a network is applied in a step it gets other numbers.
func (p *Pass) Stream(i int) philox.Stream {
	purpose := philox.Dropout + philox.Purpose(p.n.number) + philox.Purpose(p.nth)<<24
	return philox.New(p.e.plan.spec.Seed, purpose, p.batch.Epoch, p.batch.Step, p.batch.Lanes[i])
}
