package graph

import (
	"cmp"
	"math"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
)

// MemoryPlan places all buffers that grow with the batch in one arena: the activations, their gradients, and the Keep
// and Scratch buffers of layers. Buffers share memory if their lifetimes do not overlap. With N nodes, time is counted
// as follows:
//
//	forward pass of node i   i
//	loss                     N
//	backward pass of node i  2N - i
//
// An activation lives until its last reader has run. In training, its readers include the backward passes that need it
// (see layer.Saver). Sharing memory does not change any result.
type MemoryPlan struct {
	Plan   *Plan
	Blocks []*Block
	Size   int // Size is the total size of the arena, in elements per record.
	// budget limits the activations that the backward pass recomputes instead of keeping them. It is the remaining
	// allowance, in elements per record.
	budget int
	// products allows the backward pass to also recompute the outputs of int8 layers with LoRA, instead of keeping
	// them. These outputs do not count against the budget for recomputation.
	products bool

	// Values, Recomputed and Gradients hold the memory blocks of each activation, indexed by Value.Root. An entry is
	// nil if the activation needs no block of that kind.
	Values     []*Block
	Recomputed []*Block // the recomputed copy of the value, which the backward pass reads
	Gradients  []*Block

	Nodes []NodeBlocks
}

// Block is one buffer of a MemoryPlan. Its size and offset are in elements per record.
type Block struct {
	Size, Offset int
	// first and last delimit the block's lifetime, as positions in the sequence of the layers' forward and backward
	// passes.
	first, last int
	holders     int // holders is the number of tensors whose gradients currently share this memory block.
}

// NodeBlocks is the part of a MemoryPlan that belongs to one node.
type NodeBlocks struct {
	Keep      []*Block
	Scratch   [2]*Block // Scratch holds the node's scratch memory for the forward pass and for the backward pass.
	Saved     layer.Saved
	Recompute []int // Recompute lists, in order, the nodes whose output must be recomputed before this node's backward pass.

	How []writeMode // How specifies, for each input of the node, how the backward pass stores that input's gradient.
	// Sums holds a temporary gradient buffer for each input whose gradient must be added to the accumulated one
	// afterwards (WriteSum).
	Sums    []*Block
	Pending bool // a postponed weight gradient may still be outstanding after this node's backward pass
	// ZeroDY means that the gradient of the node's output must be zeroed, because no later layer or loss writes it.
	ZeroDY bool
}

// blockAlignment is the size of a cache line, in float32 elements.
const blockAlignment = 16

// The backward pass can recompute an activation instead of keeping it. That saves its memory, but costs time. These
// constants control the trade-off.
const (
	// recomputeAbove is the size of the live activations, in elements per record, above which some are recomputed.
	recomputeAbove = 1 << 20
	// macsPerRecomputed is the number of multiply-adds that a network must have for each element that it recomputes. It
	// limits the cost of recomputing to a few percent of a step.
	macsPerRecomputed = 256
	// recomputeProductsAbove is a threshold on the size of the live activations, in elements per record. Above it, the
	// activations would use up the memory that int8 weights save, so the backward pass recomputes the results of matrix
	// products too. For a transformer, that shrinks the activations to a fifth, and adds a third to the operations.
	recomputeProductsAbove = 1 << 28
)

// PlanMemory lays out the activations for training or for inference. If chunk is not 0, sequences of variable length
// get memory for only that many positions.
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

// FindLifetimes returns a MemoryPlan whose blocks have lifetimes, but no offsets yet. The budget limits the activations
// that are recomputed instead of kept, in elements per record. Those of the last layers are preferred.
func (p *Plan) FindLifetimes(train bool, budget, chunk int) *MemoryPlan {
	return (&MemoryPlan{Plan: p, budget: budget}).findLifetimes(train, chunk)
}

// FindShortestLifetimes is like FindLifetimes for training, but also recomputes the outputs of int8 layers with LoRA.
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
		// The cached outputs of the leading frozen layers cannot share memory. With the cache, those layers run before
		// all others or not at all, whereas the lifetimes of the blocks assume the usual order of layers.
		for _, v := range p.Edges {
			m.Values[v].Pin()
		}
	}
	m.pinCustom()
	// A recipe with several passes may run them in any order, so a buffer that outlives one pass cannot be shared.
	for _, b := range m.Blocks {
		if !p.Recipe.SinglePass && b.livesAt(m.lossTime()) {
			b.Pin()
		}
	}
	return m
}

// pinCustom reserves unshared memory for the inputs, the output and the Keep buffers of custom layers. A custom layer
// may rely on zeros in elements that it never writes, or hold on to a slice from Forward until Backward.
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

// value returns the block that stores value v. It returns nil for the input of a network, which lies outside the arena.
func (m *MemoryPlan) value(v int) *Block { return m.Values[m.Plan.Values[v].Root] }

// add creates a memory block of the given size, whose lifetime begins at the given time. It returns nil if the size is
// 0.
func (m *MemoryPlan) add(size, time int) *Block {
	if size == 0 {
		return nil
	}
	b := &Block{Size: (size + blockAlignment - 1) / blockAlignment * blockAlignment, first: time, last: time}
	m.Blocks = append(m.Blocks, b)
	return b
}

// use extends the lifetime of the block to include the given time. It does nothing if b is nil.
func (b *Block) use(time int) {
	if b != nil {
		b.last = max(b.last, time)
	}
}

// Pin makes the block live forever, so that no other block shares its memory. It does nothing if b is nil.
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

// addForward records which buffers the forward pass of node i reads, and creates blocks for those that it writes.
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
		m.value(n.In[0]).use(m.lossTime())
		if train {
			size = 0
		}
	}
	scratch, _ := layer.ScratchSizes(&n.Fitted, n.Factor > 0)
	m.Values[n.OutValue], blocks.Scratch[0] = m.add(size, i), m.add(each*scratch, i)
	for _, size := range n.Keep {
		blocks.Keep = append(blocks.Keep, m.add(each*size, i))
	}
}

// addBackward records which buffers the backward pass of a network reads, and creates blocks for its gradients.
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
		m.save(i, blocks.Saved, i, until)
		// An output layer that computes its logits in chunks runs its forward pass during the backward pass, so it
		// needs its input even if it is frozen.
		if p.IsChunked(n) {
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

// save makes the selected inputs and the Keep buffers of node i available to the backward pass. The argument reader is
// the index of the node whose backward pass first needs them, and until is the last time at which they are needed.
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

// restore makes activation v available to the backward pass, either by extending its lifetime or by scheduling it to be
// recomputed. The argument reader is the index of the node whose backward pass first needs it, and until is the last
// time at which it is needed.
//
// Recomputing a value may in turn recompute its inputs, such as a whole chain of residual sums. The chain then takes no
// memory until the backward pass reaches its last sum.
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

// recomputes decides whether the backward pass recomputes the output of node n instead of keeping it. If so, it deducts
// the given size from the budget for recomputation, except for LoRA layers.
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
