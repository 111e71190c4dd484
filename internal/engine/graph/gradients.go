package graph

import "github.com/lockstep-ml/lockstep/internal/engine/layer"

// writeMode describes how a node's backward pass stores the gradient with respect to one of its inputs.
type writeMode int

const (
	writeNone   writeMode = iota // The gradient is not needed.
	WriteFirst                   // The node is the first to write the input's gradient, so it overwrites the buffer.
	WritePassed                  // The input takes over the buffer that holds the output's gradient.
	WriteAdd                     // The node adds to what the buffer already holds.
	WriteSum                     // The node writes to a temporary buffer, which is added afterwards.
)

// addLossGradients reserves memory for the gradients of a network's outputs, which the losses or the recipe write.
func (m *MemoryPlan) addLossGradients(net *Network) {
	p := m.Plan
	outputs := []int{net.Logits}
	for _, h := range p.Heads[1:] {
		outputs = append(outputs, h.Logits)
	}
	for _, v := range outputs {
		if root := p.Values[v].Root; p.Values[root].Grad && p.Chunked == nil {
			m.hold(root, m.add(p.Values[root].Size, m.lossTime()))
		}
	}
}

// addGradients reserves memory for the gradients that the backward pass of node i reads and writes. Normally it returns
// i. If the node postpones its weight gradient (see layer.Postponer), it returns the index of the node during whose
// backward pass the postponed work is done.
func (m *MemoryPlan) addGradients(i int) (until int) {
	p, n, blocks, now := m.Plan, &m.Plan.Nodes[i], &m.Nodes[i], m.backwardTime(i)
	blocks.How, blocks.Sums = make([]writeMode, len(n.In)), make([]*Block, len(n.In))
	blocks.ZeroDY = m.Gradients[n.OutValue] == nil && !p.IsChunked(n)
	if blocks.ZeroDY {
		m.hold(n.OutValue, m.add(p.Values[n.OutValue].Size, now))
	}
	for j, v := range n.In {
		root := p.Values[v].Root
		blocks.How[j] = m.write(n, j)
		if blocks.How[j] == WriteSum {
			blocks.Sums[j] = m.add(p.Values[root].Size, now)
		}
		m.Gradients[root].use(now)
	}
	dy := m.Gradients[n.OutValue]
	if dy == nil {
		return i
	}
	// Postpone the weight gradient only if the output's gradient has its buffer to itself. A buffer that is shared with
	// another gradient would be overwritten before the postponed work reads it.
	until = i
	dy.holders--
	if dy.holders == 0 {
		until = p.PostponedUntil(i)
	}
	for j := i; j > until; j-- {
		m.Nodes[j].Pending = true
	}
	dy.use(m.backwardTime(until))
	return until
}

// hold records that memory block b stores the gradient of the given value of the graph.
func (m *MemoryPlan) hold(root int, b *Block) {
	m.Gradients[root] = b
	b.holders++
}

// write decides how node n stores the gradient of one of its inputs. It reserves memory for that gradient if n is the
// first node to write it.
func (m *MemoryPlan) write(n *Node, input int) writeMode {
	root := m.Plan.Values[n.In[input]].Root
	switch v := &m.Plan.Values[root]; {
	case !v.Grad || m.Plan.detaches(n):
		return writeNone
	case m.Gradients[root] == nil && m.mayPass(n, input):
		m.hold(root, m.Gradients[n.OutValue])
		return WritePassed
	case m.Gradients[root] == nil:
		m.hold(root, m.add(v.Size, m.backwardTime(n.Number)))
		return WriteFirst
	}
	if l, ok := n.Layer.(layer.Adder); ok && l.Adds() {
		return WriteAdd
	}
	return WriteSum
}

// mayPass reports whether the gradient of one of n's inputs can reuse the buffer that holds the gradient of n's output,
// which saves a copy. Normally that requires that no other gradient lives in the buffer. As an exception, two inputs
// can both reuse it, if the first gradient is no longer needed by the time that the second is modified.
func (m *MemoryPlan) mayPass(n *Node, input int) bool {
	l, ok := n.Layer.(layer.Passer)
	if !ok || !l.Passes(input) {
		return false
	}
	p, holders := m.Plan, m.Gradients[n.OutValue].holders
	for j := range input {
		if m.Nodes[n.Number].How[j] == WritePassed {
			return holders == 2 && m.canShareBlock(n, p.Values[n.In[input]].Root, p.Values[n.In[j]].Root)
		}
	}
	return holders == 1
}

// canShareBlock reports whether the gradients of a and b, two inputs of node n, can use the same buffer. They can if
// the backward pass reads one of them for the last time, without modifying it, before it uses the other.
func (m *MemoryPlan) canShareBlock(n *Node, a, b int) bool {
	p := m.Plan
	if p.Values[a].Node < p.Values[b].Node {
		a, b = b, a
	}
	producer := p.Values[a].Node
	if a == b || producer < 0 || p.Values[a].users != 1 {
		return false
	}
	l, ok := p.Nodes[producer].Layer.(layer.Keeper)
	if !ok || !l.KeepsDY() {
		return false
	}
	for _, before := range p.Nodes[producer:n.Number] {
		for _, v := range before.In {
			if !before.Alias && p.Values[v].Root == b {
				return false
			}
		}
	}
	return true
}

// Backward reports whether node i takes part in the backward pass. It does if its output needs a gradient, unless it is
// a final activation that the loss computes itself.
func (p *Plan) Backward(i int) bool {
	return p.Values[p.Values[p.Nodes[i].OutValue].Root].Grad && !p.Nodes[i].InLoss
}

// PostponedUntil finds idle time in the backward pass in which node i can compute its weight gradient. Layers such as
// batch_norm sit idle while they wait for other ranks, so it returns the index of the next such layer.
//
// It returns i if the gradient cannot be postponed. Each wait takes the work of only one node: the closest one before
// it that can postpone its gradient.
func (p *Plan) PostponedUntil(i int) int {
	if !p.Nodes[i].Postpones() {
		return i
	}
	for j := i - 1; j >= p.Nets[p.Nodes[i].Net].From; j-- {
		switch n := &p.Nodes[j]; {
		case n.Alias || !p.Backward(j):
		case n.Postpones() || n.Spends: // A layer that destroys its saved data (Spends) may overwrite the input of node i.
			return i
		case layer.Exchanges(&n.Fitted) > 0 && n.Factor > 0 && p.Values[p.Values[n.In[0]].Root].Grad:
			return j
		}
	}
	return i
}

// Postpones reports whether the node can compute its weight gradient later than the rest of its backward pass.
func (n *Node) Postpones() bool {
	_, ok := n.Layer.(layer.Postponer)
	return ok && n.Factor > 0
}

func (n *Node) saved() layer.Saved {
	l, ok := n.Layer.(layer.Saver)
	if !ok {
		return layer.SavesAll
	}
	// A layer that skips masked positions needs its input even if it is frozen, because the executor rearranges the
	// input's rows.
	return l.Saves(n.Factor > 0 || n.Masked)
}

func (n *Node) recomputable() bool {
	l, ok := n.Layer.(layer.Recomputer)
	return ok && l.Recomputes(n.Factor > 0)
}
