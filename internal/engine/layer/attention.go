package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Attention computes multi-head self-attention over B sequences of T positions with D features each:
//
//	x, y  (B, T, D)      qkv  (B, T, 3D)
//
// The input projection in_proj computes the queries, keys and values (qkv) from x. [SDPA] then applies attention in
// each head, and the output projection out_proj combines the heads.
type Attention struct {
	steps, dim, heads int
	causal            bool
}

func attentionKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "attention", Class: schema.ClassLayer, Shapes: "(t, n) -> (t, n)", Summary: "multi-head self-attention over a sequence (positions, features)",
			Fields: []schema.Field{
				schema.Integer("heads", 1, "number of heads; must divide the number of features").AtLeast(1).Nameless(),
				schema.Boolean("causal", false, "a position attends only to itself and to earlier ones"),
				paddingField(),
			}},
		Fit: fitAttention,
	}
}

func fitAttention(s *Site) Fitted {
	in, ok := s.sequence("attention")
	if !ok {
		return Fitted{}
	}
	l := Attention{steps: in[0], dim: in[1], heads: s.Int("heads"), causal: s.Bool("causal")}
	if l.dim%l.heads != 0 {
		s.Fail("heads", "the input has %d features, which is not divisible by %d heads; change the number of heads or of features", l.dim, l.heads)
		return Fitted{}
	}
	zeros := Init{Kind: "zeros"}
	n := l.steps * l.dim
	return Fitted{Layer: l, Out: in, Sequence: KeepsLength,
		Params: []Param{
			{Name: "in_proj_weight", Shape: []int{3 * l.dim, l.dim}, Init: Init{Kind: "glorot_uniform", FanIn: l.dim, FanOut: 3 * l.dim}, bf16: true, rows: l.steps, matrices: 3},
			{Name: "in_proj_bias", Shape: []int{3 * l.dim}, Init: zeros},
			{Name: "out_proj.weight", Shape: []int{l.dim, l.dim}, Init: Init{Kind: "uniform_fan_in", FanIn: l.dim, FanOut: l.dim}, bf16: true, rows: l.steps, matrices: 1},
			{Name: "out_proj.bias", Shape: []int{l.dim}, Init: zeros},
		},
		// Save the queries, keys and values, and the concatenated outputs of the heads, for the backward pass.
		Keep:    []int{3 * n, n},
		Scratch: 3*n + n, // The backward pass needs temporary memory for the gradients of both saved buffers.
		MACs:    4*n*l.dim + 2*l.steps*n,
	}
}

// Inner returns the scaled dot-product attention that runs between the input and output projections.
func (l Attention) Inner() SDPA {
	return SDPA{heads: l.heads, kvHeads: l.heads, width: l.dim / l.heads, Steps: l.steps, keys: l.steps, Causal: l.causal, fused: true, keep: 1}
}

// Forward implements Layer.
func (l Attention) Forward(p *Pass) { l.forward(p, nil) }

// skipped is the flag that marks a position as padding. No other position attends to a skipped position.
const skipped = 1

// forward computes the forward pass. flags has one entry per position, which equals the constant skipped if that
// position is padding. flags is nil if there is no padding.
func (l Attention) forward(p *Pass, flags []int32) {
	d, positions := l.dim, p.positions()
	qkv, heads := p.Keep(0), p.Keep(1)
	p.gemm(qkv, p.X(0), 0, tensor.Gemm{M: positions, N: 3 * d, K: d, TransB: true, Bias: p.Param(1)})
	l.Inner().run(p, sdpaTensors{x: [4][]float32{qkv}, y: heads, flags: flags})
	p.gemm(p.Y(), heads, 2, tensor.Gemm{M: positions, N: d, K: d, TransB: true, Bias: p.Param(3)})
}

// Continues implements Incremental.
func (l Attention) Continues() bool { return l.causal }

// CacheSize implements Incremental.
func (l Attention) CacheSize() int { return l.Inner().CacheSize() }

// KeepsDY implements Keeper.
func (Attention) KeepsDY() bool { return true }

// Backward implements Layer.
func (l Attention) Backward(p *Pass) { l.backward(p, nil) }

func (l Attention) backward(p *Pass, flags []int32) {
	d, positions, dy := l.dim, p.positions(), p.DY()
	n := positions * d
	dqkv, dheads := p.Scratch()[:3*n], p.Scratch()[3*n:4*n]
	lanes := p.LanePositions()
	p.gemmLanes(2, p.Grad(3), dy, p.Keep(1), d, d, lanes)
	p.gemm(dheads, dy, 2, tensor.Gemm{M: positions, N: d, K: d})
	l.Inner().run(p, sdpaTensors{x: [4][]float32{p.Keep(0)}, dx: [4][]float32{dqkv}, dy: dheads, flags: flags})
	p.gemmLanes(0, p.Grad(1), dqkv, p.X(0), 3*d, d, lanes)
	if dx := p.DX(0); dx != nil {
		p.gemm(dx, dqkv, 0, tensor.Gemm{M: positions, N: d, K: 3 * d})
	}
}

// Saves implements Saver.
func (Attention) Saves(bool) Saved { return SavesX }
