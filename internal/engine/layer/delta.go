package layer

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// DeltaRule is the linear attention of Gated DeltaNet (Yang, Kautz and Hatamizadeh, 2024). Each value head has a state
// S (K, V), which starts at zero. With q and k scaled to length 1, every position computes
//
//	α = exp(-exp(A_log) * softplus(a + dt_bias))      β = sigmoid(b)
//	u = β (v - α k S)      S = α S + kᵀ u      y = q S / sqrt(K)
//
//	q, k, v  (L, 2*keyHeads*K + heads*V), side by side      a, b  (L, heads)      y  (L, heads*V)
//
// Consecutive value heads form a group that shares one query head and one key head. One thread computes each group of
// each record. It uses deltaHead, which turns the recurrence into matrix products over chunks of positions.
//
// The layer saves no intermediate results for the backward pass, which recomputes the states one head at a time. The
// cache for incremental decoding does not grow with the sequence length L.
//
// The layer always computes in float32, whatever the job's precision. Only the dense layers that project its inputs and
// its output can use int8 products or LoRA adapters.
type DeltaRule struct {
	heads, keyHeads      int
	keyWidth, valueWidth int
	Steps                int // Steps is the maximum sequence length.
}

// These constants are the indices of DeltaRule's three inputs and of its two parameters.
const (
	deltaQKV, deltaA, deltaB = 0, 1, 2
	deltaRate, deltaBias     = 0, 1
)

func deltaRuleKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "gated_delta_rule", Class: schema.ClassLayer, Shapes: "(t, 2k + v), (t, heads), (t, heads) -> (t, v)",
			Summary: "the causal linear attention of Gated DeltaNet and Qwen3.5, without projections. It takes three inputs: the concatenated queries, " +
				"keys and values, the logits of the decay gate, and the logits of the update gate",
			Fields: []schema.Field{
				schema.Integer("heads", 1, "number of value heads").AtLeast(1).AtMost(1 << 12).Nameless(),
				schema.Integer("key_heads", 0, "number of query and key heads; 0 means as many as heads").AtLeast(0).AtMost(1 << 12),
				schema.Integer("key_width", 0, "the size of a query or key head. 0 uses the size of a value head").AtLeast(0).AtMost(maxDeltaWidth),
			}},
		Fit: fitDeltaRule,
	}
}

// maxDeltaWidth is the largest allowed head width. The state of a head grows with the square of its width.
const maxDeltaWidth = 1 << 10

func fitDeltaRule(s *Site) Fitted {
	l := DeltaRule{heads: s.Int("heads"), keyHeads: cmp.Or(s.Int("key_heads"), s.Int("heads"))}
	if !s.floats("gated_delta_rule") {
		return Fitted{}
	}
	first := s.In[0]
	if len(s.In) != 3 || len(first.Shape) != 2 || l.heads%l.keyHeads != 0 {
		switch {
		case len(s.In) != 3:
			s.Fail("", "gated_delta_rule needs three inputs, but its from field lists %d", len(s.In))
		case len(first.Shape) != 2:
			s.Fail("", "gated_delta_rule needs inputs of shape (positions, features), but its first input has shape %s", shapes.String(first.Shape))
		default:
			s.Fail("", "heads (%d) is not a multiple of key_heads (%d); change one of them", l.heads, l.keyHeads)
		}
		return Fitted{}
	}
	steps, features := first.Shape[0], first.Shape[1]
	l.Steps, l.keyWidth = steps, cmp.Or(s.Int("key_width"), features/(2*l.keyHeads+l.heads))
	l.valueWidth = (features - 2*l.keyHeads*l.keyWidth) / l.heads
	if min(l.keyWidth, l.valueWidth) < 1 || max(l.keyWidth, l.valueWidth) > maxDeltaWidth || l.stride() != features {
		s.Fail("heads", "the %d features of the first input cannot be split evenly into %d query heads, %[2]d key heads and %d value "+
			"heads. Each head must have 1 to %d features. Change heads, key_heads or key_width",
			features, l.keyHeads, l.heads, maxDeltaWidth)
		return Fitted{}
	}
	gate := []int{steps, l.heads}
	if slices.ContainsFunc(s.In[1:], func(v record.Value) bool { return !slices.Equal(v.Shape, gate) || v.Variable != first.Variable }) {
		s.Fail("from", "the gates (the second and third input) must both have shape %s, with one number for each position and head",
			shapes.String(gate))
		return Fitted{}
	}
	// These initial values make the decay α about 0.95.
	params := []Param{{Name: "A_log", Shape: gate[1:], Init: Init{Kind: "zeros"}}, {Name: "dt_bias", Shape: gate[1:], Init: Init{Kind: "constant", Value: -3}}}
	return Fitted{Layer: l, Out: []int{steps, l.heads * l.valueWidth}, Params: params, Sequence: KeepsLength,
		// The scratch memory holds each position's contribution to the gradients of the parameters A_log and dt_bias.
		Scratch: 2 * steps * l.heads, MACs: steps * l.macs()}
}

// stride returns the number of features per position in the first input, which holds the queries, keys and values side
// by side.
func (l DeltaRule) stride() int { return 2*l.keyHeads*l.keyWidth + l.heads*l.valueWidth }

// macs returns the number of multiply-adds per position.
func (l DeltaRule) macs() int {
	return l.heads * (3*l.keyWidth*l.valueWidth + 2*deltaChunk*(l.keyWidth+l.valueWidth))
}

// KeepsDY implements Keeper. Backward leaves the output gradient unchanged.
func (DeltaRule) KeepsDY() bool { return true }

// Continues implements Incremental. The layer can always decode incrementally, from a cache of its recurrent state.
func (DeltaRule) Continues() bool { return true }

// CacheSize implements Incremental.
func (l DeltaRule) CacheSize() int { return l.heads * l.memorySize() }

// Forward implements Layer.
func (l DeltaRule) Forward(p *Pass) { l.run(deltaBatch{p: p}) }

// Backward implements Layer.
func (l DeltaRule) Backward(p *Pass) {
	n := p.positions() * l.heads
	b := deltaBatch{p: p, back: true, dRate: p.Scratch()[:n], dBias: p.Scratch()[n:][:n]}
	// Zero the input gradient first, because several value heads share one query head and one key head, and accumulate
	// into their gradients.
	clear(p.DX(deltaQKV))
	l.run(b)
	p.Engine().ColSumLanes(p.Grad(deltaRate), b.dRate, l.heads, p.LanePositions())
	p.Engine().ColSumLanes(p.Grad(deltaBias), b.dBias, l.heads, p.LanePositions())
}

// deltaBatch runs the forward or backward pass of a DeltaRule layer as tensor.Tasks. An executor reuses one deltaBatch
// for all of its layers.
type deltaBatch struct {
	DeltaRule
	p    *Pass
	back bool
	// dRate and dBias hold each position's contribution to the gradients of the parameters A_log and dt_bias. Both have
	// the shape (positions, heads).
	dRate, dBias []float32
}

func (l DeltaRule) run(b deltaBatch) {
	tasks := &b.p.v.Room.delta
	b.DeltaRule = l
	*tasks = b
	// The cost estimate counts at least 8 positions, because a pass with fewer is memory-bound.
	b.p.Engine().Parallel(tasks, b.p.Rows()*l.keyHeads, max(b.p.positions(), 8)*l.macs())
}

// Run implements tensor.Tasks.
func (b *deltaBatch) Run(eng *tensor.Engine, i int) {
	h := deltaHead{deltaBatch: b, eng: eng, keyHead: i % b.keyHeads}
	h.first, h.n = b.p.span(i / b.keyHeads)
	if h.n == 0 {
		return
	}
	group := b.heads / b.keyHeads
	for h.head = h.keyHead * group; h.head < (h.keyHead+1)*group; h.head++ {
		h.allocate()
		if b.back {
			h.backward()
		} else {
			h.forward()
		}
	}
}
