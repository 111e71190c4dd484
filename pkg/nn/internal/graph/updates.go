package graph

import (
	"cmp"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/optim"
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

// Updates says how much of each parameter a step of a plan changes, and in which pieces.
type Updates struct{ *Plan }

// Updates returns the extent of the steps of the plan.
func (p *Plan) Updates() Updates { return Updates{p} }

// maxTouched returns the largest number of rows of a sparse table that a step can look up.
func (p Updates) maxTouched(j int) int {
	return min(p.Params[j].Shape[0], p.Spec.Lanes*p.Params[j].Lookups)
}

// Summed returns the largest number of elements in the gradient of parameter j.
func (p Updates) Summed(j int) int {
	if prm := &p.Params[j]; prm.Sparse() {
		return p.maxTouched(j) * prm.Columns()
	}
	return p.Params[j].Size()
}

// SparseSize returns the largest number of elements in the gradients of all sparse tables.
func (p Updates) SparseSize() (n int) {
	for _, j := range p.Order {
		if p.Params[j].Sparse() {
			n += p.Summed(j)
		}
	}
	return n
}

// Updated is that of nn.Plan.
func (p Updates) Updated() int {
	n := p.Trained
	for _, j := range p.Order {
		if p.Params[j].Lazy {
			n -= p.Params[j].Size() - p.Summed(j)
		}
	}
	return n
}

// updatePiece is the number of elements that a thread takes through all stages of an update while
// they are in its cache.
const updatePiece = 1 << 13

// WholeTensors reports whether the network's rule needs the gradient of a whole tensor at once.
func (n *Network) WholeTensors() bool {
	_, ok := n.Rule.(optim.LAMB)
	return ok
}

// PieceSize returns the number of elements in a full piece of parameter j.
func (p Updates) PieceSize(j int) int {
	prm, net, n := &p.Params[j], p.Network(j), updatePiece
	switch {
	case net.WholeTensors():
		n = prm.Size()
	case prm.Sparse() || net.Training.MaxNorm > 0 && len(prm.Shape) > 1: // whole rows
		n = max(n/prm.Columns(), 1) * prm.Columns()
	}
	return max(min(n, prm.Size()), 1)
}

// ScratchSize returns the number of floats in which a thread updates parameter j: a piece of the
// gradient, for a lazy table one of the weights and of every slot, and for Muon two to unpack the direction.
func (p Updates) ScratchSize(j int) int {
	switch {
	case p.Params[j].Lazy:
		return (2 + len(p.Rule(j).Slots())) * p.PieceSize(j)
	case p.Params[j].Matrices > 0:
		return 3 * p.PieceSize(j)
	}
	return p.PieceSize(j)
}
