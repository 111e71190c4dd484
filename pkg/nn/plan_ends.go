package nn

// Ends is that of nn.Plan.
func (p *graphPlan) Ends() (input, output []string) {
	net := p.nets[0]
	names := func(n planNode) (names []string) {
		for _, i := range n.params {
			names = append(names, p.params[i].name)
		}
		for _, i := range n.buffers {
			names = append(names, p.buffers[i].name)
		}
		return names
	}
	plain := make([]bool, len(p.values)) // made of the input without parameters
	for v := range p.features {
		plain[v] = true
	}
	for _, n := range p.nodes[net.from:net.to] {
		reads := false
		for _, v := range n.in {
			reads = reads || plain[v]
		}
		if own := names(n); reads && len(own) > 0 {
			input = append(input, own...)
		} else {
			plain[n.out] = reads
		}
	}
	open := make([]bool, len(p.values)) // becomes the output without parameters
	for i := range p.heads {
		open[p.outputValue(i)] = true
	}
	for i := net.to - 1; i >= net.from; i-- {
		n := p.nodes[i]
		if own := names(n); open[n.out] && len(own) > 0 {
			output = append(own, output...)
		} else if open[n.out] {
			for _, v := range n.in {
				open[v] = true
			}
		}
	}
	return input, output
}
