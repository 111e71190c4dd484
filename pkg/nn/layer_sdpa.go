package nn

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// sdpa computes scaled dot-product attention, softmax(q kᵀ / sqrt(W)) v, for every head:
//
//	q, y  (L, heads*W)      k, v  (L, kvHeads*W)      L positions of a record
//
// Consecutive query heads share a key and value head (grouped-query attention). Each such group
// of a record is a task for one thread, sdpaHead. It takes queryBlock queries at a time, and the
// backward pass recomputes the probabilities. Memory therefore grows with L, not with L².
type sdpa struct {
	heads, kvHeads, width int
	steps                 int // the maximum length
	causal                bool
	fused                 bool    // a single input holds q, k and v side by side
	keep                  float32 // 1 - dropout
	rope                  rope
}

func sdpaKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "dot_product_attention", Class: classLayer, Shapes: "(t, n), (t, m), (t, m) -> (t, n)",
			Summary: "scaled dot-product attention without projections: from: [queries, keys, values], or one input with all three side by side",
			Fields: []Field{
				integer("heads", 1, "number of query heads").min(1).max(1 << 12).short(),
				integer("kv_heads", 0, "number of key and value heads, for grouped-query attention; 0 means as many as heads").min(0),
				boolean("causal", false, "a position attends only to itself and to earlier ones"),
				number("dropout", 0, "probability that an attention weight is dropped in training").min(0).below(1),
				number("rope_theta", 0, "base of rotary position embeddings (RoPE), such as 10000; 0 disables them").min(0),
				Field{Name: "rope_divisors", Type: TypeNumbers, Summary: "for scaled RoPE: divides each of the frequencies"}.above(0),
			}},
		Fit: fitSDPA,
	}
}

func fitSDPA(s *Site) Fitted {
	l := sdpa{heads: s.Int("heads"), kvHeads: s.Int("kv_heads"), causal: s.Bool("causal"), keep: float32(1 - s.Float("dropout")), fused: len(s.In) == 1}
	if l.kvHeads == 0 {
		l.kvHeads = l.heads
	}
	if !s.floats("dot_product_attention") {
		return Fitted{}
	}
	first := s.In[0]
	if len(first.Shape) != 2 || !l.fused && len(s.In) != 3 || l.heads%l.kvHeads != 0 {
		s.Fail("", "dot_product_attention needs one or three sequences (positions, features), and kv_heads that divide heads")
		return Fitted{}
	}
	heads := []int{l.heads, l.kvHeads, l.kvHeads}
	if l.fused {
		heads = []int{l.heads + 2*l.kvHeads}
	}
	l.steps, l.width = first.Shape[0], max(first.Shape[1]/heads[0], 1)
	for i, v := range s.In {
		if len(v.Shape) != 2 || v.Shape[0] != l.steps || v.Shape[1] != heads[i]*l.width || v.Variable != first.Variable {
			s.Fail("heads", "input %d is %s, but it must have %d positions of %d heads of equal width", i, shapes.String(v.Shape), l.steps, heads[i])
			return Fitted{}
		}
	}
	l.rope = fitRope(s, l.width)
	return Fitted{Layer: l, Out: []int{l.steps, l.dim()}, Sequence: KeepsLength, Random: l.keep < 1, MACs: 2 * l.steps * l.steps * l.dim()}
}

func (l sdpa) dim() int    { return l.heads * l.width }
func (l sdpa) kvDim() int  { return l.kvHeads * l.width }
func (l sdpa) group() int  { return l.heads / l.kvHeads }
func (sdpa) keepsDY() bool { return true }

func (l sdpa) scale() float32 { return float32(1 / math.Sqrt(float64(l.width))) }

func (l sdpa) continues() bool { return l.causal }
func (l sdpa) cacheSize() int  { return 2 * paddedKeys(l.steps) * l.kvDim() }

// The operands of attention.
const (
	operandQ = iota
	operandK
	operandV
)

// operand returns where an operand is: the input, its row length, and the first column.
func (l sdpa) operand(i int) (input, stride, column int) {
	switch {
	case l.fused:
		return 0, l.dim() + 2*l.kvDim(), min(i, 1)*l.dim() + i/2*l.kvDim()
	case i == operandQ:
		return i, l.dim(), 0
	}
	return i, l.kvDim(), 0
}

func (l sdpa) Forward(p *Pass) {
	t := sdpaTensors{y: p.Y()}
	for i := range p.Inputs() {
		t.x[i] = p.X(i)
	}
	l.run(p, t)
}

func (l sdpa) Backward(p *Pass) {
	t := sdpaTensors{dy: p.DY()}
	for i := range p.Inputs() {
		t.x[i], t.dx[i] = p.X(i), p.DX(i)
	}
	l.run(p, t)
}

// sdpaTensors holds the inputs of a batch, and either its output or the gradients. An input whose
// gradient is not needed has none.
type sdpaTensors struct {
	x, dx [3][]float32
	y, dy []float32
	flags []int32 // per position, see mask; empty if none is skipped
}

// sdpaBatch is a pass through attention as tensor.Tasks. An executor has one for all its layers.
type sdpaBatch struct {
	sdpa
	sdpaTensors
	p       *Pass
	offsets []int      // nil if the length is fixed
	past    int        // positions in the cache, before those of the batch
	table   *ropeTable // nil without RoPE
	tables  ropeTables
}

// run computes t.y or, if t.dy is set, t.dx.
func (l sdpa) run(p *Pass, t sdpaTensors) {
	b := &p.v.room.attention
	b.sdpa, b.sdpaTensors, b.p, b.offsets, b.past = l, t, p, p.Offsets(), p.past()
	longest, scores := 0, 0
	for r := range p.Rows() {
		n := b.start(r+1) - b.start(r)
		longest, scores = max(longest, n), scores+max(n, 8)*(b.past+n) // few queries wait for memory
	}
	b.table = b.tables.table(l.rope, b.past+longest)
	p.Engine().Parallel(b, p.Rows()*l.kvHeads, 2*scores*l.dim())
}

// start returns the first position of a record in the batch.
func (b *sdpaBatch) start(row int) int {
	if b.offsets != nil {
		return b.offsets[row]
	}
	return row * b.steps
}

// Run implements tensor.Tasks.
func (b *sdpaBatch) Run(eng *tensor.Engine, i int) {
	h := sdpaHead{sdpaBatch: b, eng: eng, row: i / b.kvHeads, head: i % b.kvHeads}
	h.first = b.start(h.row)
	if h.n = b.start(h.row+1) - h.first; h.n > 0 {
		h.run()
	}
}
