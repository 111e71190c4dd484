package graph

// Latent is that of nn.Plan.
func (p *Plan) Latent() int {
	if v := p.LatentValue(); v >= 0 {
		return p.Values[v].Size
	}
	return 0
}

// LatentValue returns the value with nearly the distribution of normal numbers on which alone
// the output depends, or -1 if there is none.
func (p *Plan) LatentValue() int {
	net := &p.Nets[0]
	if p.Recipe.Drawn {
		return net.InputValue
	}
	for i := net.To - 1; i >= net.From; i-- {
		n := &p.Nodes[i]
		if n.Drawn {
			return n.OutValue
		}
		for _, v := range n.In {
			if !p.drawnBefore(i, v) {
				return -1
			}
		}
	}
	return -1
}

// drawnBefore reports whether value v is the last drawn value before node i, or follows
// it.
func (p *Plan) drawnBefore(i, v int) bool {
	for i--; i >= p.Nets[0].From; i-- {
		if p.Nodes[i].Drawn {
			return v >= p.Nodes[i].OutValue
		}
	}
	return false
}
