package graph

import (
	"cmp"
	"math"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
)

// MemoryPlan places the buffers that grow with the batch in one arena: activations, their
// gradients, and Fitted.Keep and Scratch. Buffers share memory if their lifetimes do not overlap.
// With N nodes, time is counted as follows:
//
//	forward pass of node i   i
//	loss                     N
//	backward pass of node i  2N - i
//
// An activation lives until its last reader has run. In training, the readers include the backward
// passes that have saved it: see layer.Saver. The plan changes no bit of any result.
type MemoryPlan struct {
	Plan   *Plan
	Blocks []*Block
	Size   int // of the arena, in elements per record
	budget int // the elements per record that may still be recomputed
	// products means that int8 layers with LoRA are recomputed too, besides the budget.
	products bool

	// Per root value; nil if there is none.
	Values     []*Block
	Recomputed []*Block // the copy that the backward pass reads
	Gradients  []*Block

	Nodes []NodeBlocks
}

// Block is one buffer of a MemoryPlan. Its size and offset are in elements per record.
type Block struct {
	Size, Offset int
	first, last  int // its lifetime, inclusive
	holders      int // the number of values whose gradient is in it
}

// NodeBlocks is the part of a MemoryPlan that belongs to one node.
type NodeBlocks struct {
	Keep      []*Block
	Scratch   [2]*Block // of the forward and the backward pass
	Saved     layer.Saved
	Recompute []int // the nodes whose output is recomputed before its backward pass, in order

	How     []writing // per input
	Sums    []*Block  // per input: the buffer for WriteSum
	Pending bool      // postponed work may remain after its backward pass
	ZeroDY  bool      // no reader of its output writes a gradient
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
	// recomputeProductsAbove is the size from which activations would undo what int8 saves. Recomputing
	// the products of a transformer leaves a fifth of them, and adds a third to the operations.
	recomputeProductsAbove = 1 << 28
)

// PlanMemory returns the plan for training or for inference. If chunk is not 0, sequences of
// variable length have at most that many positions.
func (p *Plan) PlanMemory(train bool, chunk int) *MemoryPlan {
	m := p.FindLifetimes(train, 0, chunk)
	if train && m.liveAt(m.lossTime()) > recomputeAbove {
		macs := 0
		for _, n := range p.Nodes {
			macs += n.Each * n.MACs
		}
		m = p.FindLifetimes(train, macs/macsPerRecomputed, chunk)
		if p.Spec.Int8 && m.liveAt(m.lossTime()) > recomputeProductsAbove {
			m = p.FindShortestLifetimes(macs / macsPerRecomputed)
		}
	}
	m.Place()
	return m
}

// FindLifetimes returns a plan whose blocks are not placed yet. It recomputes at most budget
// elements per record, those of the last layers first.
func (p *Plan) FindLifetimes(train bool, budget, chunk int) *MemoryPlan {
	return (&MemoryPlan{Plan: p, budget: budget}).findLifetimes(train, chunk)
}

// FindShortestLifetimes is FindLifetimes for training that also recomputes int8 layers with LoRA.
func (p *Plan) FindShortestLifetimes(budget int) *MemoryPlan {
	return (&MemoryPlan{Plan: p, budget: budget, products: true}).findLifetimes(true, 0)
}

func (m *MemoryPlan) findLifetimes(train bool, chunk int) *MemoryPlan {
	p, values := m.Plan, len(m.Plan.Values)
	m.Nodes, m.Values, m.Recomputed, m.Gradients = make([]NodeBlocks, len(p.Nodes)), make([]*Block, values), make([]*Block, values), make([]*Block, values)
	for i := range p.Nodes {
		m.addForward(i, train, chunk)
	}
	for _, net := range p.Nets {
		m.value(net.Output).use(m.lossTime())
		m.value(net.Logits).use(m.lossTime())
	}
	for _, h := range p.Heads {
		m.value(h.Value).use(m.lossTime())
		m.value(h.Logits).use(m.lossTime())
	}
	if train {
		for i := range p.Nets {
			m.addBackward(&p.Nets[i])
		}
		for _, v := range p.Edges { // the feature cache runs all fixed layers first, or none
			m.Values[v].Pin()
		}
	}
	m.pinCustom()
	for _, b := range m.Blocks {
		if !p.Recipe.SinglePass && b.livesAt(m.lossTime()) {
			b.Pin()
		}
	}
	return m
}

// pinCustom gives the inputs, output and Keep buffers of custom layers memory of their own. Such a
// layer may rely on zeros where it never writes, or hold a slice from Forward until Backward.
func (m *MemoryPlan) pinCustom() {
	for i, n := range m.Plan.Nodes {
		if n.Alias || !n.custom {
			continue
		}
		m.value(n.OutValue).Pin()
		for _, v := range n.In {
			m.value(v).Pin()
		}
		for _, b := range m.Nodes[i].Keep {
			b.Pin()
		}
	}
}

func (m *MemoryPlan) lossTime() int          { return len(m.Nodes) }
func (m *MemoryPlan) backwardTime(i int) int { return 2*len(m.Nodes) - i }

// value returns the block of a value, or nil for the input of a network.
func (m *MemoryPlan) value(v int) *Block { return m.Values[m.Plan.Values[v].Root] }

// add returns a new block that is first used at a time, or nil if its size is 0.
func (m *MemoryPlan) add(size, time int) *Block {
	if size == 0 {
		return nil
	}
	b := &Block{Size: (size + blockAlignment - 1) / blockAlignment * blockAlignment, first: time, last: time}
	m.Blocks = append(m.Blocks, b)
	return b
}

// use extends the lifetime of a block, which may be nil.
func (b *Block) use(time int) {
	if b != nil {
		b.last = max(b.last, time)
	}
}

// Pin gives a block, which may be nil, memory of its own.
func (b *Block) Pin() {
	if b != nil {
		b.first, b.last = 0, math.MaxInt
	}
}

func (b *Block) livesAt(time int) bool { return b.first <= time && time <= b.last }

// liveAt returns the total size of the blocks that are in use at a time.
func (m *MemoryPlan) liveAt(time int) (size int) {
	for _, b := range m.Blocks {
		if b.livesAt(time) {
			size += b.Size
		}
	}
	return size
}

// addForward adds the forward pass of node i.
func (m *MemoryPlan) addForward(i int, train bool, chunk int) {
	n, blocks := &m.Plan.Nodes[i], &m.Nodes[i]
	if n.Alias {
		return
	}
	out := &m.Plan.Values[n.OutValue]
	size, each := out.Size, n.Each
	if chunk > 0 && out.Variable {
		size, each = size/out.Shape[0]*chunk, min(each, chunk)
	}
	for _, v := range n.In {
		m.value(v).use(i)
	}
	if m.Plan.IsChunked(n) {
		if m.value(n.In[0]).use(m.lossTime()); train {
			size = 0
		}
	}
	scratch, _ := layer.ScratchSizes(&n.Fitted, n.Factor > 0)
	m.Values[n.OutValue], blocks.Scratch[0] = m.add(size, i), m.add(each*scratch, i)
	for _, size := range n.Keep {
		blocks.Keep = append(blocks.Keep, m.add(each*size, i))
	}
}

// addBackward adds the backward pass of a network.
func (m *MemoryPlan) addBackward(net *Network) {
	p := m.Plan
	m.addLossGradients(net)
	for i := net.To - 1; i >= net.From; i-- {
		n, blocks := &p.Nodes[i], &m.Nodes[i]
		if n.Alias || !p.Backward(i) {
			continue
		}
		until := m.backwardTime(m.addGradients(i))
		_, scratch := layer.ScratchSizes(&n.Fitted, n.Factor > 0)
		blocks.Saved, blocks.Scratch[1] = n.saved(), m.add(n.Each*scratch, m.backwardTime(i))
		if m.save(i, blocks.Saved, i, until); p.IsChunked(n) { // also if it is frozen
			blocks.Saved = layer.SavesX
			m.restore(n.In[0], i, until)
		}
		if blocks.Saved&layer.SavesY != 0 {
			m.restore(n.OutValue, i, until)
		}
	}
	if net.InputGradient {
		m.Gradients[net.InputValue].Pin()
	}
}

// save makes some inputs and the Keep buffers of node i available from the backward pass of
// a reader on, until a time.
func (m *MemoryPlan) save(i int, inputs layer.Saved, reader, until int) {
	n := &m.Plan.Nodes[i]
	for j, v := range n.In {
		if inputs&layer.SavesInput(j) != 0 {
			m.restore(v, reader, until)
		}
	}
	for _, b := range m.Nodes[i].Keep {
		b.use(until)
	}
}

// restore makes value v available from the backward pass of a reader on, until a time. It either
// keeps the value, or has it recomputed. That may in turn recompute a chain of residual sums: they then
// take memory only from the backward pass of the last one on.
func (m *MemoryPlan) restore(v, reader, until int) {
	p := m.Plan
	root := p.Values[v].Root
	producer, size, now := p.Values[root].Node, p.Values[root].Size, m.backwardTime(reader)
	if m.Recomputed[root] == nil && producer >= 0 && p.Backward(producer) && m.recomputes(&p.Nodes[producer], size) {
		m.save(producer, p.Nodes[producer].saved()|layer.SavesOthers, reader, now)
		m.Nodes[reader].Recompute = append(m.Nodes[reader].Recompute, producer)
		m.Recomputed[root] = m.add(size, now)
	}
	cmp.Or(m.Recomputed[root], m.Values[root]).use(until)
}

// recomputes decides whether the output of a node is recomputed, and charges its size to the budget.
func (m *MemoryPlan) recomputes(n *Node, size int) bool {
	if _, ok := n.Layer.(layer.LoRA); ok {
		return m.products && m.Plan.Params[n.ParamIndices[0]].Int8
	}
	if size > m.budget || !n.recomputable() {
		return false
	}
	m.budget -= size
	return true
}
