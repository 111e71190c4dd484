package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// The layers in this file turn one network into an ensemble of K members that share most of their weights (Y. Gorishniy
// et al., "TabM: Advancing Tabular Deep Learning with Parameter-Efficient Ensembling", ICLR 2025). The layers between
// ensemble and ensemble_head treat the members like the positions of a sequence.

func ensembleKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "ensemble", Class: schema.ClassLayer, Shapes: "(n) -> (members, n)",
			Summary: "begins an ensemble whose members share weights, as in TabM. Each member multiplies the input by its own trained scales, and all " +
				"members share the following layers up to `ensemble_head`",
			Fields: []schema.Field{schema.Integer("members", 8, "size of the ensemble").AtLeast(1).AtMost(1 << 10).Nameless()}},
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

// EnsembleHead applies a separate dense layer to each of the K members of an ensemble, and returns the mean of their
// outputs:
//
//	x, dx  (B, K, In)      y, dy  (B, Out)      weight  (K, Out, In)      bias  (K, Out)
//
// If the output feeds directly into the loss, OwnLosses is set, and training applies the loss to each member instead of
// to the mean. See loss.go in package exec.
type EnsembleHead struct {
	Members, in, out int
	OwnLosses        bool
}

// These constants are the indices of an EnsembleHead's buffers in [Pass.Keep].
const (
	MemberOutputs   = iota // MemberOutputs holds the output of each member, with the shape (members, records, outputs).
	MemberGradients        // MemberGradients holds the gradient of MemberOutputs, and has the same shape.
	// MemberLosses holds the loss summed over the members, for each position that has a target. A record has at most as
	// many such positions as it has outputs.
	MemberLosses
)

func ensembleHeadKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "ensemble_head", Class: schema.ClassLayer, Shapes: "(members, n) -> (units)",
			Summary: "ends an ensemble with a separate dense layer for each member, and averages their outputs. If this is the model's output layer, " +
				"each member is trained on its own loss",
			Fields: []schema.Field{schema.Field{Name: "units", Type: schema.TypeInteger, Summary: "the number of outputs. You can omit it in the last " +
				"layer, where lockstep infers it from the target"}.AtLeast(1).AtMost(1 << 24).Nameless()}},
		Fit: fitEnsembleHead,
	}
}

func fitEnsembleHead(s *Site) Fitted {
	in, ok := s.one("ensemble_head")
	if !ok {
		return Fitted{}
	}
	if len(in) != 2 {
		s.Fail("", "ensemble_head needs an input of shape (members, features), but its input has shape %s; put an ensemble layer before it",
			shapes.String(in))
		return Fitted{}
	}
	l := EnsembleHead{Members: in[0], in: in[1], out: s.Int("units")}
	if !s.Has("units") {
		l.out = s.inferUnits(1)
	}
	init, all := Init{Kind: "uniform_fan_in", FanIn: l.in, FanOut: l.out}, l.Members*l.out
	return Fitted{Layer: l, Out: []int{l.out}, Keep: []int{all, all, l.out}, Work: all * (l.in + 1), MACs: all * l.in, Params: []Param{
		{Name: "weight", Shape: []int{l.Members, l.out, l.in}, Init: init}, {Name: "bias", Shape: []int{l.Members, l.out}, Init: init}}}
}

// Member returns ensemble member k's part of a tensor whose first axis runs over the members.
func (l EnsembleHead) Member(all []float32, k int) []float32 {
	n := len(all) / l.Members
	return all[k*n:][:n]
}

// Forward implements Layer.
func (l EnsembleHead) Forward(p *Pass) {
	y := p.Y()
	clear(y)
	for k := 0; k < l.Members && p.Rows() > 0; k++ {
		own := l.Member(p.Keep(MemberOutputs), k)
		p.Engine().Gemm(own, p.X(0)[k*l.in:], l.Member(p.Param(0), k),
			tensor.Gemm{M: p.Rows(), N: l.out, K: l.in, TransB: true, Lda: l.Members * l.in, Bias: l.Member(p.Param(1), k)})
		p.Engine().Add(y, y, own)
	}
	p.Engine().Scale(y, 1/float32(l.Members))
}

// Backward implements Layer.
func (l EnsembleHead) Backward(p *Pass) {
	g, stride := p.Keep(MemberGradients), l.Members*l.in
	for k := 0; k < l.Members && !l.OwnLosses; k++ {
		copy(l.Member(g, k), p.DY())
	}
	p.Engine().Scale(g, 1/float32(l.Members))
	dw, db := p.Work()[:l.out*stride], p.Work()[l.out*stride:]
	for lane := range p.LaneCount() {
		from, to := p.Lane(lane)
		clear(p.Work())
		for k := 0; k < l.Members && from < to; k++ {
			own, bias := l.Member(g, k)[from*l.out:to*l.out], l.Member(db, k)
			p.Engine().Gemm(l.Member(dw, k), own, p.X(0)[from*stride+k*l.in:], tensor.Gemm{M: l.out, N: l.in, K: to - from, TransA: true, Ldb: stride})
			for i, v := range own {
				bias[i%l.out] += v
			}
		}
		p.Engine().AddLane(p.Grad(0), lane, dw)
		p.Engine().AddLane(p.Grad(1), lane, db)
	}
	for k, dx := 0, p.DX(0); k < l.Members && len(dx) > 0; k++ {
		p.Engine().Gemm(dx[k*l.in:], l.Member(g, k), l.Member(p.Param(0), k), tensor.Gemm{M: p.Rows(), N: l.in, K: l.out, Ldc: stride})
	}
}
