package layer

import (
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Pass gives a layer access to one batch: the inputs and outputs of Rows() records, the parameters, and the gradients.
// The records are grouped into lanes, which are fixed slices of the global batch.
//
// All slices belong to the executor. For a custom layer, X, Y and Keep stay valid until the next forward pass. Other
// slices are valid only during the current call.
type Pass struct{ v View }

// Offsets returns the record boundaries of the first input: record r has the positions from Offsets()[r] up to
// Offsets()[r+1]. It returns nil if the input has a fixed length.
func (p *Pass) Offsets() []int { return p.v.Offsets }

// LanePositions returns the boundaries of the lanes in the batch, counted in sequence positions of the first input
// instead of in records. The input may have a fixed or a variable length. The result is valid until the next call of
// LanePositions or LaneRows.
func (p *Pass) LanePositions() []int {
	if p.v.Offsets == nil {
		return p.LaneRows(p.v.Node.Steps)
	}
	bounds := p.v.Room.LaneRows[:len(p.v.Batch.Rows)]
	for i, r := range p.v.Batch.Rows {
		bounds[i] = p.v.Offsets[r]
	}
	return bounds
}

// Engine returns the engine that runs the tensor kernels.
func (p *Pass) Engine() *tensor.Engine { return p.v.Engine }

// Rows returns the number of records in the batch.
func (p *Pass) Rows() int { return p.v.Rows }

// Training reports whether the layer is being trained. It is false in inference and for frozen layers. In that case
// dropout passes its input through, and batch_norm uses its running statistics.
func (p *Pass) Training() bool { return p.v.Training }

// Drawing reports whether the layer should sample random variables that are part of the model, such as the latent
// vector of a variational autoencoder. It is true in training and evaluation, and false in prediction.
func (p *Pass) Drawing() bool { return p.v.Draws }

// Weight returns the weight of a record in the loss.
func (p *Pass) Weight(row int) float32 {
	if p.v.Batch.Weights == nil {
		return 1
	}
	return p.v.Batch.Weights[row]
}

// AddLoss adds a term to the loss of a record. Only layers that set Fitted.Loss may call it. Their Backward method must
// add the gradient of that term, multiplied by the record's weight ([Pass.Weight]).
func (p *Pass) AddLoss(row int, loss float32) { p.v.Losses[row] += loss }

// Inputs returns the number of inputs of the layer.
func (p *Pass) Inputs() int { return len(p.v.Node.X) }

// X returns input i. It holds Rows() records, each with the shape of that input.
func (p *Pass) X(i int) []float32 { return p.v.Node.X[i] }

// Tokens returns the token ids of the first input, if that input consists of tokens.
func (p *Pass) Tokens() []int32 { return p.v.Tokens }

// Y returns the output.
func (p *Pass) Y() []float32 { return p.v.Y }

// DY returns the gradient with respect to the output. The layer may change it.
func (p *Pass) DY() []float32 { return p.v.DY }

// DX returns the buffer for the gradient with respect to input i, or nil if nothing needs
// that gradient.
func (p *Pass) DX(i int) []float32 { return p.v.Node.DX[i] }

// adds reports whether DX(i) already holds a gradient, in which case the layer must add to it instead of overwriting
// it. This happens only to layers that implement Adder or PassAdder.
func (p *Pass) adds(i int) bool { return p.v.Node.Adds[i] }

// addDY passes the output gradient unchanged to input i. It copies DY to DX(i), or adds it if DX(i) already holds a
// gradient. No copy is needed if the two share their memory.
func (p *Pass) addDY(i int) {
	switch dx := p.DX(i); {
	case len(dx) == 0 || &dx[0] == &p.DY()[0] && !p.adds(i):
	case p.adds(i):
		p.Engine().Add(dx, dx, p.DY())
	default:
		p.Engine().Copy(dx, p.DY())
	}
}

// Param returns parameter j.
func (p *Pass) Param(j int) []float32 { return p.v.Values[p.v.Node.Params[j]] }

// weights returns parameter j in the form and the precision in which this pass multiplies by it.
func (p *Pass) weights(j int) tensor.Weights {
	v, index := &p.v, p.v.Node.Params[j]
	w := tensor.Weights{Float32: v.Values[index], BF16: v.BF16[index], Packed: v.Packed[index], Outliers: &v.Outliers[index],
		Mixed: v.Mixed, MixedGradient: v.MixedLanes}
	if v.Int8[index] != nil && !v.Unquantized {
		w.Int8, w.Mixed = v.Int8[index], v.MixedInt8
	}
	return w
}

// gemm multiplies a by the weight matrix in parameter j, and stores the product in c.
func (p *Pass) gemm(c, a []float32, j int, g tensor.Gemm) {
	// Do not call the WatchInput hook once the step has failed, because the input matrix may then hold undefined
	// values.
	if watch := p.v.Room.WatchInput; watch != nil && *p.v.Err == nil {
		watch(p.v.Node.Params[j], a[:g.M*g.K])
	}

	w := p.weights(j)
	p.Engine().Multiply(c, a, &w, g)
}

// gemmLanes adds dyᵀ x to the gradient of the weight matrix in parameter j, separately for each lane (slice of the
// batch). It also adds the column sums of dy to bias, unless that is nil.
func (p *Pass) gemmLanes(j int, bias *tensor.Grad, dy, x []float32, out, in int, rows []int) {
	w := p.weights(j)
	p.Engine().MultiplyLanes(p.Grad(j), bias, dy, x, &w, out, in, rows)
}

// gather copies the rows with the given ids from the embedding table in parameter j to dst.
func (p *Pass) gather(dst []float32, j int, ids []int32, dim int) {
	w := p.weights(j)
	p.Engine().Lookup(dst, &w, ids, dim)
}

// Grad returns the accumulator to which the layer adds the gradient of parameter j, separately for each lane. A frozen
// parameter has an empty accumulator, which the engine's operations skip.
func (p *Pass) Grad(j int) *tensor.Grad {
	if p.v.Grads == nil {
		return &p.v.Room.none
	}
	return &p.v.Grads[p.v.Node.Params[j]]
}

// Keep returns buffer i of Fitted.Keep, whose contents are preserved from the forward to the backward pass.
func (p *Pass) Keep(i int) []float32 { return p.v.Node.Keep[i][:p.v.Rows*p.v.Node.Fitted.Keep[i]] }

// KeepInts returns buffer i of Fitted.KeepInts, whose contents are preserved from the forward to the backward pass.
func (p *Pass) KeepInts(i int) []int32 {
	return p.v.Node.KeepInts[i][:p.v.Rows*p.v.Node.Fitted.KeepInts[i]]
}

// KeepLane returns the i-th of the buffers that the layer requested in Fitted.KeepLanes, for the l-th lane (slice) of
// the batch. Its contents are preserved from the forward to the backward pass.
func (p *Pass) KeepLane(i, l int) []float32 {
	n := p.v.Node.Fitted.KeepLanes[i]
	return p.v.Node.KeepLanes[i][l*n:][:n]
}

// Buffer returns buffer i of Fitted.Buffers. It is read-only during a pass: only [Committer.Commit] may change it.
func (p *Pass) Buffer(i int) []float32 { return p.v.Buffers[p.v.Node.Buffers[i]] }

// Words returns the int32s in which the layer reports statistics of the l-th lane (slice) of the batch, such as its
// mean and variance. They start at zero. After the step, [Committer.Commit] receives the values of all lanes.
func (p *Pass) Words(l int) []int32 {
	return p.v.Words[p.v.Batch.Lanes[l]*p.v.Stride:][:p.v.Node.Fitted.Words]
}

// Scratch returns a temporary buffer with Fitted.Scratch elements per record. Other layers reuse the same memory.
func (p *Pass) Scratch() []float32 {
	buf := p.v.Node.Scratch[0]
	if p.v.Back {
		buf = p.v.Node.Scratch[1]
	}
	return buf[:p.v.Rows*p.v.Node.Fitted.Scratch]
}

// Work returns a temporary buffer with Fitted.Work elements. Other layers reuse the same memory.
func (p *Pass) Work() []float32 { return p.v.Room.Work[:p.v.Node.Fitted.Work] }

// Packed returns reusable memory for one prepacked operand of a matrix product. It is valid only during the current
// call of the layer.
func (p *Pass) Packed() *tensor.Packed { return &p.v.Room.packed }

// LaneCount returns the number of lanes (fixed slices of the global batch) whose records are in this batch.
func (p *Pass) LaneCount() int { return len(p.v.Batch.Lanes) }

// Lane returns the half-open range [from, to) of the records that belong to the i-th lane of the batch.
func (p *Pass) Lane(i int) (from, to int) { return p.v.Bounds[i], p.v.Bounds[i+1] }

// LaneRows returns the boundaries of the lanes (slices) in the batch, counted in rows. The argument is the number of
// rows that the layer has per record. The result is valid until the next call.
func (p *Pass) LaneRows(each int) []int {
	if each == 1 {
		return p.v.Bounds
	}
	rows := p.v.Room.LaneRows[:len(p.v.Bounds)]
	for i, r := range p.v.Bounds {
		rows[i] = r * each
	}
	return rows
}

// Stream returns this layer's random number stream for the i-th lane of the batch in the current step. If a network
// runs several times in one step, each run gets a different stream.
func (p *Pass) Stream(i int) philox.Stream {
	purpose := philox.Dropout + philox.Purpose(p.v.Node.Number) + philox.Purpose(p.v.Nth)<<24
	b := p.v.Batch
	return philox.New(p.v.Room.Seed, purpose, b.Epoch+b.EpochOffset, b.Step+b.StepOffset, b.Lanes[i])
}

// cache returns the layer's part of the KV cache of record r. It is the zero value if the pass has no caches.
func (p *Pass) cache(r int) Cache {
	if p.v.Caches == nil {
		return Cache{}
	}
	return p.v.Caches[r]
}

// postpone reports whether the layer may leave its weight gradient for later, because the trainer will call its
// BackwardWeights method (see Postponer). If postpone returns false, the layer must call BackwardWeights itself. For
// example, it returns false for a frozen layer that runs while another layer's weight gradient is still pending.
func (p *Pass) postpone() bool {
	p.v.Postponed = p.v.MayPostpone
	return p.v.Postponed
}
