package nn

// postponer is a layer that can compute the gradient of its weights after Backward has returned.
// The rest of the backward pass does not need that gradient, so it can fill the time in which
// the next layer waits for an exchange between the ranks:
//
//	rank   |- conv: dx -|- norm: sums -|- conv: dw ---|- norm: dx -|
//	ring                               |- exchange -|
//
// The layer's X and DY keep their memory until then. No bit changes.
type postponer interface {
	// backwardWeights adds to the gradient of the weights. It reads only X and DY.
	backwardWeights(p *Pass)
}

// postponedUntil returns the node in whose exchange node i can compute the gradient of its
// weights, or i if there is none. Only the last such layer before an exchange postpones its work.
func (p *Plan) postponedUntil(i int) int {
	if !p.nodes[i].postpones() {
		return i
	}
	for j := i - 1; j >= p.nets[p.nodes[i].net].from; j-- {
		switch n := &p.nodes[j]; {
		case n.Alias || !p.backward(j):
		case n.postpones() || n.Spends: // a layer that spends may overwrite the input of node i
			return i
		case n.shared > 0 && n.factor > 0 && p.values[p.values[n.in[0]].root].grad:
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

// postpone reports whether the trainer will call the layer's backwardWeights later. Otherwise the
// layer calls it now, as a frozen one does while the work of another is pending.
func (p *Pass) postpone() bool {
	k := p.e.back
	if !p.unit.pending || !p.n.postpones() || k.share == nil {
		return false
	}
	k.postponed = *p
	return true
}

// catchUp does the postponed work, if there is any.
func (k *backprop) catchUp() {
	if p := &k.postponed; p.n != nil {
		p.n.Layer.(postponer).backwardWeights(p)
		p.n = nil
	}
}
