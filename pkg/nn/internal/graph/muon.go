package graph

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/optim"
)

// minMatrixSide is the smallest number of rows and of columns with which a matrix is orthogonalized. The filters of a
// depthwise convolution, for example, are matrices of one row.
const minMatrixSide = 8

// markMatrices chooses the parameters that Muon orthogonalizes: the matrices of hidden layers. A parameter that is
// tied to an embedding, an input layer or a head is not among them.
func (p trainingFitter) markMatrices() {
	hidden := p.hiddenNodes()
	for i, n := range p.Nodes {
		for k, j := range n.ParamIndices {
			prm, count := &p.Params[j], layer.Matrices(n.Params[k])
			if p.Network(j).Muon == nil || !hidden[i] || prm.Factor == 0 || count == 0 || min(prm.Shape[0]/count, prm.Columns()) < minMatrixSide {
				prm.Matrices = 0
			} else if prm.Node == i {
				prm.Matrices = count
			}
		}
	}
	for _, net := range p.Nets {
		if net.Muon != nil && !slices.ContainsFunc(p.Params, func(prm Param) bool { return prm.Matrices > 0 && prm.Node >= net.From && prm.Node < net.To }) {
			p.Warnings.Addf(net.Optimizer.Path, "acts as adamw: it orthogonalizes trained matrices with at least %d inputs and outputs "+
				"between the first and the last layer with weights, and there are none", minMatrixSide)
		}
	}
}

// hiddenNodes reports for each node whether there are layers with weights both before and behind it.
func (p trainingFitter) hiddenNodes() []bool {
	weighted := func(n *Node) bool {
		return slices.ContainsFunc(n.Params, func(prm layer.Param) bool { return len(prm.Shape) > 1 })
	}
	before, behind := make([]bool, len(p.Nodes)), make([]bool, len(p.Nodes))
	for i := range p.Nodes {
		for _, v := range p.Nodes[i].In {
			if from := p.Values[v].Node; from >= 0 && (before[from] || weighted(&p.Nodes[from])) {
				before[i] = true
			}
		}
	}
	for i := len(p.Nodes) - 1; i >= 0; i-- {
		for _, v := range p.Nodes[i].In {
			if from := p.Values[v].Node; from >= 0 && (behind[i] || weighted(&p.Nodes[i])) {
				behind[from] = true
			}
		}
		behind[i] = behind[i] && before[i]
	}
	return behind
}

// Matrix returns the shape of each of the matrices of a parameter that Muon orthogonalizes.
func (p *Param) Matrix() optim.Matrix {
	return optim.Matrix{Rows: p.Shape[0] / p.Matrices, Columns: p.Columns()}
}

// Directions describes the orthogonalized updates of Muon. Each is rounded to a few bits and packed, piece by piece,
// so that one rank can compute it for all.
type Directions struct{ *Plan }

// Directions returns the orthogonalized updates of the plan.
func (p *Plan) Directions() Directions { return Directions{p} }

// Of lists the parameters of network n that have a direction, those with the most work first.
func (p Directions) Of(n int) []int {
	params := slices.DeleteFunc(slices.Clone(p.Order), func(j int) bool { return p.Params[j].Matrices == 0 || p.Network(j) != &p.Nets[n] })
	slices.SortStableFunc(params, func(i, j int) int { return cmp.Compare(p.Work(j), p.Work(i)) })
	return params
}

// Work returns the multiply-adds for the direction of parameter j.
func (p Directions) Work(j int) float64 {
	return float64(float64(p.Params[j].Matrices) * p.Params[j].Matrix().MultiplyAdds())
}

// Bits returns the width of a direction. With 8 bits the relative RMS error is about 1 %, less than that of iterations
// in bfloat16. Jobs that send their gradients in 8 bits or fewer have slow links, and get 4.
func (p Directions) Bits() int {
	if p.FixedPoint().StepBits() <= 8 {
		return 4
	}
	return 8
}

// PieceWords returns the room for a packed piece of the direction of parameter j: see Updates.PieceSize.
func (p Directions) PieceWords(j int) int {
	blocks := (p.Updates().PieceSize(j) + bitpack.Block - 1) / bitpack.Block
	return (blocks*(2+p.Bits()*bitpack.Block/8) + 3) / 4
}

// Words returns the room for all pieces.
func (p Directions) Words(j int) int {
	size := p.Updates().PieceSize(j)
	return (p.Params[j].Size() + size - 1) / size * p.PieceWords(j)
}

// packingRoom is the number of words that bitpack.Append may need beyond a piece.
const packingRoom = 128

// ScratchSize returns the number of floats in which the direction of parameter j is computed: the direction, and
// the room for the iterations or for packing a piece.
func (p Directions) ScratchSize(j int) int {
	prm := &p.Params[j]
	return prm.Size() + max(prm.Matrix().ScratchSize(), p.PackSize(j))
}

// PackSize returns the number of floats in which a piece of parameter j is packed.
func (p Directions) PackSize(j int) int {
	return p.Updates().PieceSize(j) + p.PieceWords(j) + packingRoom
}

// maxThreadScratch is the largest ScratchSize of a direction that a thread computes by itself: 8 MiB.
const maxThreadScratch = 2 << 20

// Large reports whether all threads compute the direction of parameter j together, so that they share its scratch.
func (p Directions) Large(j int) bool { return p.ScratchSize(j) > maxThreadScratch }
