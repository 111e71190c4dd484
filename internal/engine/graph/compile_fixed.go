package graph

import "github.com/lockstep-ml/lockstep/internal/engine/layer"

// findFixed finds the part of the model whose output can be cached between epochs. A layer is fixed if it computes the
// same output for a record in every epoch, as the leading frozen layers do. The values to cache, Plan.Edges, are the
// outputs of fixed layers that the rest of the model reads.
//
// Nothing is cached if no fixed layer multiplies matrices, because recomputing is then cheap. Nothing is cached either
// if one of the values has a variable length.
func (p compiler) findFixed() {
	net := &p.Nets[0]
	if p.Recipe.Drawn || net.InputGradient {
		return
	}
	p.Fixed = make([]bool, net.To)
	// fixed marks the values that are the same in every epoch. It is indexed by Value.Root.
	fixed := make([]bool, len(p.Values))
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
	clear(fixed[:len(p.Features)]) // The inputs come with every batch, so they need not be cached.
	// Find the values that are read by the losses or by layers whose output cannot be cached.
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

// findMaskedLayer marks the final dense layer of a sequence model, if only the loss reads its output. That layer can
// skip the positions that the target's mask excludes.
func (p compiler) findMaskedLayer() {
	if len(p.Heads) > 1 || p.Heads[0].Truth.Along == "" || !p.Recipe.Supervised {
		return
	}
	n := p.soleProducer(p.Values[p.Heads[0].Logits].Root)
	if n == nil || n.Sequence != layer.PerPosition || n.Extra > 0 || p.Values[p.Values[n.In[0]].Root].Node < 0 {
		return
	}
	d, ok := n.Layer.(layer.Dense)
	n.Masked = ok && d.Each == 1 && d.Linear()
}
