package exec

import (
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Workspace holds the memory of forward and backward passes. Buffers have room for sequences of
// the maximum length; packed sequences use only their beginning.
type Workspace struct {
	Arena             *tensor.Arena
	maxRows, maxLanes int
	Train             bool // there are backward passes
	Chunk             int  // if not 0, the workspace is only for Extend with at most that many positions at once

	Shared []float32 // holds the blocks of the MemoryPlan
	// Per root value; nil if there is none.
	Acts, recomputed, gradients [][]float32

	Units   []nodeMemory
	Room    layer.Room
	words   []int32 // what layers write to Pass.Words outside of training
	loss    lossMemory
	chunker *chunker // nil without a ChunkedHead
}

// nodeMemory holds the buffers of one node.
type nodeMemory struct {
	graph.NodeBlocks
	node  layer.Node
	sinks []sink // per input
}

// sink is the buffer for the gradient with respect to one input of a node. The first
// node that writes a gradient writes it in place; the gradients of others are added.
type sink struct {
	buf []float32 // nil if the gradient is not needed
	sum []float32 // buf is added to it afterwards; nil if buf is in place
}

// lossMemory holds the buffers of a LossPass, which the outputs use in turn.
type lossMemory struct {
	loss, weight, counts, scratch []float32
	work                          []float64
}

func (m *Workspace) allocate(p *graph.Plan, rows, lanes int) {
	m.maxRows, m.maxLanes = rows, lanes
	m.AllocateBlocks(p.PlanMemory(m.Train, m.Chunk))
	words := 0
	for _, n := range p.Nodes {
		words = max(words, n.Words)
	}
	m.words = make([]int32, words)
	m.Room = layer.Room{Seed: p.Spec.Seed, Lanes: p.Spec.Lanes, Arena: m.Arena, Work: m.Arena.Float32(p.Footprint().WorkSize()), LaneRows: make([]int, lanes+1), Offsets: make([]int, rows+1)}
	if m.Chunk > 0 {
		return
	}
	m.chunker = newChunker(p, m)
	logits, lossRows, work := p.Footprint().LossSizes()
	m.loss = lossMemory{scratch: m.Arena.Float32(rows * logits), work: make([]float64, work),
		loss: m.Arena.Float32(rows * lossRows), weight: m.Arena.Float32(rows * lossRows), counts: m.Arena.Float32(rows * lossRows)}
}

// AllocateBlocks allocates the activations, their gradients and the buffers of the nodes.
func (m *Workspace) AllocateBlocks(blocks *graph.MemoryPlan) {
	m.Shared = m.Arena.Float32(m.maxRows * blocks.Size)
	buffers := func(blocks []*graph.Block) [][]float32 {
		all := make([][]float32, len(blocks))
		for i, b := range blocks {
			all[i] = m.buffer(b)
		}
		return all
	}
	m.Acts, m.recomputed, m.gradients = buffers(blocks.Values), buffers(blocks.Recomputed), buffers(blocks.Gradients)
	m.Units = make([]nodeMemory, len(blocks.Nodes))
	for i := range m.Units {
		m.Units[i] = m.newUnit(blocks.Plan, &blocks.Plan.Nodes[i], blocks.Nodes[i])
	}
}

// buffer returns the memory of a block, or nil if the block is nil.
func (m *Workspace) buffer(b *graph.Block) []float32 {
	if b == nil {
		return nil
	}
	from, to := m.maxRows*b.Offset, m.maxRows*(b.Offset+b.Size)
	return m.Shared[from:to:to]
}

func (m *Workspace) newUnit(p *graph.Plan, n *graph.Node, blocks graph.NodeBlocks) nodeMemory {
	u := nodeMemory{NodeBlocks: blocks, sinks: make([]sink, len(blocks.How))}
	u.node = layer.Node{Fitted: &n.Fitted, Number: n.Number, Params: n.ParamIndices, Buffers: n.BufferIndices,
		X: make([][]float32, len(n.In)), DX: make([][]float32, len(n.In)), Adds: make([]bool, len(n.In)),
		Scratch: [2][]float32{m.buffer(blocks.Scratch[0]), m.buffer(blocks.Scratch[1])}}
	if shape := p.Values[n.In[0]].Shape; len(shape) > 0 {
		u.node.Steps = shape[0]
	}
	for _, b := range blocks.Keep {
		u.node.Keep = append(u.node.Keep, m.buffer(b))
	}
	for j, how := range blocks.How {
		switch d := m.gradients[p.Values[n.In[j]].Root]; how {
		case graph.WriteFirst, graph.WritePassed, graph.WriteAdd:
			u.sinks[j].buf, u.node.Adds[j] = d, how == graph.WriteAdd
		case graph.WriteSum:
			u.sinks[j] = sink{buf: m.buffer(blocks.Sums[j]), sum: d}
		}
	}
	for _, size := range n.KeepInts {
		u.node.KeepInts = append(u.node.KeepInts, m.Arena.Int32(m.maxRows*n.Each*size))
	}
	for _, size := range n.KeepLanes {
		u.node.KeepLanes = append(u.node.KeepLanes, m.Arena.Float32(m.maxLanes*size))
	}
	return u
}
