package nn

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// attention computes multi-head self-attention over a sequence:
//
//	x, y  (B, T, D)      qkv  (B, T, 3D)      weights  (B, heads, T, T)
//
// in_proj makes q, k and v from x, each head computes softmax((q / sqrt(D/heads)) kᵀ) v,
// and out_proj mixes the heads.
type attention struct {
	mask
	dim, heads int
	causal     bool
}

func attentionKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "attention", Class: classLayer, Shapes: "(t, n) -> (t, n)", Summary: "multi-head self-attention over a sequence (positions, features)",
			Fields: []Field{
				integer("heads", 1, "number of heads; must divide the number of features").min(1).short(),
				boolean("causal", false, "a position attends only to itself and to earlier ones"),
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
	l := attention{mask: s.mask(in[0]), dim: in[1], heads: s.Int("heads"), causal: s.Bool("causal")}
	if l.dim%l.heads != 0 {
		s.Fail("heads", "is %d; it must divide the %d features", l.heads, l.dim)
		return Fitted{}
	}
	zeros := Init{Kind: "zeros"}
	n := l.steps * l.dim
	f := Fitted{Layer: l, Out: in, Sequence: KeepsLength, KeepInts: []int{l.flags()},
		Params: []Param{
			{Name: "in_proj_weight", Shape: []int{3 * l.dim, l.dim}, Init: Init{Kind: "glorot_uniform", FanIn: l.dim, FanOut: 3 * l.dim}},
			{Name: "in_proj_bias", Shape: []int{3 * l.dim}, Init: zeros},
			{Name: "out_proj.weight", Shape: []int{l.dim, l.dim}, Init: Init{Kind: "uniform_fan_in", FanIn: l.dim, FanOut: l.dim}},
			{Name: "out_proj.bias", Shape: []int{l.dim}, Init: zeros},
		},
		Keep:    []int{3 * n, l.heads * l.steps * l.steps, n}, // qkv, weights, heads side by side
		Scratch: 3*n + n + l.steps*l.steps,                    // dqkv, dheads, dweights of one head
		MACs:    4*n*l.dim + 2*l.steps*n,
	}
	if s.variable() {
		f.Keep[1], f.Scratch, f.Work = 0, 4*n, l.packed().workSize()
	}
	return f
}

// packed returns the attention between the projections for sequences of variable length.
func (l attention) packed() sdpa {
	return sdpa{heads: l.heads, kvHeads: l.heads, width: l.width(), steps: l.steps, causal: l.causal, fused: true, keep: 1}
}

// width returns the number of features per head.
func (l attention) width() int { return l.dim / l.heads }

func (l attention) Forward(p *Pass) {
	d, eng, positions := l.dim, p.Engine(), l.positions(p)
	qkv, heads := p.Keep(0)[:positions*3*d], p.Keep(2)
	eng.Gemm(qkv, p.X(0), p.Param(0), tensor.Gemm{M: positions, N: 3 * d, K: d, TransB: true, Bias: p.Param(1)})
	if p.Offsets() != nil {
		l.packed().each(p, sdpaTensors{x: [3][]float32{qkv}, y: heads}, sdpaRecord.forward)
	} else {
		l.scaleQueries(eng, qkv)
		l.attend(p, heads)
	}
	eng.Gemm(p.Y(), heads, p.Param(2), tensor.Gemm{M: positions, N: d, K: d, TransB: true, Bias: p.Param(3)})
}

// attend computes the heads from qkv for sequences of fixed length, and keeps the weights.
func (l attention) attend(p *Pass, heads []float32) {
	t, d, w := l.steps, l.dim, l.width()
	eng, rows, qkv, weights := p.Engine(), p.Rows(), p.Keep(0), p.Keep(1)
	all := l.heads * t * t
	for h := range l.heads {
		l.blocks(func(from, to, seen, _ int) {
			scores := tensor.Gemm{M: to - from, N: seen, K: w, TransB: true, Lda: 3 * d, Ldb: 3 * d, Ldc: t}
			eng.GemmBatch(weights[h*t*t+from*t:], qkv[h*w+from*3*d:], qkv[d+h*w:], scores, rows, all, 3*t*d, 3*t*d)
		})
	}
	if l.any() {
		l.mark(p)
		l.hidePadding(weights, p.KeepInts(0))
	}
	if l.causal {
		eng.RowSoftmaxCausal(weights, weights, rows*l.heads, t)
	} else {
		eng.RowSoftmax(weights, weights, rows*l.heads*t, t)
	}
	for h := range l.heads {
		l.blocks(func(from, to, seen, _ int) {
			mix := tensor.Gemm{M: to - from, N: w, K: seen, Lda: t, Ldb: 3 * d, Ldc: d}
			eng.GemmBatch(heads[h*w+from*d:], weights[h*t*t+from*t:], qkv[2*d+h*w:], mix, rows, t*d, all, 3*t*d)
		})
	}
}

// causalBlock is the number of positions that causal attention computes together. It
// skips products with positions that none of them sees: those would only add zeros.
// Skipping them changes a bit only if a skipped value is NaN or Inf, or if a partial sum
// is -0, which takes an underflow.
const causalBlock = 64

// blocks calls f for ranges of positions that together cover all. Positions from to to,
// exclusive, see the first seen positions, and are seen by position by and all later
// ones.
func (l attention) blocks(f func(from, to, seen, by int)) {
	if !l.causal {
		f(0, l.steps, l.steps, 0)
		return
	}
	for from := 0; from < l.steps; from += causalBlock {
		to := min(from+causalBlock, l.steps)
		f(from, to, to, from)
	}
}

// hidePadding excludes padding from the scores. Every position still sees itself.
func (l attention) hidePadding(scores []float32, flags []int32) {
	never, each := float32(math.Inf(-1)), l.steps*l.steps
	for at := 0; at < len(scores); at += each {
		flags := flags[at/each/l.heads*l.steps:][:l.steps]
		for i := range l.steps {
			row := scores[at+i*l.steps:][:l.steps]
			for j, flag := range flags {
				if j != i && flag == skipped {
					row[j] = never
				}
			}
		}
	}
}

// scaleQueries scales the first third of every row of qkv, or of its gradient.
func (l attention) scaleQueries(eng *tensor.Engine, qkv []float32) {
	scale := float32(1 / math.Sqrt(float64(l.width())))
	eng.ScaleStrided(tensor.Strided{X: qkv, Step: 3 * l.dim}, scale, len(qkv)/(3*l.dim), l.dim)
}

func (attention) keepsDY() bool { return true }

func (l attention) Backward(p *Pass) {
	d, eng, positions, dy := l.dim, p.Engine(), l.positions(p), p.DY()
	n := positions * d
	dqkv, dheads := p.Scratch()[:3*n], p.Scratch()[3*n:4*n]
	lanes := p.LanePositions()
	eng.ColSumLanes(p.Grad(3), dy, d, lanes)
	eng.GemmLanes(p.Grad(2), dy, p.Keep(2), d, d, lanes)
	eng.Gemm(dheads, dy, p.Param(2), tensor.Gemm{M: positions, N: d, K: d})
	if rest := p.Scratch()[4*n:]; p.Offsets() != nil {
		l.packed().each(p, sdpaTensors{x: [3][]float32{p.Keep(0)}, dx: [3][]float32{dqkv}, dy: dheads}, sdpaRecord.backward)
	} else {
		for h := range l.heads {
			l.backwardHead(p, h, dqkv, dheads, rest)
		}
		l.scaleQueries(eng, dqkv)
	}
	eng.ColSumLanes(p.Grad(1), dqkv, 3*d, lanes)
	eng.GemmLanes(p.Grad(0), dqkv, p.X(0), 3*d, d, lanes)
	if dx := p.DX(0); dx != nil {
		eng.Gemm(dx, dqkv, p.Param(0), tensor.Gemm{M: positions, N: d, K: 3 * d})
	}
}

// backwardHead computes the gradients of one head's products and softmax for all records.
// ds holds (rows, T, T).
func (l attention) backwardHead(p *Pass, h int, dqkv, dheads, ds []float32) {
	t, d, w := l.steps, l.dim, l.width()
	eng, rows := p.Engine(), p.Rows()
	qkv, weights := p.Keep(0)[h*w:], p.Keep(1)[h*t*t:]
	dqkv, dheads, ds = dqkv[h*w:], dheads[h*w:], ds[:rows*t*t]
	all, each := l.heads*t*t, t*t
	// dV = Pᵀ dO and dP = dO Vᵀ, then back through the softmax.
	l.blocks(func(from, to, seen, by int) {
		eng.GemmBatch(dqkv[2*d+from*3*d:], weights[by*t+from:], dheads[by*d:], tensor.Gemm{M: to - from, N: w, K: t - by, TransA: true, Lda: t, Ldb: d, Ldc: 3 * d}, rows, 3*t*d, all, t*d)
		eng.GemmBatch(ds[from*t:], dheads[from*d:], qkv[2*d:], tensor.Gemm{M: to - from, N: seen, K: w, TransB: true, Lda: d, Ldb: 3 * d, Ldc: t}, rows, each, t*d, 3*t*d)
	})
	for r := range rows {
		ds, weights := ds[r*each:][:each], weights[r*all:][:each]
		if l.causal {
			eng.RowSoftmaxCausalBackward(ds, ds, weights, 1, t)
		} else {
			eng.RowSoftmaxBackward(ds, ds, weights, t, t)
		}
	}
	// dQ = dS K and dK = dSᵀ Q.
	l.blocks(func(from, to, seen, by int) {
		eng.GemmBatch(dqkv[from*3*d:], ds[from*t:], qkv[d:], tensor.Gemm{M: to - from, N: w, K: seen, Lda: t, Ldb: 3 * d, Ldc: 3 * d}, rows, 3*t*d, each, 3*t*d)
		eng.GemmBatch(dqkv[d+from*3*d:], ds[by*t+from:], qkv[by*3*d:], tensor.Gemm{M: to - from, N: w, K: t - by, TransA: true, Lda: t, Ldb: 3 * d, Ldc: 3 * d}, rows, 3*t*d, each, 3*t*d)
	})
}
