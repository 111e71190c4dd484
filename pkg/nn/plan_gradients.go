package nn

// writing is the way in which a node writes the gradient with respect to one of its inputs.
type writing int

const (
	writeNone   writing = iota // not at all: it is not needed
	writeFirst                 // in place, as the first
	writePassed                // by leaving the gradient of the output in its block
	writeAdd                   // in place, by adding
	writeSum                   // to a buffer of its own, which is added afterwards
)

// addLossGradients adds the gradients that the losses, or the recipe, write for a network.
func (m *memoryPlan) addLossGradients(net *planNetwork) {
	p := m.plan
	outputs := []int{net.logits}
	for _, h := range p.heads[1:] {
		outputs = append(outputs, h.logits)
	}
	for _, v := range outputs {
		if root := p.values[v].root; p.values[root].grad && p.chunked == nil {
			m.hold(root, m.add(p.values[root].size, m.lossTime()))
		}
	}
}

// addGradients adds the gradients that the backward pass of node i reads and writes. It returns
// the node in whose backward pass the work of node i ends: see postponer.
func (m *memoryPlan) addGradients(i int) (until int) {
	p, n, blocks, now := m.plan, &m.plan.nodes[i], &m.nodes[i], m.backwardTime(i)
	blocks.how, blocks.sums = make([]writing, len(n.in)), make([]*block, len(n.in))
	for j, v := range n.in {
		root := p.values[v].root
		if blocks.how[j] = m.write(n, j); blocks.how[j] == writeSum {
			blocks.sums[j] = m.add(p.values[root].size, now)
		}
		m.gradients[root].use(now)
	}
	dy := m.gradients[n.out]
	if dy == nil {
		return i
	}
	// In a shared block, the gradient would change before the postponed work has read it.
	until = i
	if dy.holders--; dy.holders == 0 {
		until = p.postponedUntil(i)
	}
	for j := i; j > until; j-- {
		m.nodes[j].pending = true
	}
	dy.use(m.backwardTime(until))
	return until
}

// hold puts the gradient of a value into a block.
func (m *memoryPlan) hold(root int, b *block) {
	m.gradients[root] = b
	b.holders++
}

// write decides how a node writes the gradient of one of its inputs.
func (m *memoryPlan) write(n *planNode, input int) writing {
	root := m.plan.values[n.in[input]].root
	switch v := &m.plan.values[root]; {
	case !v.grad:
		return writeNone
	case m.gradients[root] == nil && m.mayPass(n, input):
		m.hold(root, m.gradients[n.out])
		return writePassed
	case m.gradients[root] == nil:
		m.hold(root, m.add(v.size, m.backwardTime(n.number)))
		return writeFirst
	}
	if l, ok := n.Layer.(adder); ok && l.adds() {
		return writeAdd
	}
	return writeSum
}

// mayPass reports whether the gradient of an input can stay in the block of the output's
// gradient, which must hold nothing else. Two inputs can share the block if the gradient
// of one has been read for the last time, unchanged, before anything is added to the
// other.
func (m *memoryPlan) mayPass(n *planNode, input int) bool {
	l, ok := n.Layer.(passer)
	if !ok || !l.passes(input) {
		return false
	}
	p, holders := m.plan, m.gradients[n.out].holders
	for j := range input {
		if m.nodes[n.number].how[j] == writePassed {
			return holders == 2 && p.apart(n, p.values[n.in[input]].root, p.values[n.in[j]].root)
		}
	}
	return holders == 1
}

// apart reports whether, on the way back from n, the gradient of one of the two values is
// read for the last time, and left unchanged, before the other is read.
func (p *graphPlan) apart(n *planNode, a, b int) bool {
	if p.values[a].node < p.values[b].node {
		a, b = b, a
	}
	producer := p.values[a].node
	if a == b || producer < 0 || p.values[a].users != 1 {
		return false
	}
	l, ok := p.nodes[producer].Layer.(keeper)
	if !ok || !l.keepsDY() {
		return false
	}
	for _, before := range p.nodes[producer:n.number] {
		for _, v := range before.in {
			if !before.Alias && p.values[v].root == b {
				return false
			}
		}
	}
	return true
}

// backward reports whether node i takes part in the backward pass: its output has a
// gradient, and it is not an activation behind the logits.
func (p *graphPlan) backward(i int) bool {
	return p.values[p.values[p.nodes[i].out].root].grad && !p.nodes[i].inLoss
}

// postponedUntil returns the node in whose exchange node i can compute the gradient of its
// weights, or i if there is none. Only the last such layer before an exchange postpones its work.
func (p *graphPlan) postponedUntil(i int) int {
	if !p.nodes[i].postpones() {
		return i
	}
	for j := i - 1; j >= p.nets[p.nodes[i].net].from; j-- {
		switch n := &p.nodes[j]; {
		case n.Alias || !p.backward(j):
		case n.postpones() || n.Spends: // a layer that spends may overwrite the input of node i
			return i
		case exchanges(&n.Fitted) > 0 && n.factor > 0 && p.values[p.values[n.in[0]].root].grad:
			return j
		}
	}
	return i
}

// postpones reports whether the node has work that can be postponed.
func (n *planNode) postpones() bool {
	_, ok := n.Layer.(postponer)
	return ok && n.factor > 0
}

func (n *planNode) saved() saved {
	l, ok := n.Layer.(saver)
	if !ok {
		return savesAll
	}
	return l.saves(n.factor > 0 || n.masked) // Pass.onMaskedRows moves the input
}

func (n *planNode) recomputable() bool {
	l, ok := n.Layer.(recomputer)
	return ok && l.recomputes(n.factor > 0)
}
