package graph

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/quant"
)

// The gradient of an embedding table is 0 except in the rows that the batch looks up. A table that
// only embedding layers read can therefore have a sparse gradient, which holds just those rows: see
// sparseSums. That changes the cost of a step and not its result, unless the optimizer is lazy.

const (
	// MinSparse is the number of elements from which on a table is worth two more all-reduces.
	MinSparse = quant.BucketSize
	// minPerLookup is the number of elements that such a table has for each token of a batch, so
	// that the ids cost much less than a dense gradient.
	minPerLookup = 16
)

// LaneRecords returns the largest number of records in a lane.
func (p *Plan) LaneRecords() int {
	return cmp.Or((max(p.Spec.GlobalBatch, 0)+p.Spec.Lanes-1)/p.Spec.Lanes, defaultLaneRecords)
}

// Sparse reports whether the gradient holds only the rows that a batch looks up.
func (p *Param) Sparse() bool { return p.Lookups > 0 }

// Columns returns the number of elements in a row.
func (p *Param) Columns() int { return shapes.Size(p.Shape[1:]) }

// maxTouched returns the largest number of rows of a sparse table that a step can look up.
func (p *Plan) maxTouched(j int) int {
	return min(p.Params[j].Shape[0], p.Spec.Lanes*p.Params[j].Lookups)
}

// lookups returns how many rows of parameter j a lane can look up, or 0 if a layer other than
// embedding uses the parameter.
func (p *Plan) lookups(j int) (n int) {
	for i := p.Params[j].Node; i < len(p.Nodes); i++ {
		node := &p.Nodes[i]
		if !slices.Contains(node.ParamIndices, j) {
			continue
		}
		l, ok := node.Layer.(layer.Embedding)
		if !ok {
			return 0
		}
		n += p.LaneRecords() * node.Each * l.Each
	}
	return n
}

// placeSums chooses the sparse tables, and lays out the dense gradient of the other parameters.
func (p *Plan) placeSums() {
	for _, j := range p.Order {
		prm, n := &p.Params[j], p.lookups(j)
		large := p.Spec.GlobalBatch > 0 && prm.Size() >= max(MinSparse, minPerLookup*p.Spec.Lanes*n)
		if prm.Lazy = n > 0 && p.Network(j).Training.lazy; prm.Lazy || large {
			prm.Lookups = n
		}
		if !prm.Sparse() {
			prm.DenseAt = p.Dense
			p.Dense += prm.Size()
		}
	}
	for i := range p.Nets {
		net := &p.Nets[i]
		if net.Training.lazy && !slices.ContainsFunc(p.Order, func(j int) bool { return p.Params[j].Lazy && p.Network(j) == net }) {
			p.Warnings.Addf(net.Optimizer.Path+".lazy", "has no effect: it applies to trained embedding layers that are not tied to a dense layer, and there are none")
		}
	}
}

// Network returns the network that parameter j belongs to.
func (p *Plan) Network(j int) *Network { return &p.Nets[p.Nodes[p.Params[j].Node].Net] }

// Summed returns the largest number of elements in the gradient of parameter j.
func (p *Plan) Summed(j int) int {
	if prm := &p.Params[j]; prm.Sparse() {
		return p.maxTouched(j) * prm.Columns()
	}
	return p.Params[j].Size()
}

// SparseSize returns the largest number of elements in the gradients of all sparse tables.
func (p *Plan) SparseSize() (n int) {
	for _, j := range p.Order {
		if p.Params[j].Sparse() {
			n += p.Summed(j)
		}
	}
	return n
}

// Updated is that of nn.Plan.
func (p *Plan) Updated() int {
	n := p.Trained
	for _, j := range p.Order {
		if p.Params[j].Lazy {
			n -= p.Params[j].Size() - p.Summed(j)
		}
	}
	return n
}
