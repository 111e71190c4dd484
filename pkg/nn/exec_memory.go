package nn

import (
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// workspace holds the memory of forward and backward passes. Buffers have room for sequences of
// the maximum length; packed sequences use only their beginning.
type workspace struct {
	arena             *tensor.Arena
	maxRows, maxLanes int
	train             bool // there are backward passes
	chunk             int  // if not 0, the workspace is only for Extend with at most that many positions at once

	shared []float32 // holds the blocks of the memoryPlan
	// Per root value; nil if there is none.
	acts, recomputed, gradients [][]float32

	units   []nodeMemory
	room    room
	words   []int32 // what layers write to Pass.Words outside of training
	loss    lossMemory
	chunker *chunker // nil without a chunkedHead
}

// nodeMemory holds the buffers of one node.
type nodeMemory struct {
	nodeBlocks
	node  node
	sinks []sink // per input
}

// sink is the buffer for the gradient with respect to one input of a node. The first
// node that writes a gradient writes it in place; the gradients of others are added.
type sink struct {
	buf []float32 // nil if the gradient is not needed, or if it is DY itself
	sum []float32 // buf is added to it afterwards; nil if buf is in place
}

// lossMemory holds the buffers of a LossPass, which the outputs use in turn.
type lossMemory struct {
	loss, weight, counts, scratch []float32
	work                          []float64
}

func (m *workspace) allocate(p *graphPlan, rows, lanes int) {
	m.maxRows, m.maxLanes = rows, lanes
	m.allocateBlocks(p.planMemory(m.train, m.chunk))
	words := 0
	for _, n := range p.nodes {
		words = max(words, n.Words)
	}
	m.words = make([]int32, words)
	m.room = room{seed: p.spec.Seed, lanes: p.spec.Lanes, arena: m.arena, work: m.arena.Float32(p.workSize()), laneRows: make([]int, lanes+1)}
	if m.chunk > 0 {
		return
	}
	m.chunker = newChunker(p, m)
	logits, lossRows, work := p.lossSizes()
	m.loss = lossMemory{scratch: m.arena.Float32(rows * logits), work: make([]float64, work),
		loss: m.arena.Float32(rows * lossRows), weight: m.arena.Float32(rows * lossRows), counts: m.arena.Float32(rows * lossRows)}
}

// allocateBlocks allocates the activations, their gradients and the buffers of the nodes.
func (m *workspace) allocateBlocks(blocks *memoryPlan) {
	m.shared = m.arena.Float32(m.maxRows * blocks.size)
	buffers := func(blocks []*block) [][]float32 {
		all := make([][]float32, len(blocks))
		for i, b := range blocks {
			all[i] = m.buffer(b)
		}
		return all
	}
	m.acts, m.recomputed, m.gradients = buffers(blocks.values), buffers(blocks.recomputed), buffers(blocks.gradients)
	m.units = make([]nodeMemory, len(blocks.nodes))
	for i := range m.units {
		m.units[i] = m.newUnit(blocks.plan, &blocks.plan.nodes[i], blocks.nodes[i])
	}
}

// buffer returns the memory of a block, or nil if the block is nil.
func (m *workspace) buffer(b *block) []float32 {
	if b == nil {
		return nil
	}
	from, to := m.maxRows*b.offset, m.maxRows*(b.offset+b.size)
	return m.shared[from:to:to]
}

func (m *workspace) newUnit(p *graphPlan, n *planNode, blocks nodeBlocks) nodeMemory {
	u := nodeMemory{nodeBlocks: blocks, sinks: make([]sink, len(blocks.how))}
	u.node = node{fitted: &n.Fitted, number: n.number, params: n.params, buffers: n.buffers,
		x: make([][]float32, len(n.in)), dx: make([][]float32, len(n.in)), adds: make([]bool, len(n.in)),
		scratch: [2][]float32{m.buffer(blocks.scratch[0]), m.buffer(blocks.scratch[1])}}
	if shape := p.values[n.in[0]].Shape; len(shape) > 0 {
		u.node.steps = shape[0]
	}
	for _, b := range blocks.keep {
		u.node.keep = append(u.node.keep, m.buffer(b))
	}
	for j, how := range blocks.how {
		switch d := m.gradients[p.values[n.in[j]].root]; how {
		case writeFirst, writeAdd:
			u.sinks[j].buf, u.node.adds[j] = d, how == writeAdd
		case writeSum:
			u.sinks[j] = sink{buf: m.buffer(blocks.sums[j]), sum: d}
		}
	}
	for _, size := range n.KeepInts {
		u.node.keepInts = append(u.node.keepInts, m.arena.Int32(m.maxRows*n.each*size))
	}
	for _, size := range n.KeepLanes {
		u.node.keepLanes = append(u.node.keepLanes, m.arena.Float32(m.maxLanes*size))
	}
	return u
}
