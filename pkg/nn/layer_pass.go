package nn

import (
	"github.com/lockstep-ml/lockstep/internal/base/philox"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Pass is a layer's view of a batch: its inputs, outputs, parameters and gradients for
// Rows() records, and the lanes that these belong to. The slices belong to the executor. A custom
// layer's X, Y and Keep are valid until the next forward pass; other slices only during one call.
type Pass struct{ v view }

// Offsets separates the records of a first input of variable length, as in Column. It is nil if
// the length is fixed.
func (p *Pass) Offsets() []int { return p.v.offsets }

// LanePositions returns Batch.Rows, counted in the positions of the first input, a sequence of
// fixed or variable length. It is valid until the next call of it or of LaneRows.
func (p *Pass) LanePositions() []int {
	if p.v.offsets == nil {
		return p.LaneRows(p.v.node.steps)
	}
	bounds := p.v.room.laneRows[:len(p.v.batch.Rows)]
	for i, r := range p.v.batch.Rows {
		bounds[i] = p.v.offsets[r]
	}
	return bounds
}

// Engine returns the engine that computes.
func (p *Pass) Engine() *tensor.Engine { return p.v.engine }

// Rows returns the number of records in the batch.
func (p *Pass) Rows() int { return p.v.rows }

// Training reports whether the layer is trained. It is false in inference and in frozen
// layers: dropout then passes everything, and batch_norm uses its running statistics.
func (p *Pass) Training() bool { return p.v.training }

// Drawing reports whether random numbers that belong to the model are drawn, such as the
// code of a variational autoencoder. That is so in training and evaluations, but not in
// predictions.
func (p *Pass) Drawing() bool { return p.v.draws }

// Weight returns the weight of a record in the loss.
func (p *Pass) Weight(row int) float32 {
	if p.v.batch.Weights == nil {
		return 1
	}
	return p.v.batch.Weights[row]
}

// AddLoss adds to the loss of a record. Only layers with Fitted.Loss may call it; in
// Backward they add the gradient of that loss, weighted.
func (p *Pass) AddLoss(row int, loss float32) { p.v.losses[row] += loss }

// Inputs returns the number of inputs of the layer.
func (p *Pass) Inputs() int { return len(p.v.node.x) }

// X returns input i, (rows, its shape).
func (p *Pass) X(i int) []float32 { return p.v.node.x[i] }

// Tokens returns input 0 if it consists of tokens.
func (p *Pass) Tokens() []int32 { return p.v.tokens }

// Y returns the output.
func (p *Pass) Y() []float32 { return p.v.y }

// DY returns the gradient with respect to the output. The layer may change it.
func (p *Pass) DY() []float32 { return p.v.dy }

// DX returns the buffer for the gradient with respect to input i, or nil if nothing needs
// that gradient.
func (p *Pass) DX(i int) []float32 { return p.v.node.dx[i] }

// adds reports whether DX(i) already holds a gradient, to which the layer must add. Only
// adders see that case.
func (p *Pass) adds(i int) bool { return p.v.node.adds[i] }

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
func (p *Pass) Param(j int) []float32 { return p.v.values[p.v.node.params[j]] }

// gemm is Engine.Gemm with parameter j as B, which may be stored as bfloat16.
func (p *Pass) gemm(c, a []float32, j int, g tensor.Gemm) {
	if b := p.v.bf16[p.v.node.params[j]]; b != nil {
		p.Engine().GemmBF16(c, a, b, g)
	} else {
		p.Engine().Gemm(c, a, p.Param(j), g)
	}
}

// gather is Engine.Gather with parameter j as the table, which may be stored as bfloat16.
func (p *Pass) gather(dst []float32, j int, ids []int32, dim int) {
	if table := p.v.bf16[p.v.node.params[j]]; table != nil {
		p.Engine().GatherBF16(dst, table, ids, dim)
	} else {
		p.Engine().Gather(dst, p.Param(j), ids, dim)
	}
}

// Grad returns the sum to which the layer adds the gradient of parameter j, lane by lane. That of
// a frozen parameter is empty, and the engine's operations skip it.
func (p *Pass) Grad(j int) *tensor.Grad {
	if p.v.grads == nil {
		return &p.v.room.none
	}
	return &p.v.grads[p.v.node.params[j]]
}

// Keep returns buffer i of Fitted.Keep.
func (p *Pass) Keep(i int) []float32 { return p.v.node.keep[i][:p.v.rows*p.v.node.fitted.Keep[i]] }

// KeepInts returns buffer i of Fitted.KeepInts.
func (p *Pass) KeepInts(i int) []int32 {
	return p.v.node.keepInts[i][:p.v.rows*p.v.node.fitted.KeepInts[i]]
}

// KeepLane returns buffer i of Fitted.KeepLanes for local lane l.
func (p *Pass) KeepLane(i, l int) []float32 {
	n := p.v.node.fitted.KeepLanes[i]
	return p.v.node.keepLanes[i][l*n:][:n]
}

// Buffer returns buffer i of Fitted.Buffers. The layer must not change it here.
func (p *Pass) Buffer(i int) []float32 { return p.v.buffers[p.v.node.buffers[i]] }

// Words returns the layer's words in the stats of local lane l, initially zero.
func (p *Pass) Words(l int) []int32 {
	return p.v.words[p.v.batch.Lanes[l]*p.v.stride:][:p.v.node.fitted.Words]
}

// Scratch returns the buffer of Fitted.Scratch, which the layers share.
func (p *Pass) Scratch() []float32 {
	buf := p.v.node.scratch[0]
	if p.v.back {
		buf = p.v.node.scratch[1]
	}
	return buf[:p.v.rows*p.v.node.fitted.Scratch]
}

// Work returns the buffer of Fitted.Work, which the layers share.
func (p *Pass) Work() []float32 { return p.v.room.work[:p.v.node.fitted.Work] }

// Packed returns memory for one packed operand, valid during one call.
func (p *Pass) Packed() *tensor.Packed { return &p.v.room.packed }

// LaneCount returns the number of lanes in the batch.
func (p *Pass) LaneCount() int { return len(p.v.batch.Lanes) }

// Lane returns the range of the records of lane i: from to to, exclusive.
func (p *Pass) Lane(i int) (from, to int) { return p.v.bounds[i], p.v.bounds[i+1] }

// LaneRows returns Batch.Rows for layers with `each` rows per record. It is valid until the
// next call.
func (p *Pass) LaneRows(each int) []int {
	if each == 1 {
		return p.v.bounds
	}
	rows := p.v.room.laneRows[:len(p.v.bounds)]
	for i, r := range p.v.bounds {
		rows[i] = r * each
	}
	return rows
}

// Stream returns the random numbers of this layer for lane i in this step. Each time that
// a network is applied in a step it gets other numbers.
func (p *Pass) Stream(i int) philox.Stream {
	purpose := philox.Dropout + philox.Purpose(p.v.node.number) + philox.Purpose(p.v.nth)<<24
	return philox.New(p.v.room.seed, purpose, p.v.batch.Epoch, p.v.batch.Step, p.v.batch.Lanes[i])
}

// past returns the number of positions before the first of the pass: those in a KVCache.
func (p *Pass) past() int { return p.v.past }

// postpone reports whether the trainer will call the layer's backwardWeights later. Otherwise the
// layer calls it now, as a frozen one does while the work of another is pending.
func (p *Pass) postpone() bool {
	p.v.postponed = p.v.mayPostpone
	return p.v.postponed
}
