package nn

// passer is a layer that can leave the gradient with respect to some inputs in DY.
type passer interface{ passes(input int) bool }

// keeper is a layer whose Backward does not change DY.
type keeper interface{ keepsDY() bool }

// adder is a layer that can add its gradients to those already in DX: see Pass.adds.
type adder interface{ adds() bool }

// slots is a pool of gradient buffers. A gradient occupies one from the first layer that
// writes it until the layer that computed the value has read it. sizes are in elements
// per record.
type slots struct {
	sizes []int
	free  []int
}

// take returns a free slot for n elements: the smallest that fits, otherwise the largest,
// enlarged, or a new one.
func (s *slots) take(n int) int {
	best := -1
	for i, slot := range s.free {
		if best < 0 || better(s.sizes[slot], s.sizes[s.free[best]], n) {
			best = i
		}
	}
	if best < 0 {
		s.sizes = append(s.sizes, n)
		return len(s.sizes) - 1
	}
	slot := s.free[best]
	s.free = append(s.free[:best], s.free[best+1:]...)
	s.sizes[slot] = max(s.sizes[slot], n)
	return slot
}

// better reports whether a slot of size a suits n elements better than one of size b.
func better(a, b, n int) bool {
	if (a >= n) != (b >= n) {
		return a >= n
	}
	if a >= n {
		return a < b
	}
	return a > b
}

// writing says how a node writes the gradient with respect to one of its inputs.
type writing int

const (
	writeNone   writing = iota // not at all: it is not needed
	writeFirst                 // in place, as the first
	writePassed                // by leaving the gradient of the output in its slot
	writeAdd                   // in place, by adding
	writeSum                   // to a buffer of its own, which is added afterwards
)

// placement assigns gradients to slots, and says how every node writes the gradients of
// its inputs.
type placement struct {
	slots   slots
	holders []int       // per slot: number of values whose gradient is in it
	value   []int       // slot per root value, -1 without gradient
	how     [][]writing // per node and input
	sums    []int       // sizes of the buffers for writeSum, by input
	pending []bool      // per node: postponed work may remain after its backward pass
}

// placeGradients walks the nodes backwards and assigns every gradient a slot for its
// lifetime.
func (p *Plan) placeGradients() placement {
	pl := placement{value: make([]int, len(p.values)), how: make([][]writing, len(p.nodes)), pending: make([]bool, len(p.nodes))}
	for i := range pl.value {
		pl.value[i] = -1
	}
	for i := range p.nets {
		pl.place(p, &p.nets[i])
	}
	return pl
}

// place places the gradients of one network. Networks share no slots, because recipes
// copy gradients between them.
func (pl *placement) place(p *Plan, net *planNetwork) {
	pl.slots.free = nil
	outputs := []int{net.logits}
	for _, h := range p.heads[1:] {
		outputs = append(outputs, h.logits)
	}
	for _, v := range outputs {
		if root := p.values[v].root; p.values[root].grad {
			pl.hold(root, pl.slots.take(p.values[root].size))
		}
	}
	kept := -1 // the slot that postponed work reads
	for i := net.to - 1; i >= net.from; i-- {
		n := p.nodes[i]
		pl.how[i] = make([]writing, len(n.in))
		if n.Alias || !p.backward(i) {
			continue
		}
		for j := range n.in {
			pl.how[i][j] = pl.write(p, i, j)
		}
		slot := pl.value[n.out]
		// In a shared slot, the gradient would change before the postponed work has read it.
		if until := p.postponedUntil(i); until < i && slot >= 0 && pl.holders[slot] == 1 {
			for j := i; j > until; j-- {
				pl.pending[j] = true
			}
			kept = slot
			continue
		}
		if !pl.pending[i] {
			pl.release(kept)
			kept = -1
		}
		pl.release(slot)
	}
}

// release takes a gradient out of a slot, which may be -1 for none.
func (pl *placement) release(slot int) {
	if slot < 0 {
		return
	}
	if pl.holders[slot]--; pl.holders[slot] == 0 {
		pl.slots.free = append(pl.slots.free, slot)
	}
}

// hold puts the gradient of a value into a slot.
func (pl *placement) hold(root, slot int) {
	pl.value[root] = slot
	for len(pl.holders) <= slot {
		pl.holders = append(pl.holders, 0)
	}
	pl.holders[slot]++
}

// write decides how node i writes the gradient of one of its inputs.
func (pl *placement) write(p *Plan, i, input int) writing {
	n := &p.nodes[i]
	root := p.values[n.in[input]].root
	size := p.values[root].size
	switch {
	case !p.values[root].grad:
		return writeNone
	case pl.value[root] < 0 && pl.mayPass(p, n, input):
		pl.hold(root, pl.value[n.out])
		return writePassed
	case pl.value[root] < 0:
		pl.hold(root, pl.slots.take(size))
		return writeFirst
	}
	if l, ok := n.Layer.(adder); ok && l.adds() {
		return writeAdd
	}
	for len(pl.sums) <= input {
		pl.sums = append(pl.sums, 0)
	}
	pl.sums[input] = max(pl.sums[input], size)
	return writeSum
}

// mayPass reports whether the gradient of an input can stay in the slot of the output's
// gradient, which must hold nothing else. Two inputs can share the slot if the gradient
// of one has been read for the last time, unchanged, before anything is added to the
// other.
func (pl *placement) mayPass(p *Plan, n *planNode, input int) bool {
	l, ok := n.Layer.(passer)
	if !ok || !l.passes(input) {
		return false
	}
	holders := pl.holders[pl.value[n.out]]
	for j := range input {
		if pl.how[n.number][j] == writePassed {
			return holders == 2 && p.apart(n, p.values[n.in[input]].root, p.values[n.in[j]].root)
		}
	}
	return holders == 1
}

// apart reports whether, on the way back from n, the gradient of one of the two values is
// read for the last time, and left unchanged, before the other is read.
func (p *Plan) apart(n *planNode, a, b int) bool {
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
func (p *Plan) backward(i int) bool {
	return p.values[p.values[p.nodes[i].out].root].grad && !p.nodes[i].inLoss
}
