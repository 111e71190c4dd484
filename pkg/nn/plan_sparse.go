package nn

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/quant"
)

// The gradient of an embedding table is 0 except in the rows that the batch looks up. A table that
// only embedding layers read can therefore have a sparse gradient, which holds just those rows: see
// sparseSums. That changes the cost of a step and not its result, unless the optimizer is lazy.

const (
	// minSparse is the number of elements from which on a table is worth two more all-reduces.
	minSparse = quant.BucketSize
	// minPerLookup is the number of elements that such a table has for each token of a batch, so
	// that the ids cost much less than a dense gradient.
	minPerLookup = 16
)

// laneRecords returns the largest number of records in a lane.
func (p *graphPlan) laneRecords() int {
	return cmp.Or((max(p.spec.GlobalBatch, 0)+p.spec.Lanes-1)/p.spec.Lanes, defaultLaneRecords)
}

// sparse reports whether the gradient holds only the rows that a batch looks up.
func (p *planParam) sparse() bool { return p.lookups > 0 }

// columns returns the number of elements in a row.
func (p *planParam) columns() int { return shapes.Size(p.Shape[1:]) }

// maxTouched returns the largest number of rows of a sparse table that a step can look up.
func (p *graphPlan) maxTouched(j int) int {
	return min(p.params[j].Shape[0], p.spec.Lanes*p.params[j].lookups)
}

// lookups returns how many rows of parameter j a lane can look up, or 0 if a layer other than
// embedding uses the parameter.
func (p *graphPlan) lookups(j int) (n int) {
	for i := p.params[j].node; i < len(p.nodes); i++ {
		node := &p.nodes[i]
		if !slices.Contains(node.params, j) {
			continue
		}
		l, ok := node.Layer.(embedding)
		if !ok {
			return 0
		}
		n += p.laneRecords() * node.each * l.each
	}
	return n
}

// placeSums chooses the sparse tables, and lays out the dense gradient of the other parameters. With
// local steps that has room for the tables too, because the outer gradient is dense.
func (p *graphPlan) placeSums() {
	for _, j := range p.order {
		prm, n := &p.params[j], p.lookups(j)
		large := p.spec.GlobalBatch > 0 && prm.Size() >= max(minSparse, minPerLookup*p.spec.Lanes*n)
		if prm.lazy = n > 0 && p.network(j).training.lazy; prm.lazy || large {
			prm.lookups = n
		}
		if !prm.sparse() || p.local.steps > 0 {
			prm.denseAt = p.dense
			p.dense += prm.Size()
		}
	}
	for i := range p.nets {
		net := &p.nets[i]
		if net.training.lazy && !slices.ContainsFunc(p.order, func(j int) bool { return p.params[j].lazy && p.network(j) == net }) {
			p.warnings.addf(net.Optimizer.Path+".lazy", "has no effect: it applies to trained embedding layers that are not tied to a dense layer, and there are none")
		}
	}
}

// network returns the network that parameter j belongs to.
func (p *graphPlan) network(j int) *planNetwork { return &p.nets[p.nodes[p.params[j].node].net] }

// summed returns the largest number of elements in the gradient of parameter j.
func (p *graphPlan) summed(j int) int {
	if prm := &p.params[j]; prm.sparse() {
		return p.maxTouched(j) * prm.columns()
	}
	return p.params[j].Size()
}

// sparseSize returns the largest number of elements in the gradients of all sparse tables.
func (p *graphPlan) sparseSize() (n int) {
	for _, j := range p.order {
		if p.params[j].sparse() {
			n += p.summed(j)
		}
	}
	return n
}

// Updated is that of nn.Plan.
func (p *graphPlan) Updated() int {
	n := p.trained
	for _, j := range p.order {
		if p.params[j].lazy {
			n -= p.params[j].Size() - p.summed(j)
		}
	}
	return n
}
