package exec

import (
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
)

// Pass is one forward or backward run of a network over a batch. For each layer in turn, it sets up the embedded
// layer.Pass with that layer's inputs, outputs and parameters.
type Pass struct {
	layer.Pass
	E      *Executor
	Net    *Network
	Params *graph.Store
	Batch  *record.Batch
	texts  *joined // texts holds the texts that are being generated, with their KV caches. It is nil in all other passes.
	// Mask has one entry for each sequence position, which is 0 if the network's output is not needed there. It may be
	// nil.
	Mask     []float32
	Train    bool
	Draws    bool // whether layers such as gaussian_sample draw random numbers; false in predictions
	Nth      int  // the number of earlier forward passes of the network in this step
	fixed    bool // if set, the backward pass must not change the gradients of the parameters
	predicts bool // if set, the outputs are the final result, and no loss follows
	back     bool // true during a backward pass

	N     *graph.Node
	index int // index is the position of the current node, N, in Plan.Nodes.
	unit  *nodeMemory
}

// view returns the buffers and settings that the current layer sees.
func (p *Pass) view() *layer.View { return layer.ViewOf(&p.Pass) }

// Enter makes node i the current node of the pass, and gives its layer access to its buffers. The second argument lists
// the activations that were not kept for the backward pass. The layer gets nil for them.
func (p *Pass) Enter(i int, unsaved layer.Saved) {
	e, v := p.E, p.view()
	n, u := &e.Plan.Nodes[i], &e.Mem.Units[i]
	p.N, p.index, p.unit = n, i, u
	if n.Sequence == layer.PerPosition {
		p.setRows(&e.Plan.Values[n.OutValue])
	} else {
		p.setRows(&graph.Value{})
	}
	v.Node, v.Y = &u.node, p.activation(n.OutValue, unsaved&layer.SavesY)
	for j, in := range n.In {
		u.node.X[j] = p.activation(in, unsaved&layer.SavesInput(j))
	}
	// Provide the buffers for the input gradients even in the forward pass. A layer may check whether they are nil, to
	// decide whether it must save anything for the backward pass.
	for j, sink := range u.sinks {
		u.node.DX[j] = cut(sink.buf, e.Plan.Values[n.In[j]].Elements(p.Batch))
	}
	first := &e.Plan.Values[n.In[0]]
	v.Tokens, v.Offsets = p.Batch.Inputs[first.Feature].I32, first.Offsets(p.Batch, e.Mem.Room.Offsets)
	v.Training, v.Words, v.Stride = p.Train && n.Factor > 0, e.Mem.words, 0
	// Do not use mixed precision while measuring the running statistics of the averaged model. Those statistics are for
	// predictions, which are computed in float32.
	v.Mixed = v.Training && n.Mixed && !e.Step.Calibrating
	v.MixedLanes = v.Mixed && n.MixedLanes
	v.MixedInt8 = p.Train && !e.Step.Calibrating && e.Plan.Precision().MixesInt8(n)
	v.FirstOnly = n.FirstOnly && v.Room.WatchInput == nil
	if v.Training && n.Words+layer.Pooled(&n.Fitted) > 0 {
		nth := p.Nth
		if e.Step.Calibrating {
			nth += p.Net.Plan().Runs()
		}
		v.Words, v.Stride = e.Back.stats.LayerWords(n, nth)
		v.Pooled = e.Back.stats.LayerPooled(n, nth)
	}
	v.Back, v.Prefix = p.back, e.prefix.viewFor(e, i, p.back)
	if p.back {
		p.enterBackward()
	}
}

// enterBackward gives the current layer access to the gradient of its output, and to the accumulators for its parameter
// gradients.
func (p *Pass) enterBackward() {
	e, v, n := p.E, p.view(), p.N
	v.DY = cut(e.Mem.gradients[e.Plan.Values[n.OutValue].Root], e.Plan.Values[n.OutValue].Elements(p.Batch))
	v.Grads = e.Back.Grad.Views
	if p.fixed || e.prefix.skipsParameters(e, p.index) {
		v.Grads = nil
	}
	v.MayPostpone, v.Postponed = p.unit.Pending && n.Postpones() && e.Back.Share != nil, false
}

// setRows prepares the current layer to process the given tensor of the graph row by row. A row is one sequence
// position if the tensor has a variable length, and otherwise one record of the batch.
func (p *Pass) setRows(of *graph.Value) {
	e, v := p.E, p.view()
	v.Room, v.Batch, v.Draws, v.Nth, v.Losses, v.Err = &e.Mem.Room, p.Batch, p.Draws, p.Nth, p.Net.LayerLoss, &e.Step.Err
	v.Values, v.BF16, v.Int8, v.Buffers = p.Params.Values, p.Params.BF16, p.Params.Int8, p.Params.Buffers
	// The search for outlier channels belongs to training too, although it makes predictions.
	v.Unquantized = e.Plan.Spec.Int8OnlyInTraining && !e.Cache.readsTraining(p) && v.Room.WatchInput == nil
	// Adding a zero update can change the sign of a zero, which does not affect the choice of a token.
	v.SkipAdapters = p.Params.ZeroAdapters && p.texts != nil
	v.Packed, v.Outliers = p.Params.Packed, p.Params.Outliers
	v.Engine, v.Share = e.Eng, nil
	if e.Back != nil {
		v.Share, v.Shared = e.Back.Share, e.Back.shared
	}
	v.Bounds = p.Batch.Rows
	if of.Variable {
		v.Bounds = e.Part.bounds[of.Feature][:len(p.Batch.Rows)]
		for i, end := range p.Batch.Rows[1:] {
			v.Bounds[i+1] = v.Bounds[i] + of.Positions(p.Batch, p.Batch.Rows[i], end)
		}
	}
	v.Rows = v.Bounds[len(v.Bounds)-1]
}

// activation returns the data of the graph's value v, or its recomputed copy during a backward pass. It returns nil if
// the second argument marks the value as not kept for the backward pass.
func (p *Pass) activation(v int, unsaved layer.Saved) []float32 {
	value := &p.E.Plan.Values[v]
	buf := p.E.Mem.Acts[value.Root]
	if again := p.E.Mem.recomputed[value.Root]; p.back && again != nil {
		buf = again
	}
	if unsaved != layer.SavesNothing {
		return nil
	}
	return cut(buf, value.Elements(p.Batch))
}

// cut returns the first n elements of buf. It returns nil if buf is nil or too small, which is the case for a value
// that has no such buffer.
func cut(buf []float32, n int) []float32 {
	if buf == nil || cap(buf) < n {
		return nil
	}
	return buf[:n]
}
