package nn

// catchUp does the postponed work, if there is any.
func (k *backprop) catchUp() {
	if p := &k.postponed; p.n != nil {
		p.n.Layer.(postponer).backwardWeights(&p.Pass)
		p.n = nil
	}
}
