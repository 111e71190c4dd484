package graph

import "github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"

// writing is the way in which a node writes the gradient with respect to one of its inputs.
type writing int

const (
	writeNone   writing = iota // not at all: it is not needed
	WriteFirst                 // in place, as the first
	WritePassed                // by leaving the gradient of the output in its block
	WriteAdd                   // in place, by adding
	WriteSum                   // to a buffer of its own, which is added afterwards
)

// addLossGradients adds the gradients that the losses, or the recipe, write for a network.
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

// addGradients adds the gradients that the backward pass of node i reads and writes. It returns
// the node in whose backward pass the work of node i ends: see Postponer.
func (m *MemoryPlan) addGradients(i int) (until int) {
	p, n, blocks, now := m.Plan, &m.Plan.Nodes[i], &m.Nodes[i], m.backwardTime(i)
	blocks.How, blocks.Sums = make([]writing, len(n.In)), make([]*Block, len(n.In))
	if blocks.ZeroDY = m.Gradients[n.OutValue] == nil && !p.IsChunked(n); blocks.ZeroDY {
		m.hold(n.OutValue, m.add(p.Values[n.OutValue].Size, now))
	}
	for j, v := range n.In {
		root := p.Values[v].Root
		if blocks.How[j] = m.write(n, j); blocks.How[j] == WriteSum {
			blocks.Sums[j] = m.add(p.Values[root].Size, now)
		}
		m.Gradients[root].use(now)
	}
	dy := m.Gradients[n.OutValue]
	if dy == nil {
		return i
	}
	// In a shared block, the gradient would change before the postponed work has read it.
	until = i
	if dy.holders--; dy.holders == 0 {
		until = p.PostponedUntil(i)
	}
	for j := i; j > until; j-- {
		m.Nodes[j].Pending = true
	}
	dy.use(m.backwardTime(until))
	return until
}

// hold puts the gradient of a value into a block.
func (m *MemoryPlan) hold(root int, b *Block) {
	m.Gradients[root] = b
	b.holders++
}

// write decides how a node writes the gradient of one of its inputs.
func (m *MemoryPlan) write(n *Node, input int) writing {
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

// mayPass reports whether the gradient of an input can stay in the block of the output's
// gradient, which must hold nothing else. Two inputs can share the block if the gradient
// of one has been read for the last time, unchanged, before anything is added to the
// other.
func (m *MemoryPlan) mayPass(n *Node, input int) bool {
	l, ok := n.Layer.(layer.Passer)
	if !ok || !l.Passes(input) {
		return false
	}
	p, holders := m.Plan, m.Gradients[n.OutValue].holders
	for j := range input {
		if m.Nodes[n.Number].How[j] == WritePassed {
			return holders == 2 && m.apart(n, p.Values[n.In[input]].Root, p.Values[n.In[j]].Root)
		}
	}
	return holders == 1
}

// apart reports whether, on the way back from n, the gradient of one of the two values is
// read for the last time, and left unchanged, before the other is read.
func (m *MemoryPlan) apart(n *Node, a, b int) bool {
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

// Backward reports whether node i takes part in the backward pass: its output has a
// gradient, and it is not an activation behind the logits.
func (p *Plan) Backward(i int) bool {
	return p.Values[p.Values[p.Nodes[i].OutValue].Root].Grad && !p.Nodes[i].InLoss
}

// PostponedUntil returns the node in whose exchange node i can compute the gradient of its
// weights, or i if there is none. Only the last such layer before an exchange postpones its work.
func (p *Plan) PostponedUntil(i int) int {
	if !p.Nodes[i].Postpones() {
		return i
	}
	for j := i - 1; j >= p.Nets[p.Nodes[i].Net].From; j-- {
		switch n := &p.Nodes[j]; {
		case n.Alias || !p.Backward(j):
		case n.Postpones() || n.Spends: // a layer that spends may overwrite the input of node i
			return i
		case layer.Exchanges(&n.Fitted) > 0 && n.Factor > 0 && p.Values[p.Values[n.In[0]].Root].Grad:
			return j
		}
	}
	return i
}

// Postpones reports whether the node has work that can be postponed.
func (n *Node) Postpones() bool {
	_, ok := n.Layer.(layer.Postponer)
	return ok && n.Factor > 0
}

func (n *Node) saved() layer.Saved {
	l, ok := n.Layer.(layer.Saver)
	if !ok {
		return layer.SavesAll
	}
	return l.Saves(n.Factor > 0 || n.Masked) // the executor moves the input
}

func (n *Node) recomputable() bool {
	l, ok := n.Layer.(layer.Recomputer)
	return ok && l.Recomputes(n.Factor > 0)
}
