package graph

import (
	"cmp"

	"github.com/lockstep-ml/lockstep/internal/engine/optim"
	"github.com/lockstep-ml/lockstep/internal/engine/quant"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// The gradient of an embedding table is zero except in the rows that the batch looks up. A table that only embedding
// layers read can therefore have a sparse gradient, which holds just those rows (see sparseSums in package training).
// That makes a step cheaper, and does not change its result unless the optimizer is lazy.

const (
	// MinSparse is the smallest number of elements for which a table gets a sparse gradient. For smaller tables, the
	// savings are not worth the two additional all-reduces.
	MinSparse = quant.BucketSize
	// minPerLookup decides whether an embedding table is large enough for a sparse gradient. The table must have at
	// least this many elements for each id that a batch looks up. Exchanging the ids then costs much less than
	// exchanging a dense gradient.
	minPerLookup = 16
)

// LaneRecords returns the largest number of records in a lane, which is one of the fixed slices of a batch.
func (p *Plan) LaneRecords() int {
	return cmp.Or((max(p.Spec.GlobalBatch, 0)+p.Spec.Lanes-1)/p.Spec.Lanes, defaultLaneRecords)
}

// Sparse reports whether the parameter is an embedding table whose gradient holds only the rows that a batch looks up.
func (p *Param) Sparse() bool { return p.Lookups > 0 }

// Columns returns the number of elements in a row.
func (p *Param) Columns() int { return shapes.Size(p.Shape[1:]) }

// Updates describes how much of each parameter a step can change, and how the optimizer cuts the parameters into
// pieces.
type Updates struct{ *Plan }

// Updates returns the description of the plan's parameter updates.
func (p *Plan) Updates() Updates { return Updates{p} }

// maxTouched returns the largest number of rows of a sparse table that a step can look up.
func (p Updates) maxTouched(j int) int {
	return min(p.Params[j].Shape[0], p.Spec.Lanes*p.Params[j].Lookups)
}

// Summed returns the largest number of elements in the gradient of parameter j. That is the size of the parameter,
// unless its gradient is sparse.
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

// Updated returns the largest number of parameter elements that one step can change. That is less than Plan.Trained
// only with a lazy optimizer.
func (p Updates) Updated() int {
	n := p.Trained
	for _, j := range p.Order {
		if p.Params[j].Lazy {
			n -= p.Params[j].Size() - p.Summed(j)
		}
	}
	return n
}

// updatePiece is the number of elements that a thread takes through all stages of an optimizer update at once, so that
// they stay in its CPU cache.
const updatePiece = 1 << 13

// WholeTensors reports whether the network's optimizer needs the gradient of a whole tensor at once, as LAMB does.
func (n *Network) WholeTensors() bool {
	_, ok := n.Rule.(optim.LAMB)
	return ok
}

// PieceSize returns the size of the pieces in which the optimizer updates parameter j. The last piece may be shorter.
func (p Updates) PieceSize(j int) int {
	prm, net, n := &p.Params[j], p.Network(j), updatePiece
	switch {
	case net.WholeTensors():
		n = prm.Size()
	// Sparse gradients and max_norm work row by row, so a piece must consist of whole rows.
	case prm.Sparse() || net.Training.MaxNorm > 0 && len(prm.Shape) > 1:
		n = max(n/prm.Columns(), 1) * prm.Columns()
	}
	return max(min(n, prm.Size()), 1)
}

// ScratchSize returns the number of floats of scratch memory that a thread needs to update parameter j. It always needs
// one piece for the gradient. A lazily updated table also needs one piece for the weights and one for each optimizer
// state array. Muon needs two more pieces to unpack its update.
func (p Updates) ScratchSize(j int) int {
	switch {
	case p.Params[j].Lazy:
		return (2 + len(p.Rule(j).Slots())) * p.PieceSize(j)
	case p.Params[j].Matrices > 0:
		return 3 * p.PieceSize(j)
	}
	return p.PieceSize(j)
}
