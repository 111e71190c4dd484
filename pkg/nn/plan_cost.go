package nn

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/cost"
)

// Cost is that of nn.Plan.
func (p *graphPlan) Cost(lengths map[string]float64) cost.Network {
	var c cost.Network
	for i := range p.nodes {
		n := &p.nodes[i]
		if n.Alias {
			continue
		}
		forward, backward := p.nodeCost(n, lengths)
		if p.featureSize > 0 && i < len(p.fixed) && p.fixed[i] {
			c.Cached += forward
			continue
		}
		c.Forward, c.Kernels = c.Forward+forward, c.Kernels+1
		if p.backward(i) {
			c.Backward, c.Kernels = c.Backward+backward, c.Kernels+2
		}
		if exchanges(&n.Fitted) > 0 && n.factor > 0 {
			c.Exchanges += 2
		}
	}
	p.addParameterCost(&c, lengths)
	return c
}

// fill returns the mean length of a value as a fraction of its maximum.
func (p *graphPlan) fill(v int, lengths map[string]float64) float64 {
	value := &p.values[v]
	if !value.Variable {
		return 1
	}
	if mean, ok := lengths[p.features[value.feature].Name]; ok {
		return min(mean/float64(value.Shape[0]), 1)
	}
	return 1
}

// nodeCost returns the operations per record of a layer's forward and backward pass.
func (p *graphPlan) nodeCost(n *planNode, lengths map[string]float64) (forward, backward float64) {
	fill := p.fill(n.in[0], lengths)
	product := float64(cost.PerMultiplyAdd * float64(n.each) * float64(n.MACs) * fill)
	elements := float64(cost.PerElement * float64(p.values[n.out].size) * p.fill(n.out, lengths))
	gradients := 0.0 // matrix products in the backward pass
	if slices.ContainsFunc(n.in, func(v int) bool { return p.values[p.values[v].root].grad }) {
		gradients++
	}
	if n.factor > 0 {
		gradients++
	}
	switch l := n.Layer.(type) {
	case sdpa: // quadratic in the length; the backward pass recomputes the probabilities
		if product, gradients = float64(product*fill), 2.5; l.causal {
			product = float64(product / 2)
		}
	case lora: // the weight is frozen, and the adapter small
		gradients = max(gradients-1, 0)
	case conv:
		product = float64(product * l.relativeCost())
	}
	passes := float64(p.nets[n.net].passes())
	return float64(passes * (product + elements)), float64(passes * (float64(gradients*product) + elements))
}

// addParameterCost adds what depends on the parameters: gradients, all-reduce and update.
func (p *graphPlan) addParameterCost(c *cost.Network, lengths map[string]float64) {
	var summed, update, slots float64
	for _, j := range p.order {
		prm := &p.params[j]
		size, kept := float64(prm.Size()), float64(len(p.network(j).rule.Slots()))
		touched := size
		if prm.sparse() {
			rows := float64(p.spec.Lanes*prm.lookups) * p.fill(p.nodes[prm.node].in[0], lengths)
			touched = min(size, float64(rows*float64(prm.columns())))
		} else {
			c.PerLane += float64(cost.PerLaneGradient * size)
		}
		summed, slots = summed+touched, slots+float64(kept*size)
		if prm.lazy {
			size = touched
		}
		update += float64(cost.PerUpdate * (1 + kept) * size)
	}
	if p.sparseSize() > 0 {
		c.Exchanges += 2
	}
	c.Update, c.Bytes = update, summed*float64(p.spec.sumBits())/8
	c.StateBytes = 4 * (float64(p.trained+p.bufferSize) + slots)
	if p.local.steps > 0 {
		moments, roots := p.exchangedState()
		c.PerLane, c.Exchanges = c.PerLane+update, 1
		c.Bytes = float64(float64(p.trained+moments)*float64(p.spec.sumBits())/8) + float64(4*roots)
	}
}
