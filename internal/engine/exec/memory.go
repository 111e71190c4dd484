package exec

import (
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Workspace holds the memory for forward and backward passes. Its buffers are sized for sequences of the maximum
// length. Shorter sequences are packed together, and use only the beginning of each buffer.
type Workspace struct {
	Arena             *tensor.Arena
	maxRows, maxLanes int
	Train             bool // true if the workspace must support backward passes
	Chunk             int  // Chunk, if not 0, restricts the workspace to text generation with at most that many positions per pass.

	// Shared is the arena that holds all activations and their gradients, at the offsets that graph.MemoryPlan assigns.
	Shared []float32
	blocks *graph.MemoryPlan
	buffers

	Room  layer.Room
	words []int32 // a dummy destination for the batch statistics that layers write outside of training
	loss  lossMemory
	// chunker computes the logits of a large vocabulary in chunks. It is nil if the plan does not chunk them.
	chunker *chunker
}

// buffers holds the slices of a workspace's arena that the layers read and write.
type buffers struct {
	// These slices hold the activations, their recomputed copies and their gradients. They are indexed by
	// graph.Value.Root. An entry is nil if the value has no such buffer.
	Acts, recomputed, gradients [][]float32

	Units []nodeMemory
}

// region is memory for the activations of size/unit records. That number can be a fraction if all activations are
// sequences, in which case unit is their maximum length and size is a number of positions.
type region struct {
	memory     []float32
	size, unit int
}

// cacheLine is the size of a cache line, in float32 elements.
const cacheLine = 16

// nodeMemory holds the buffers of one node.
type nodeMemory struct {
	graph.NodeBlocks
	node  layer.Node
	sinks []sink // the destination of the gradient of each input
}

// sink is the buffer to which a node writes the gradient with respect to one of its inputs. If several nodes read the
// same value, the first of them in the backward pass writes its gradient directly, and the gradients of the others are
// added to it.
type sink struct {
	buf []float32 // buf receives the gradient that the node computes. It is nil if the gradient is not needed.
	// sum is the input's accumulated gradient, to which buf is added afterwards. It is nil if the node writes the
	// accumulated gradient directly.
	sum []float32
}

// lossMemory holds the buffers for computing a loss. If the model has several outputs, they use the same buffers one
// after the other.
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
	size := m.maxRows * blocks.Size
	if blocks.Plan.Prefix != nil {
		size += cacheLine // The arena is then also divided into two regions, and the second begins at a cache line.
	}
	m.Shared, m.blocks = m.Arena.Float32(size), blocks
	m.buffers = m.layOut(region{m.Shared, m.maxRows, 1})
}

// layOut places the blocks of the workspace's memory plan in region r.
func (m *Workspace) layOut(r region) buffers {
	each := func(blocks []*graph.Block) [][]float32 {
		all := make([][]float32, len(blocks))
		for i, b := range blocks {
			all[i] = r.buffer(b)
		}
		return all
	}
	all := buffers{Acts: each(m.blocks.Values), recomputed: each(m.blocks.Recomputed), gradients: each(m.blocks.Gradients)}
	for i := range m.blocks.Nodes {
		all.Units = append(all.Units, m.newUnit(r, all.gradients, i))
	}
	return all
}

// buffer returns the memory of a block, or nil if the block is nil.
func (r region) buffer(b *graph.Block) []float32 {
	if b == nil {
		return nil
	}
	from, to := r.size*b.Offset/r.unit, r.size*(b.Offset+b.Size)/r.unit
	return r.memory[from:to:to]
}

// newUnit returns the buffers of node i in region r, given the gradients of all values in that region.
func (m *Workspace) newUnit(r region, gradients [][]float32, i int) nodeMemory {
	p := m.blocks.Plan
	n, blocks := &p.Nodes[i], m.blocks.Nodes[i]
	u := nodeMemory{NodeBlocks: blocks, sinks: make([]sink, len(blocks.How))}
	u.node = layer.Node{Fitted: &n.Fitted, Number: n.Number, Params: n.ParamIndices, Buffers: n.BufferIndices,
		X: make([][]float32, len(n.In)), DX: make([][]float32, len(n.In)), Adds: make([]bool, len(n.In)),
		Scratch: [2][]float32{r.buffer(blocks.Scratch[0]), r.buffer(blocks.Scratch[1])}}
	if shape := p.Values[n.In[0]].Shape; len(shape) > 0 {
		u.node.Steps = shape[0]
	}
	for _, b := range blocks.Keep {
		u.node.Keep = append(u.node.Keep, r.buffer(b))
	}
	for j, how := range blocks.How {
		switch d := gradients[p.Values[n.In[j]].Root]; how {
		case graph.WriteFirst, graph.WritePassed, graph.WriteAdd:
			u.sinks[j].buf, u.node.Adds[j] = d, how == graph.WriteAdd
		case graph.WriteSum:
			u.sinks[j] = sink{buf: r.buffer(blocks.Sums[j]), sum: d}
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
