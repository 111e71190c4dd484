package nn

// Latent is that of nn.Plan.
func (p *graphPlan) Latent() int {
	if v := p.latent(); v >= 0 {
		return p.values[v].size
	}
	return 0
}

// latent returns the value with nearly the distribution of normal numbers on which alone
// the output depends, or -1 if there is none.
func (p *graphPlan) latent() int {
	net := &p.nets[0]
	if p.recipe.Drawn {
		return net.input
	}
	for i := net.to - 1; i >= net.from; i-- {
		n := &p.nodes[i]
		if n.Drawn {
			return n.out
		}
		for _, v := range n.in {
			if !p.drawnBefore(i, v) {
				return -1
			}
		}
	}
	return -1
}

// drawnBefore reports whether value v is the last drawn value before node i, or follows
// it.
func (p *graphPlan) drawnBefore(i, v int) bool {
	for i--; i >= p.nets[0].from; i-- {
		if p.nodes[i].Drawn {
			return v >= p.nodes[i].out
		}
	}
	return false
}
