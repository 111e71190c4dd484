package graph

// Ends implements nn.Plan.Ends. It returns the names of the tensors of the first and of the last layers that have
// parameters.
func (p *Plan) Ends() (input, output []string) {
	net := p.Nets[0]
	names := func(n Node) (names []string) {
		for _, i := range n.ParamIndices {
			names = append(names, p.Params[i].FullName)
		}
		for _, i := range n.BufferIndices {
			names = append(names, p.Buffers[i].FullName)
		}
		return names
	}
	// plain marks the values that the input reaches without passing through a layer with parameters.
	plain := make([]bool, len(p.Values))
	for v := range p.Features {
		plain[v] = true
	}
	for _, n := range p.Nodes[net.From:net.To] {
		reads := false
		for _, v := range n.In {
			reads = reads || plain[v]
		}
		if own := names(n); reads && len(own) > 0 {
			input = append(input, own...)
		} else {
			plain[n.OutValue] = reads
		}
	}
	// open marks the values that reach the model's output without passing through a layer with parameters.
	open := make([]bool, len(p.Values))
	for i := range p.Heads {
		open[p.OutputValue(i)] = true
	}
	for i := net.To - 1; i >= net.From; i-- {
		n := p.Nodes[i]
		if own := names(n); open[n.OutValue] && len(own) > 0 {
			output = append(own, output...)
		} else if open[n.OutValue] {
			for _, v := range n.In {
				open[v] = true
			}
		}
	}
	return input, output
}
