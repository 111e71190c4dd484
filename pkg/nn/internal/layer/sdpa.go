package layer

import (
	"cmp"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// SDPA computes scaled dot-product attention, softmax(q kᵀ / sqrt(W)) v, for every head:
//
//	q, y  (L, heads*W)      k, v  (L, kvHeads*W)      L positions of a record
//
// Consecutive query heads share a key and value head (grouped-query attention). Each such group
// of a record is a task for one thread, sdpaHead. It takes QueryBlock queries at a time, and the
// backward pass recomputes the probabilities. Memory therefore grows with L, not with L². With a
// window, neither does the work, and the KV cache does not grow at all.
type SDPA struct {
	heads, kvHeads, width int
	Steps                 int // the maximum length
	Causal                bool
	window                int     // a query sees keys at a distance below it; 0 means all
	factor                float32 // of the scores; 0 means 1/sqrt(W)
	fused                 bool    // a single input holds q, k and v side by side
	biased                bool    // a fourth input is added to the scores
	keep                  float32 // 1 - dropout
	rope                  rope
}

func sdpaKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "dot_product_attention", Class: schema.ClassLayer, Shapes: "(t, n), (t, m), (t, m) -> (t, n)",
			Summary: "scaled dot-product attention without projections: from: [queries, keys, values], or one input with all three side by side. " +
				"A fourth input, from relative_bias, is added to the scores",
			Fields: []schema.Field{
				schema.Integer("heads", 1, "number of query heads").AtLeast(1).AtMost(1 << 12).Nameless(),
				schema.Integer("kv_heads", 0, "number of key and value heads, for grouped-query attention; 0 means as many as heads").AtLeast(0),
				schema.Boolean("causal", false, "a position attends only to itself and to earlier ones"),
				schema.Integer("window", 0, "sliding window: a position attends only to those less than this far away; 0 means all").AtLeast(0),
				schema.Number("scale", 0, "factor of the scores before the softmax; 0 means 1/sqrt(width of a head)").AtLeast(0),
				schema.Number("dropout", 0, "probability that an attention weight is dropped in training").AtLeast(0).Under(1),
				schema.Number("rope_theta", 0, "base of rotary position embeddings (RoPE), such as 10000; 0 disables them").AtLeast(0),
				schema.Field{Name: "rope_divisors", Type: schema.TypeNumbers, Summary: "for scaled RoPE: divides each of the frequencies"}.Over(0),
				schema.Field{Name: "rope_width", Type: schema.TypeInteger, Summary: "for partial RoPE: the number of leading elements of a head that are rotated; by default all"}.AtLeast(2),
				schema.Field{Name: "rope_scale", Type: schema.TypeNumber, Summary: "multiplies the rotated elements of queries and keys; by default 1"}.Over(0),
			}},
		Fit: fitSDPA,
	}
}

func fitSDPA(s *Site) Fitted {
	l := SDPA{heads: s.Int("heads"), kvHeads: s.Int("kv_heads"), Causal: s.Bool("causal"), keep: float32(1 - s.Float("dropout")), fused: len(s.In) == 1, biased: len(s.In) == biasInput+1}
	if l.kvHeads == 0 {
		l.kvHeads = l.heads
	}
	if !s.floats("dot_product_attention") {
		return Fitted{}
	}
	first := s.In[0]
	if len(first.Shape) != 2 || !l.fused && !l.biased && len(s.In) != 3 || l.heads%l.kvHeads != 0 {
		s.Fail("", "dot_product_attention needs one or three sequences (positions, features), and kv_heads that divide heads")
		return Fitted{}
	}
	heads := []int{l.heads, l.kvHeads, l.kvHeads}
	if l.fused {
		heads = []int{l.heads + 2*l.kvHeads}
	}
	l.Steps, l.width = first.Shape[0], max(first.Shape[1]/heads[0], 1)
	for i, v := range s.In {
		if i == biasInput {
			if want := []int{l.Steps, 2 * l.heads}; !slices.Equal(v.Shape, want) || v.Variable != first.Variable {
				s.Fail("from", "the bias is %s; expected %s, from a relative_bias of the same sequence and heads", shapes.String(v.Shape), shapes.String(want))
				return Fitted{}
			}
			break
		}
		if len(v.Shape) != 2 || v.Shape[0] != l.Steps || v.Shape[1] != heads[i]*l.width || v.Variable != first.Variable {
			s.Fail("heads", "input %d is %s, but it must have %d positions of %d heads of equal width", i, shapes.String(v.Shape), l.Steps, heads[i])
			return Fitted{}
		}
	}
	l.rope, l.window, l.factor = fitRope(s, l.width), min(s.Int("window"), l.Steps), float32(s.Float("scale"))
	return Fitted{Layer: l, Out: []int{l.Steps, l.dim()}, Sequence: KeepsLength, Random: l.keep < 1, MACs: 2 * l.Steps * l.span(1) * l.dim()}
}

func (l SDPA) dim() int   { return l.heads * l.width }
func (l SDPA) kvDim() int { return l.kvHeads * l.width }
func (l SDPA) group() int { return l.heads / l.kvHeads }

// KeepsDY implements Keeper.
func (SDPA) KeepsDY() bool { return true }

func (l SDPA) scale() float32 { return cmp.Or(l.factor, float32(1/math.Sqrt(float64(l.width)))) }

// Continues implements Incremental.
func (l SDPA) Continues() bool { return l.Causal && !l.biased }

// CacheSize implements Incremental.
func (l SDPA) CacheSize() int { return 2 * paddedKeys(l.blockKeys()) * l.kvDim() }

// The operands of attention.
const (
	operandQ = iota
	operandK
	operandV
)

// operand returns where an operand is: the input, its row length, and the first column.
func (l SDPA) operand(i int) (input, stride, column int) {
	switch {
	case l.fused:
		return 0, l.dim() + 2*l.kvDim(), min(i, 1)*l.dim() + i/2*l.kvDim()
	case i == operandQ:
		return i, l.dim(), 0
	}
	return i, l.kvDim(), 0
}

// Forward implements Layer.
func (l SDPA) Forward(p *Pass) {
	t := sdpaTensors{y: p.Y()}
	for i := range p.Inputs() {
		t.x[i] = p.X(i)
	}
	l.run(p, t)
}

// Backward implements Layer.
func (l SDPA) Backward(p *Pass) {
	t := sdpaTensors{dy: p.DY()}
	for i := range p.Inputs() {
		t.x[i], t.dx[i] = p.X(i), p.DX(i)
	}
	l.run(p, t)
}

// sdpaTensors holds the inputs of a batch, and either its output or the gradients. An input whose
// gradient is not needed has none.
type sdpaTensors struct {
	x, dx [4][]float32
	y, dy []float32
	flags []int32 // per position, see mask; empty if none is skipped
}

// sdpaBatch is a pass through attention as tensor.Tasks. An executor has one for all its layers.
type sdpaBatch struct {
	SDPA
	sdpaTensors
	p       *Pass
	offsets []int      // nil if the length is fixed
	past    int        // positions in the cache, before those of the batch
	table   *ropeTable // nil without RoPE
	tables  ropeTables
}

// run computes t.y or, if t.dy is set, t.dx.
func (l SDPA) run(p *Pass, t sdpaTensors) {
	b := &p.v.Room.attention
	b.SDPA, b.sdpaTensors, b.p, b.offsets, b.past = l, t, p, p.Offsets(), p.past()
	longest, scores := 0, 0
	for r := range p.Rows() {
		n := b.start(r+1) - b.start(r)
		longest, scores = max(longest, n), scores+max(n, 8)*min(b.past+n, l.blockKeys()) // few queries wait for memory
	}
	b.table = b.tables.table(l.rope, b.past+longest)
	p.Engine().Parallel(b, p.Rows()*l.kvHeads, 2*scores*l.dim())
}

// start returns the first position of a record in the batch.
func (b *sdpaBatch) start(row int) int {
	if b.offsets != nil {
		return b.offsets[row]
	}
	return row * b.Steps
}

// Run implements tensor.Tasks.
func (b *sdpaBatch) Run(eng *tensor.Engine, i int) {
	h := sdpaHead{sdpaBatch: b, eng: eng, row: i / b.kvHeads, head: i % b.kvHeads}
	h.first = b.start(h.row)
	if h.n = b.start(h.row+1) - h.first; h.n > 0 {
		h.run()
	}
}
