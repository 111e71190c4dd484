package nn

import (
	"cmp"
	"math"
	"slices"
)

// memoryPlan places the buffers that grow with the batch in one arena: activations, their
// gradients, and Fitted.Keep and Scratch. Buffers share memory if their lifetimes do not overlap.
// With N nodes, time is counted as follows:
//
//	forward pass of node i   i
//	loss                     N
//	backward pass of node i  2N - i
//
// An activation lives until its last reader has run. In training, the readers include the backward
// passes that have saved it: see saver. The plan changes no bit of any result.
type memoryPlan struct {
	plan   *graphPlan
	blocks []*block
	size   int // of the arena, in elements per record
	budget int // the elements per record that may still be recomputed

	// Per root value; nil if there is none.
	values     []*block
	recomputed []*block // the copy that the backward pass reads
	gradients  []*block

	nodes []nodeBlocks
}

// block is one buffer of a memoryPlan. Its size and offset are in elements per record.
type block struct {
	size, offset int
	first, last  int // its lifetime, inclusive
	holders      int // the number of values whose gradient is in it
}

// nodeBlocks is the part of a memoryPlan that belongs to one node.
type nodeBlocks struct {
	keep      []*block
	scratch   [2]*block // of the forward and the backward pass
	saved     saved
	recompute []int // the nodes whose output is recomputed before its backward pass, in order

	how     []writing // per input
	sums    []*block  // per input: the buffer for writeSum
	pending bool      // postponed work may remain after its backward pass
}

// blockAlignment is a cache line, in elements.
const blockAlignment = 16

// Recomputing an activation saves its memory, and costs a pass over it.
const (
	// recomputeAbove is the size of the arena, in elements per record, up to which nothing is recomputed.
	recomputeAbove = 1 << 20
	// macsPerRecomputed is the number of multiply-adds that a network must have for each element
	// that it recomputes. It limits the cost to a few percent of a step.
	macsPerRecomputed = 256
)

// planMemory returns the plan for training or for inference. If chunk is not 0, sequences of
// variable length have at most that many positions.
func (p *graphPlan) planMemory(train bool, chunk int) *memoryPlan {
	m := p.findLifetimes(train, 0, chunk)
	if train && m.liveAt(m.lossTime()) > recomputeAbove {
		macs := 0
		for _, n := range p.nodes {
			macs += n.each * n.MACs
		}
		m = p.findLifetimes(train, macs/macsPerRecomputed, chunk)
	}
	m.place()
	return m
}

// findLifetimes returns a plan whose blocks are not placed yet. It recomputes at most budget
// elements per record, those of the last layers first.
func (p *graphPlan) findLifetimes(train bool, budget, chunk int) *memoryPlan {
	m := &memoryPlan{plan: p, budget: budget, nodes: make([]nodeBlocks, len(p.nodes)),
		values: make([]*block, len(p.values)), recomputed: make([]*block, len(p.values)), gradients: make([]*block, len(p.values))}
	for i := range p.nodes {
		m.addForward(i, train, chunk)
	}
	for _, net := range p.nets {
		m.value(net.output).use(m.lossTime())
		m.value(net.logits).use(m.lossTime())
	}
	for _, h := range p.heads {
		m.value(h.output).use(m.lossTime())
		m.value(h.logits).use(m.lossTime())
	}
	if train {
		for i := range p.nets {
			m.addBackward(&p.nets[i])
		}
		for _, v := range p.edges { // the feature cache runs all fixed layers first, or none
			m.values[v].pin()
		}
	}
	m.pinCustom()
	for _, b := range m.blocks {
		if !p.recipe.SinglePass && b.livesAt(m.lossTime()) {
			b.pin()
		}
	}
	return m
}

// pinCustom gives the inputs, output and Keep buffers of custom layers memory of their own. Such a
// layer may rely on zeros where it never writes, or hold a slice from Forward until Backward.
func (m *memoryPlan) pinCustom() {
	for i, n := range m.plan.nodes {
		if n.Alias || !slices.ContainsFunc(m.plan.spec.Custom, func(k LayerKind) bool { return k.Name == n.kind }) {
			continue
		}
		m.value(n.out).pin()
		for _, v := range n.in {
			m.value(v).pin()
		}
		for _, b := range m.nodes[i].keep {
			b.pin()
		}
	}
}

func (m *memoryPlan) lossTime() int          { return len(m.nodes) }
func (m *memoryPlan) backwardTime(i int) int { return 2*len(m.nodes) - i }

// value returns the block of a value, or nil for the input of a network.
func (m *memoryPlan) value(v int) *block { return m.values[m.plan.values[v].root] }

// add returns a new block that is first used at a time, or nil if its size is 0.
func (m *memoryPlan) add(size, time int) *block {
	if size == 0 {
		return nil
	}
	b := &block{size: (size + blockAlignment - 1) / blockAlignment * blockAlignment, first: time, last: time}
	m.blocks = append(m.blocks, b)
	return b
}

// use extends the lifetime of a block, which may be nil.
func (b *block) use(time int) {
	if b != nil {
		b.last = max(b.last, time)
	}
}

// pin gives a block, which may be nil, memory of its own.
func (b *block) pin() {
	if b != nil {
		b.first, b.last = 0, math.MaxInt
	}
}

func (b *block) livesAt(time int) bool { return b.first <= time && time <= b.last }

// liveAt returns the total size of the blocks that are in use at a time.
func (m *memoryPlan) liveAt(time int) (size int) {
	for _, b := range m.blocks {
		if b.livesAt(time) {
			size += b.size
		}
	}
	return size
}

// addForward adds the forward pass of node i.
func (m *memoryPlan) addForward(i int, train bool, chunk int) {
	n, blocks := &m.plan.nodes[i], &m.nodes[i]
	if n.Alias {
		return
	}
	out := &m.plan.values[n.out]
	size, each := out.size, n.each
	if chunk > 0 && out.Variable {
		size, each = size/out.Shape[0]*chunk, min(each, chunk)
	}
	for _, v := range n.in {
		m.value(v).use(i)
	}
	if m.plan.isChunked(n) {
		if m.value(n.in[0]).use(m.lossTime()); train {
			size = 0
		}
	}
	m.values[n.out], blocks.scratch[0] = m.add(size, i), m.add(each*n.Scratch, i)
	for _, size := range n.Keep {
		blocks.keep = append(blocks.keep, m.add(each*size, i))
	}
}

// addBackward adds the backward pass of a network.
func (m *memoryPlan) addBackward(net *planNetwork) {
	p := m.plan
	m.addLossGradients(net)
	for i := net.to - 1; i >= net.from; i-- {
		n, blocks := &p.nodes[i], &m.nodes[i]
		if n.Alias || !p.backward(i) {
			continue
		}
		until := m.backwardTime(m.addGradients(i))
		blocks.saved, blocks.scratch[1] = n.saved(), m.add(n.each*n.Scratch, m.backwardTime(i))
		if m.save(i, blocks.saved, i, until); p.isChunked(n) { // also if it is frozen
			blocks.saved = savesX
			m.restore(n.in[0], i, until)
		}
		if blocks.saved&savesY != 0 {
			m.restore(n.out, i, until)
		}
	}
	if net.InputGradient {
		m.gradients[net.input].pin()
	}
}

// save makes some inputs and the Keep buffers of node i available from the backward pass of
// a reader on, until a time.
func (m *memoryPlan) save(i int, inputs saved, reader, until int) {
	n := &m.plan.nodes[i]
	for j, v := range n.in {
		if inputs&savesInput(j) != 0 {
			m.restore(v, reader, until)
		}
	}
	for _, b := range m.nodes[i].keep {
		b.use(until)
	}
}

// restore makes value v available from the backward pass of a reader on, until a time. It either
// keeps the value, or has it recomputed. That may in turn recompute a chain of residual sums: they then
// take memory only from the backward pass of the last one on.
func (m *memoryPlan) restore(v, reader, until int) {
	p := m.plan
	root := p.values[v].root
	producer, size, now := p.values[root].node, p.values[root].size, m.backwardTime(reader)
	if m.recomputed[root] == nil && size <= m.budget &&
		producer >= 0 && p.backward(producer) && p.nodes[producer].recomputable() {
		m.budget -= size
		m.save(producer, p.nodes[producer].saved()|savesOthers, reader, now)
		m.nodes[reader].recompute = append(m.nodes[reader].recompute, producer)
		m.recomputed[root] = m.add(size, now)
	}
	cmp.Or(m.recomputed[root], m.values[root]).use(until)
}

// place gives every block the lowest offset that is free throughout its lifetime, the largest
// block first.
//
// Source: Y. Pisarchyk, J. Lee, "Efficient Memory Management for Deep Neural Net Inference", 2020
// (greedy by size).
func (m *memoryPlan) place() {
	slices.SortStableFunc(m.blocks, func(a, b *block) int { return cmp.Compare(b.size, a.size) })
	var placed []*block // by offset
	for _, b := range m.blocks {
		for _, other := range placed {
			if other.offset >= b.offset+b.size {
				break
			}
			if other.first <= b.last && b.first <= other.last {
				b.offset = max(b.offset, other.offset+other.size)
			}
		}
		at, _ := slices.BinarySearchFunc(placed, b.offset, func(o *block, offset int) int { return cmp.Compare(o.offset, offset) })
		placed = slices.Insert(placed, at, b)
		m.size = max(m.size, b.offset+b.size)
	}
}
