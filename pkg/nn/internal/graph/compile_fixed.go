package graph

import "github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"

// findFixed finds the fixed layers of the model, which compute the same for a record in
// every epoch, and the values that other layers read from them. It keeps no values if no
// fixed layer multiplies matrices, because recomputing them is then cheap, or if one has
// a variable length.
func (p compiler) findFixed() {
	net := &p.Nets[0]
	if p.Recipe.Drawn || net.InputGradient {
		return
	}
	p.Fixed = make([]bool, net.To)
	fixed := make([]bool, len(p.Values)) // by root
	for v := range p.Features {
		fixed[v] = true
	}
	work := 0
	for i, n := range p.Nodes[:net.To] {
		is := !n.Random && !n.Loss && (len(n.ParamIndices) == 0 || n.Factor == 0) && !n.InLoss
		for _, v := range n.In {
			is = is && fixed[p.Values[v].Root]
		}
		if n.Alias {
			is = fixed[p.Values[n.OutValue].Root]
		}
		p.Fixed[i], fixed[p.Values[n.OutValue].Root] = is, is
		if is {
			work += n.MACs
		}
	}
	clear(fixed[:len(p.Features)]) // the record itself needs no copy
	read := make([]bool, len(p.Values))
	read[p.Values[net.Logits].Root], read[p.Values[net.Output].Root] = true, true
	for _, h := range p.Heads[1:] {
		read[p.Values[h.Logits].Root], read[p.Values[h.Value].Root] = true, true
	}
	for i, n := range p.Nodes[:net.To] {
		for _, v := range n.In {
			read[p.Values[v].Root] = read[p.Values[v].Root] || !p.Fixed[i]
		}
	}
	for v, is := range fixed {
		if is && read[v] && work > 0 {
			if p.Values[v].Variable {
				p.Edges, p.FeatureSize = nil, 0
				return
			}
			p.Edges = append(p.Edges, v)
			p.FeatureSize += p.Values[v].Size
		}
	}
}

// findMaskedLayer marks the dense layer whose positions only the loss reads, if there is one.
func (p compiler) findMaskedLayer() {
	if len(p.Heads) > 1 || p.Heads[0].Truth.Along == "" || !p.Recipe.Supervised {
		return
	}
	n := p.only(p.Values[p.Heads[0].Logits].Root)
	if n == nil || n.Sequence != layer.PerPosition || n.Extra > 0 || p.Values[p.Values[n.In[0]].Root].Node < 0 {
		return
	}
	d, ok := n.Layer.(layer.Dense)
	n.Masked = ok && d.Each == 1 && d.Linear()
}
