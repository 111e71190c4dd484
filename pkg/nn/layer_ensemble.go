package nn

import (
	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// The layers of this file make one network an ensemble of K members that share most weights (Y.
// Gorishniy et al., "TabM: Advancing Tabular Deep Learning with Parameter-Efficient Ensembling",
// ICLR 2025). The layers between them treat the members as positions of a sequence.

func ensembleKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "ensemble", Class: classLayer, Shapes: "(n) -> (members, n)",
			Summary: "begins an ensemble, as in TabM: each member gets the input times trained scales of its own, and shares the layers up to `ensemble_head`",
			Fields:  []Field{integer("members", 8, "size of the ensemble").min(1).max(1 << 10).short()}},
		Fit: func(s *Site) Fitted {
			in, ok := s.one("ensemble")
			if !ok {
				return Fitted{}
			}
			x, weight := s.operand(), Param{Name: "weight", Shape: []int{s.Int("members"), shapes.Size(in)}, Init: Init{Kind: "normal", Deviation: 1}}
			return s.compose(x.Reshape(1, shapes.Size(in)).Mul(x.Parameter(weight.Shape...)), weight)
		},
	}
}

// ensembleHead gives each member a dense layer, and returns the mean of their outputs:
//
//	x, dx  (B, K, In)      y, dy  (B, Out)      weight  (K, Out, In)      bias  (K, Out)
//
// If the loss reads it, training applies the loss to each member instead: see Network.computeMembers.
type ensembleHead struct {
	members, in, out int
	ownLosses        bool
}

// The Keep buffers of an ensembleHead.
const (
	memberOutputs   = iota // (K, B, Out)
	memberGradients        // the same
	memberLosses           // their sum, for at most Out rows of a loss per record
)

func ensembleHeadKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "ensemble_head", Class: classLayer, Shapes: "(members, n) -> (units)",
			Summary: "ends an ensemble with a dense layer for each member, and averages their outputs. If the loss reads it, each member is trained on a loss of its own",
			Fields:  []Field{Field{Name: "units", Type: TypeInteger, Summary: "number of outputs; in the last layer it follows from the target"}.min(1).max(1 << 24).short()}},
		Fit: fitEnsembleHead,
	}
}

func fitEnsembleHead(s *Site) Fitted {
	in, ok := s.one("ensemble_head")
	if !ok {
		return Fitted{}
	}
	if len(in) != 2 {
		s.Fail("", "ensemble_head reads a vector for each member, but its input is %s; put ensemble before it", shapes.String(in))
		return Fitted{}
	}
	l := ensembleHead{members: in[0], in: in[1], out: s.Int("units")}
	if !s.Has("units") {
		l.out = s.inferUnits(1)
	}
	init, all := Init{Kind: "uniform_fan_in", FanIn: l.in, FanOut: l.out}, l.members*l.out
	return Fitted{Layer: l, Out: []int{l.out}, Keep: []int{all, all, l.out}, Work: all * (l.in + 1), MACs: all * l.in, Params: []Param{
		{Name: "weight", Shape: []int{l.members, l.out, l.in}, Init: init}, {Name: "bias", Shape: []int{l.members, l.out}, Init: init}}}
}

// member returns the part of member k of a tensor whose first axis is the members.
func (l ensembleHead) member(all []float32, k int) []float32 {
	n := len(all) / l.members
	return all[k*n:][:n]
}

func (l ensembleHead) Forward(p *Pass) {
	y := p.Y()
	clear(y)
	for k := 0; k < l.members && p.Rows() > 0; k++ {
		own := l.member(p.Keep(memberOutputs), k)
		p.Engine().Gemm(own, p.X(0)[k*l.in:], l.member(p.Param(0), k),
			tensor.Gemm{M: p.Rows(), N: l.out, K: l.in, TransB: true, Lda: l.members * l.in, Bias: l.member(p.Param(1), k)})
		p.Engine().Add(y, y, own)
	}
	p.Engine().Scale(y, 1/float32(l.members))
}

func (l ensembleHead) Backward(p *Pass) {
	g, stride := p.Keep(memberGradients), l.members*l.in
	for k := 0; k < l.members && !l.ownLosses; k++ {
		copy(l.member(g, k), p.DY())
	}
	p.Engine().Scale(g, 1/float32(l.members))
	dw, db := p.Work()[:l.out*stride], p.Work()[l.out*stride:]
	for lane := range p.LaneCount() {
		from, to := p.Lane(lane)
		clear(p.Work())
		for k := 0; k < l.members && from < to; k++ {
			own, bias := l.member(g, k)[from*l.out:to*l.out], l.member(db, k)
			p.Engine().Gemm(l.member(dw, k), own, p.X(0)[from*stride+k*l.in:], tensor.Gemm{M: l.out, N: l.in, K: to - from, TransA: true, Ldb: stride})
			for i, v := range own {
				bias[i%l.out] += v
			}
		}
		p.Engine().AddLane(p.Grad(0), lane, dw)
		p.Engine().AddLane(p.Grad(1), lane, db)
	}
	for k, dx := 0, p.DX(0); k < l.members && len(dx) > 0; k++ {
		p.Engine().Gemm(dx[k*l.in:], l.member(g, k), l.member(p.Param(0), k), tensor.Gemm{M: p.Rows(), N: l.in, K: l.out, Ldc: stride})
	}
}
