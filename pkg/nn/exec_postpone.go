package nn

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

// catchUp does the postponed work, if there is any.
func (k *backprop) catchUp() {
	if p := &k.postponed; p.n != nil {
		p.n.Layer.(postponer).backwardWeights(&p.Pass)
		p.n = nil
	}
}
