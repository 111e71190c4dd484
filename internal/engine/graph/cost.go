package graph

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// costModel counts the operations and the traffic of a training step. lengths maps the name of each input of variable
// length to its mean length.
type costModel struct {
	*Plan
	lengths map[string]float64
}

// Cost implements nn.Plan.Cost. It counts the operations and the traffic of a step, for time estimates.
func (p *Plan) Cost(lengths map[string]float64) cost.Network {
	c := costModel{p, lengths}.total()
	if p.Prefix != nil {
		p.addPrefixCost(&c)
	}
	return c
}

func (p costModel) total() cost.Network {
	var c cost.Network
	recomputed := p.recomputedProducts()
	for i := range p.Nodes {
		n := &p.Nodes[i]
		// A fused gate counts as a layer of its own, because the defaults that earlier releases chose depend on that.
		if n.Alias && !n.gates {
			continue
		}
		forward, backward := p.nodeCost(n)
		outliers := p.outlierProduct(n)
		forward += outliers
		if p.Values[p.Values[n.In[0]].Root].Grad {
			backward += outliers
		}

		passes := 1 // the number of times that the node's forward pass runs
		if recomputed[i] {
			passes, backward = 2, backward+forward
		}
		// Count separately the operations that run in int8, so that the estimate can apply their speedup.
		switch frozen := p.Precision().inInt8(n); {
		case frozen && p.Precision().MixesInt8(n) && !p.Params[n.ParamIndices[0]].filters:
			c.Int8Mixed += p.weightProducts(n, passes)
		case frozen:
			c.Int8 += p.weightProducts(n, passes)
		case n.Mixed:
			products, factor := p.mixedProducts(n)
			c.Mixed, backward = c.Mixed+float64(factor*products), backward+float64((factor-1)*products)
		}
		// The output of a leading frozen layer can be cached between epochs, so its work is counted separately.
		if p.FeatureSize > 0 && i < len(p.Fixed) && p.Fixed[i] {
			c.Cached += forward
			continue
		}
		c.Forward, c.Kernels = c.Forward+forward, c.Kernels+1
		if p.Backward(i) {
			c.Backward, c.Kernels = c.Backward+backward, c.Kernels+2
		}
		if layer.Exchanges(&n.Fitted) > 0 && n.Factor > 0 {
			c.Exchanges += 2
			c.ExchangeBytes += float64(2 * 4 * layer.ExchangedWords(&n.Fitted, p.Spec.Lanes))
		}
	}
	p.addParameterCost(&c)
	return c
}

// recomputedProducts returns the LoRA nodes whose output the backward pass recomputes to save memory.
func (p costModel) recomputedProducts() map[int]bool {
	if !p.Spec.Int8 {
		return nil
	}
	nodes := map[int]bool{}
	for _, reader := range p.trainingMemory().Nodes {
		for _, i := range reader.Recompute {
			_, nodes[i] = p.Nodes[i].Layer.(layer.LoRA)
		}
	}
	return nodes
}

// fill returns the mean length of the sequence v in the graph, as a fraction of its maximum length.
func (p costModel) fill(v int) float64 {
	value := &p.Values[v]
	if !value.Variable {
		return 1
	}
	if mean, ok := p.lengths[p.Features[value.Feature].Name]; ok {
		return min(mean/float64(p.Features[value.Feature].Shape[0]), 1)
	}
	return 1
}

// multiplied returns how many positions of a sequence a layer multiplies by its weights on average, as a fraction of
// the maximum length.
//
// Unless Spec.SkipUnreadPositions is set, a layer that computes only the first position is counted as if it computed
// all positions. Earlier releases counted that way, and the defaults that they chose for jobs depend on it.
func (p costModel) multiplied(n *Node) float64 {
	if n.FirstOnly && p.Spec.SkipUnreadPositions {
		return 1 / float64(p.Values[n.In[0]].Shape[0])
	}
	return p.fill(n.In[0])
}

// nodeCost returns the operations per record of a layer's forward and backward pass.
func (p costModel) nodeCost(n *Node) (forward, backward float64) {
	fill := p.multiplied(n)
	product := float64(cost.PerMultiplyAdd * float64(n.Each) * float64(n.MACs) * fill)
	elements := float64(cost.PerElement * float64(p.Values[n.OutValue].Size) * p.fill(n.OutValue))
	gradients := 0.0 // the number of matrix products in the backward pass, per product of the forward pass
	if slices.ContainsFunc(n.In, func(v int) bool { return p.Values[p.Values[v].Root].Grad }) {
		gradients++
	}
	if n.Factor > 0 {
		gradients++
	}
	switch l := n.Layer.(type) {
	case layer.SDPA: // The backward pass of attention also recomputes the attention probabilities.
		product, gradients = float64(product*l.Seen(fill)), 2.5
	case layer.DeltaRule: // The backward pass of the delta rule also recomputes the forward pass, nearly twice.
		gradients = 3.5
	case layer.LoRA: // The main weight is frozen and the adapter is small, so count no weight gradient.
		gradients = max(gradients-1, 0)
	case interface{ RelativeCost() float64 }:
		if !p.Precision().byTaps(n) { // In int8, every convolution costs as much as a dense layer.
			product = float64(product * l.RelativeCost())
		}
	}
	passes := float64(p.Nets[n.Net].Runs())
	return float64(passes * (product + elements)), float64(passes * (float64(gradients*product) + elements))
}

// weightProducts returns the number of operations that a node spends multiplying by its weights, which is the part of
// its cost that int8 speeds up. The argument products is the number of matrix products to count. One more product is
// counted if the node's input needs a gradient.
func (p costModel) weightProducts(n *Node, products int) float64 {
	if p.Values[p.Values[n.In[0]].Root].Grad {
		products++
	}
	macs := float64(n.MACs)
	switch l := n.Layer.(type) {
	// In an attention layer, only the projections use int8. Subtract the work of the attention itself, which stays in
	// float32.
	case interface{ Inner() layer.SDPA }:
		macs -= float64(2 * l.Inner().Steps * p.Values[n.OutValue].Size)
	// Leave out the work of the LoRA adapter, because it stays in float32. nodeCost does not count that work
	// separately. The adapter needs three matrix products where the frozen weight needs two, hence the factor 1.5.
	case layer.LoRA:
		adapter := 0
		for _, j := range n.ParamIndices[len(n.ParamIndices)-2:] {
			adapter += p.Params[j].Size()
		}
		macs = float64(macs * macs / (macs + float64(1.5*float64(adapter))))
	}
	return float64(cost.PerQuantizable * float64(products*p.Nets[n.Net].Runs()) * float64(n.Each) * macs * p.multiplied(n))
}

// outlierProduct returns the extra operations per record that an int8 layer spends in its forward pass on computing its
// largest input channels (outliers) in float32. It spends the same amount on the gradient of its input.
func (p costModel) outlierProduct(n *Node) float64 {
	if !p.Spec.OutlierChannels || !p.Recipe.Supervised {
		return 0
	}

	outputs := 0
	for i, j := range n.ParamIndices {
		if prm := &p.Params[j]; prm.wide() && (n.Mixed || prm.Int8) {
			outputs += layer.MixedRows(n.Params[i]) * prm.Shape[0]
		}
	}
	return float64(cost.PerOutlier * outlierChannels * float64(outputs) * float64(n.Each) * p.multiplied(n))
}

// perMixedWeight returns the cost, in operations per step, of quantizing one trained weight for mixed precision.
func (p costModel) perMixedWeight() float64 {
	if p.Spec.OutlierChannels {
		return cost.PerMixedWeight
	}
	return cost.PerMixedWeight07
}

// mixedProducts returns the number of operations that a mixed-precision node runs in int8. It also returns the time per
// operation, relative to the reference layer on which the speedup of int8 is measured.
func (p costModel) mixedProducts(n *Node) (products, factor float64) {
	prm := &p.Params[n.ParamIndices[0]]
	products = p.weightProducts(n, 1)
	if n.MixedLanes || prm.filters {
		products = p.weightProducts(n, 2)
	}
	if p.Precision().byTaps(n) { // Each tap scales its sums, but the taps share the quantized pixels.
		return products, cost.MixedTime(prm.Shape[1], prm.Size()/prm.Shape[1])
	}
	return products, cost.MixedTime(prm.Size()/prm.Shape[0], prm.Shape[0])
}

// addParameterCost adds the costs that grow with the number of parameters and not with the batch: converting gradients
// to integers, the all-reduce and the update.
func (p costModel) addParameterCost(c *cost.Network) {
	for j := range p.Params {
		if prm := &p.Params[j]; prm.Shared && p.Start[prm.FullName].BF16 != nil {
			c.BF16 += int64(prm.Size())
		}
	}
	var summed, update, slots float64
	for _, j := range p.Order {
		prm := &p.Params[j]
		size, kept := float64(prm.Size()), float64(len(p.Rule(j).Slots()))
		touched := p.touched(j, 1)
		if !prm.Sparse() {
			c.PerLane += float64(cost.PerLaneGradient * size)
		}
		summed, slots = summed+touched, slots+float64(kept*size)
		if prm.Lazy {
			size = touched
		}
		update += float64(cost.PerUpdate * (1 + kept) * size)
	}
	if p.Updates().SparseSize() > 0 {
		c.Exchanges += 2
	}
	each := cost.Bits(p.Spec.SumBits(), p.Spec.Lanes) / 8
	c.Update, c.Bytes = update+float64(p.perMixedWeight()*float64(p.Precision().MixedWeights())), summed*each
	c.StateBytes = 4 * (float64(p.Trained+p.BufferSize) + slots)
	p.addDirectionCost(c)
	if p.Local.Steps > 0 {
		p.addRoundCost(c)
	} else if p.Spec.Quantized() {
		c.Packed = summed
	}
}

// addDirectionCost adds the cost of Muon's Newton-Schulz iterations. If several networks take turns, each counts with
// the fraction of the steps that update it.
func (p costModel) addDirectionCost(c *cost.Network) {
	d, turns := p.Directions(), p.Recipe.Alternation
	for n := range p.Nets {
		often := 1.0
		if len(turns) > 0 {
			often = float64(len(slices.DeleteFunc(slices.Clone(turns), func(of int) bool { return of != n }))) / float64(len(turns))
		}
		for _, j := range d.Of(n) {
			size := float64(often * float64(p.Params[j].Size()))
			work := float64(often*cost.PerMultiplyAdd*d.Work(j)) + float64(cost.PerDirection*size)
			c.Update += float64(cost.PerUpdate * size) // the cost of unpacking the update
			if p.Local.Steps > 0 {
				c.PerLane += work
				continue
			}
			c.Divided, c.Indivisible = c.Divided+work, max(c.Indivisible, work)
			c.GatherBytes += float64(often * float64(4*d.Words(j)))
		}
	}
}

// touched returns the largest number of elements of parameter j that can get a gradient within the given number of
// steps. That is less than its size only for a sparse embedding table.
func (p costModel) touched(j, steps int) float64 {
	prm := &p.Params[j]
	if !prm.Sparse() {
		return float64(prm.Size())
	}
	rows := float64(steps*p.Spec.Lanes*prm.Lookups) * p.fill(p.Nodes[prm.Node].In[0])
	return min(float64(prm.Size()), float64(rows*float64(prm.Columns())))
}

// addRoundCost adjusts c for a job with local steps, which communicates once per round of steps instead of once per
// step.
func (p costModel) addRoundCost(c *cost.Network) {
	moments, roots := p.Rounds().exchangedState()
	sent, l := float64(p.Trained+moments), p.Local
	c.PerLane += c.Update
	// The ranks first exchange the magnitudes of each replica's parameter changes and optimizer state.
	c.Exchanges, c.ExchangeBytes = 1, float64(4*p.Spec.Lanes*2*len(p.Params))
	// The optimizer state may have to be sent separately from the parameter changes.
	if !l.Restart || p.Rounds().RoundBits() == 0 {
		c.Exchanges++
	}
	if l.Restart {
		// The parameters count twice, because the outer optimizer keeps a momentum for each.
		sent, c.StateBytes = 0, float64(4*(2*p.Trained+p.BufferSize+roots))
		for _, j := range p.Order {
			sent += p.touched(j, l.Steps)
		}
	}
	c.Bytes, c.Packed = float64(sent*cost.Bits(p.Spec.SumBits(), p.Spec.Lanes)/8)+float64(4*roots), 0
	if p.Rounds().RoundBits() > 0 {
		c.Packed = sent
	}
}
