package graph

// Latent returns the size of the model's latent space, or 0 if the model cannot generate records.
func (p *Plan) Latent() int {
	if v := p.LatentValue(); v >= 0 {
		return p.Values[v].Size
	}
	return 0
}

// LatentValue returns the index of the model's latent code, or -1 if it has none. The latent code is a value that is
// roughly normally distributed, and that alone determines the output.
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

// drawnBefore reports whether value v is the output of the last sampling layer before node i, or is computed after that
// layer.
func (p *Plan) drawnBefore(i, v int) bool {
	for i--; i >= p.Nets[0].From; i-- {
		if p.Nodes[i].Drawn {
			return v >= p.Nodes[i].OutValue
		}
	}
	return false
}
