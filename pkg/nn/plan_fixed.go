package nn

// findFixed finds the fixed layers of the model, which compute the same for a record in
// every epoch, and the values that other layers read from them. It keeps no values if no
// fixed layer multiplies matrices, because recomputing them is then cheap, or if one has
// a variable length.
func (p *graphPlan) findFixed() {
	net := &p.nets[0]
	if p.recipe.Drawn || net.InputGradient {
		return
	}
	p.fixed = make([]bool, net.to)
	fixed := make([]bool, len(p.values)) // by root
	for v := range p.features {
		fixed[v] = true
	}
	work := 0
	for i, n := range p.nodes[:net.to] {
		is := !n.Random && !n.Loss && (len(n.params) == 0 || n.factor == 0) && !n.inLoss
		for _, v := range n.in {
			is = is && fixed[p.values[v].root]
		}
		if n.Alias {
			is = fixed[p.values[n.out].root]
		}
		p.fixed[i], fixed[p.values[n.out].root] = is, is
		if is {
			work += n.MACs
		}
	}
	clear(fixed[:len(p.features)]) // the record itself needs no copy
	read := make([]bool, len(p.values))
	read[p.values[net.logits].root], read[p.values[net.output].root] = true, true
	for _, h := range p.heads[1:] {
		read[p.values[h.logits].root], read[p.values[h.output].root] = true, true
	}
	for i, n := range p.nodes[:net.to] {
		for _, v := range n.in {
			read[p.values[v].root] = read[p.values[v].root] || !p.fixed[i]
		}
	}
	for v, is := range fixed {
		if is && read[v] && work > 0 {
			if p.values[v].Variable {
				p.edges, p.featureSize = nil, 0
				return
			}
			p.edges = append(p.edges, v)
			p.featureSize += p.values[v].size
		}
	}
}
