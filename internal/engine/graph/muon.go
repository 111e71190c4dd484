package graph

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/optim"
	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
)

// minMatrixSide is the smallest number of rows and of columns that a matrix must have for Muon to orthogonalize it.
// This excludes, for example, the filters of a depthwise convolution, which are matrices with a single row.
const minMatrixSide = 8

// markMatrices chooses the parameters whose updates Muon orthogonalizes, which are the matrices of the hidden layers. A
// parameter that is shared with an embedding, an input layer or an output layer is excluded.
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
			p.Warnings.Addf(net.Optimizer.Path, "muon falls back to adamw for all parameters, because the model has no hidden layer with a "+
				"trained weight matrix of at least %d inputs and outputs", minMatrixSide)
		}
	}
}

// hiddenNodes reports for each node whether it is a hidden layer, which has layers with weight matrices both before and
// after it.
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

// Matrix returns the shape in which Muon orthogonalizes the parameter. If the parameter is a stack of several matrices,
// this is the shape of each.
func (p *Param) Matrix() optim.Matrix {
	return optim.Matrix{Rows: p.Shape[0] / p.Matrices, Columns: p.Columns()}
}

// Directions describes the sizes and costs of Muon's orthogonalized updates. The update of one parameter is called its
// direction. A direction is quantized to a few bits and packed in pieces, so that one rank can compute it and send it
// to all others.
type Directions struct{ *Plan }

// Directions returns the description of the plan's Muon updates.
func (p *Plan) Directions() Directions { return Directions{p} }

// Of lists the parameters of network n that Muon orthogonalizes, sorted by decreasing work.
func (p Directions) Of(n int) []int {
	params := slices.DeleteFunc(slices.Clone(p.Order), func(j int) bool { return p.Params[j].Matrices == 0 || p.Network(j) != &p.Nets[n] })
	slices.SortStableFunc(params, func(i, j int) int { return cmp.Compare(p.Work(j), p.Work(i)) })
	return params
}

// Work returns the number of multiply-adds needed to orthogonalize the update of parameter j.
func (p Directions) Work(j int) float64 {
	return float64(float64(p.Params[j].Matrices) * p.Params[j].Matrix().MultiplyAdds())
}

// Bits returns the number of bits to which each element of a Muon update is quantized. With 8 bits the relative RMS
// error is about 1 %, which is less than the error of running the iterations in bfloat16. A job that sends its
// gradients in 8 bits or fewer has a slow network, and so gets 4 bits.
func (p Directions) Bits() int {
	if p.FixedPoint().StepBits() <= 8 {
		return 4
	}
	return 8
}

// PieceWords returns the number of int32s reserved for one piece of the Muon update of parameter j, after the piece has
// been quantized and bit-packed. Updates.PieceSize gives the number of elements in a piece.
func (p Directions) PieceWords(j int) int {
	blocks := (p.Updates().PieceSize(j) + bitpack.Block - 1) / bitpack.Block
	return (blocks*(2+p.Bits()*bitpack.Block/8) + 3) / 4
}

// Words returns the number of int32s reserved for the whole Muon update of parameter j, after it has been quantized and
// bit-packed.
func (p Directions) Words(j int) int {
	size := p.Updates().PieceSize(j)
	return (p.Params[j].Size() + size - 1) / size * p.PieceWords(j)
}

// packingRoom is the number of extra int32s that bitpack.Append may need beyond the end of a packed piece.
const packingRoom = 128

// ScratchSize returns the number of floats needed to compute the Muon update of parameter j. They hold the update
// itself, followed by working memory for the Newton-Schulz iterations or for packing.
func (p Directions) ScratchSize(j int) int {
	prm := &p.Params[j]
	return prm.Size() + max(prm.Matrix().ScratchSize(), p.PackSize(j))
}

// PackSize returns the number of floats of scratch memory needed to pack one piece of the Muon update of parameter j.
func (p Directions) PackSize(j int) int {
	return p.Updates().PieceSize(j) + p.PieceWords(j) + packingRoom
}

// maxThreadScratch is the largest scratch memory, in floats, that a single thread may use to orthogonalize a matrix. It
// amounts to 8 MiB.
const maxThreadScratch = 2 << 20

// Large reports whether parameter j is too large for each thread to have its own scratch memory for Muon. All threads
// then orthogonalize it together.
func (p Directions) Large(j int) bool { return p.ScratchSize(j) > maxThreadScratch }
