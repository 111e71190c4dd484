package layer

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// SDPA computes scaled dot-product attention, softmax(q kᵀ / sqrt(W)) v, for every head:
//
//	q, y  (L, heads*W)      k, v  (S, kvHeads*W)      L positions of a record; S = L except in cross-attention
//
// Consecutive query heads form a group that shares one key/value head (grouped-query attention). Normally one thread
// computes each group of each record (see sdpaHead). If there are too few groups for the threads, a group is split
// among several threads (see sdpaSplit).
//
// The layer processes QueryBlock queries at a time, and the backward pass recomputes the attention probabilities.
// Memory therefore grows with L, not with L². With a sliding window, the work also grows only with L, and the KV cache
// has a fixed size.
type SDPA struct {
	heads, kvHeads, width int
	Steps                 int // Steps is the maximum number of queries in a record.
	keys                  int // keys is the maximum number of keys and values. If it differs from Steps, both lengths are fixed.
	Causal                bool
	// window limits attention to keys that are fewer than this many positions away from the query. 0 means no limit.
	window int
	factor float32 // factor scales the scores before the softmax. 0 means 1/sqrt(width).
	fused  bool    // fused means that a single input holds q, k and v side by side.
	biased bool    // biased means that a fourth input holds a relative position bias, which is added to the scores.
	// masks and maskRows describe the shape of the attention mask, which is the layer's last input. The first is the
	// length of its head axis, and the second is the length of its query axis. Both are 0 if there is no mask.
	masks, maskRows int
	keep            float32 // keep is 1 minus the dropout rate.
	rope            rope
}

func sdpaKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "dot_product_attention", Class: schema.ClassLayer, Shapes: "(t, n), (s, m), (s, m) -> (t, n)",
			Summary: "scaled dot-product attention without projections. It takes `from: [queries, keys, values]`, or one input in which all three are " +
				"concatenated. An optional fourth input from `relative_bias` is added to the scores. In cross-attention, the number of keys (s) may differ " +
				"from the number of queries (t)",
			Fields: []schema.Field{
				schema.Integer("heads", 1, "number of query heads").AtLeast(1).AtMost(1 << 12).Nameless(),
				schema.Integer("kv_heads", 0, "number of key and value heads, for grouped-query attention; 0 means as many as heads").AtLeast(0),
				schema.Boolean("causal", false, "a position attends only to itself and to earlier ones"),
				schema.Boolean("mask", false, "takes an additive attention mask as the last input. The mask has the shape (1 or heads, 1 or t, s), and "+
					"holds -inf for hidden keys. A query whose keys are all hidden gives zeros"),
				schema.Integer("window", 0, "sliding-window attention: a position attends only to positions that are less than this far away. 0 sets no limit").AtLeast(0),
				schema.Number("scale", 0, "multiplies the scores before the softmax. 0 uses the usual 1/sqrt(head size)").AtLeast(0),
				schema.Number("dropout", 0, "probability that an attention weight is dropped in training").AtLeast(0).Under(1),
				schema.Number("rope_theta", 0, "base of rotary position embeddings (RoPE), such as 10000; 0 disables them").AtLeast(0),
				schema.Field{Name: "rope_divisors", Type: schema.TypeNumbers, Summary: "for RoPE scaling, a divisor for each rotation frequency"}.Over(0),
				schema.Field{Name: "rope_width", Type: schema.TypeInteger, Summary: "for partial RoPE: the number of leading elements of a head that are rotated; by default all"}.AtLeast(2),
				schema.Field{Name: "rope_scale", Type: schema.TypeNumber, Summary: "multiplies the rotated elements of queries and keys; by default 1"}.Over(0),
			}},
		Fit: fitSDPA,
	}
}

func fitSDPA(s *Site) Fitted {
	l := SDPA{heads: s.Int("heads"), kvHeads: cmp.Or(s.Int("kv_heads"), s.Int("heads")), Causal: s.Bool("causal"), keep: float32(1 - s.Float("dropout"))}
	if !s.floats("dot_product_attention") {
		return Fitted{}
	}
	in := s.In
	if s.Bool("mask") {
		in = in[:len(in)-1]
		if len(in) != 1 && len(in) != 3 {
			s.Fail("from", "with mask: true, dot_product_attention needs four inputs, as in from: [queries, keys, values, mask], or two, "+
				"as in from: [qkv, mask], where qkv concatenates the queries, keys and values")
			return Fitted{}
		}
	}
	l.fused, l.biased = len(in) == 1, len(in) == biasInput+1
	if !l.fitOperands(s, in) {
		return Fitted{}
	}
	l.rope, l.window, l.factor = fitRope(s, l.width), min(s.Int("window"), l.Steps), float32(s.Float("scale"))
	if l.keys != l.Steps && (l.Causal || l.window > 0 || l.biased || s.Float("rope_theta") > 0 || s.variable()) {
		s.Fail("from", "this layer needs as many queries as keys, but it has %d queries and %d keys. They may differ only for sequences of "+
			"fixed length, and without causal, window, rope_theta or relative_bias", l.Steps, l.keys)
		return Fitted{}
	}
	if s.Bool("mask") && !l.fitMask(s) {
		return Fitted{}
	}
	return Fitted{Layer: l, Out: []int{l.Steps, l.dim()}, Sequence: KeepsLength, Random: l.keep < 1, MACs: 2 * l.Steps * l.span(1) * l.dim()}
}

// fitOperands derives the sequence lengths and the head width from the given inputs, and checks that their shapes are
// consistent. The attention mask must not be among them.
func (l *SDPA) fitOperands(s *Site, in []record.Value) bool {
	first := in[0]
	switch {
	case !l.fused && !l.biased && len(in) != 3:
		s.Fail("", "dot_product_attention has %d inputs, but it needs one or three inputs, as in from: [queries, keys, values]", len(in))
		return false
	case len(first.Shape) != 2:
		s.Fail("", "dot_product_attention needs inputs of shape (positions, features), but its first input has shape %s", shapes.String(first.Shape))
		return false
	case l.heads%l.kvHeads != 0:
		s.Fail("", "heads (%d) is not a multiple of kv_heads (%d); change one of them", l.heads, l.kvHeads)
		return false
	}
	heads := []int{l.heads, l.kvHeads, l.kvHeads}
	if l.fused {
		heads = []int{l.heads + 2*l.kvHeads}
	}
	l.Steps, l.keys, l.width = first.Shape[0], first.Shape[0], max(first.Shape[1]/heads[0], 1)
	for i, v := range in {
		if i == biasInput {
			if want := []int{l.Steps, 2 * l.heads}; !slices.Equal(v.Shape, want) || v.Variable != first.Variable {
				s.Fail("from", "the fourth input, the attention bias, has shape %s, but this layer needs %s; "+
					"compute it with a relative_bias layer that reads the same sequence and has the same number of heads", shapes.String(v.Shape), shapes.String(want))
				return false
			}
			break
		}
		if i == operandK && len(v.Shape) == 2 {
			l.keys = v.Shape[0]
		}
		if len(v.Shape) != 2 || v.Shape[0] != l.keys || v.Shape[1] != heads[i]*l.width || v.Variable != first.Variable {
			s.Fail("heads", "%s", l.operandFault(i, v, heads[i]))
			return false
		}
	}
	return true
}

// operandFault explains why v, the input with index i, does not fit the layer, which splits it into the given number of
// heads.
func (l SDPA) operandFault(i int, v record.Value, heads int) string {
	name := []string{"queries", "keys", "values"}[i]
	if l.fused {
		name = "concatenated queries, keys and values"
	}

	switch {
	case len(v.Shape) != 2:
		return fmt.Sprintf("the %s have shape %s, but they must have two axes, (positions, features)", name, shapes.String(v.Shape))
	case v.Shape[0] != l.keys:
		return fmt.Sprintf("the %s have %d positions, but the keys have %d; both must have the same length", name, v.Shape[0], l.keys)
	case v.Shape[1]%heads != 0:
		return fmt.Sprintf("the %s have %d features, which is not divisible by their %d heads; change the number of heads or of features", name, v.Shape[1], heads)
	case v.Shape[1] != heads*l.width:
		return fmt.Sprintf("the %s have %d features, but they need %d, because they have %d heads and a query head has %d features", name, v.Shape[1], heads*l.width, heads, l.width)
	}
	return fmt.Sprintf("the queries and the %s must both have a fixed length or both a variable length, but only one of them is variable", name)
}

func (l SDPA) dim() int   { return l.heads * l.width }
func (l SDPA) kvDim() int { return l.kvHeads * l.width }
func (l SDPA) group() int { return l.heads / l.kvHeads }

// keysFor returns the number of keys in a record with n queries.
func (l SDPA) keysFor(n int) int { return n + l.keys - l.Steps }

// KeepsDY implements Keeper. Backward leaves the output gradient unchanged.
func (SDPA) KeepsDY() bool { return true }

func (l SDPA) scale() float32 { return cmp.Or(l.factor, float32(1/math.Sqrt(float64(l.width)))) }

// Continues implements Incremental. Decoding with a KV cache requires causal attention without a position bias or a
// mask.
func (l SDPA) Continues() bool { return l.Causal && !l.biased && l.masks == 0 }

// CacheSize implements Incremental.
func (l SDPA) CacheSize() int { return 2 * paddedKeys(l.blockKeys()) * l.kvDim() }

// These constants identify the queries, keys and values of attention.
const (
	operandQ = iota
	operandK
	operandV
)

// operand locates the queries, the keys or the values among the layer's inputs, and i selects which of the three. It
// returns the index of the input that holds them, the row length of that input, and their first column.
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

// sdpaTensors holds the tensors of one attention call. The forward pass sets x and y, and the backward pass sets x, dx
// and dy. dx[i] is nil if the gradient of input i is not needed.
type sdpaTensors struct {
	x, dx [4][]float32
	y, dy []float32
	// flags marks the sequence positions that are padding. It has one entry per position, which equals the constant
	// "skipped" at padding. It is empty if there is no padding.
	flags []int32
}

// sdpaBatch runs the forward or backward pass of an attention layer as tensor.Tasks. An executor reuses one sdpaBatch
// for all of its layers.
type sdpaBatch struct {
	SDPA
	sdpaTensors
	p       *Pass
	offsets []int      // offsets holds the record boundaries. It is nil if all records have a fixed length.
	table   *ropeTable // table holds the cosines and sines of the rotary embeddings. It is nil if the layer has none.
	tables  ropeTables
	each    int  // each is the number of key/value heads per task.
	joins   bool // joins means that a task may batch several attention heads into one kernel call.
	split   sdpaSplit
}

// run computes the output t.y. If t.dy is set, it computes the input gradients t.dx instead.
func (l SDPA) run(p *Pass, t sdpaTensors) {
	b := &p.v.Room.attention
	b.SDPA, b.sdpaTensors, b.p, b.offsets = l, t, p, p.Offsets()
	// Find the longest record, and estimate the cost of the pass for the thread pool.
	longest, longestWhole, positions, scores := 0, 0, 0, 0
	for r := range p.Rows() {
		n := b.start(r+1) - b.start(r)
		whole := p.removed(r) + n // the length of the record with its shared prefix
		longest, longestWhole = max(longest, n), max(longestWhole, whole)
		past := p.cache(r).Past
		positions = max(positions, past+whole)
		// Count at least 8 queries, because a record with fewer is memory-bound.
		scores += max(n, 8) * min(past+l.keysFor(whole), l.blockKeys())
	}
	b.table = b.tables.table(l.rope, positions)
	b.joins = l.group() == 1 && !l.biased && l.masks == 0 && l.window == 0 && b.table == nil && len(t.flags) == 0 && p.v.Caches == nil && p.v.Prefix.KV == nil
	b.each = b.headsPerTask()
	work := 2*scores*l.dim() + blockWork*p.Rows()*l.heads
	if b.split.choose(b, longest, longestWhole) {
		b.split.run(work)
	} else {
		p.Engine().Parallel(b, p.Rows()*l.kvHeads/b.each, work)
	}
}

// headsPerTask returns the number of key/value heads that each parallel task computes. The result divides kvHeads.
func (b *sdpaBatch) headsPerTask() int {
	// All heads accumulate into the gradient of the same mask, so one task must compute them in a fixed order.
	if b.masks == 1 && b.dx[b.maskInput()] != nil {
		return b.kvHeads
	}

	// Consecutive heads in one task can share kernel calls, and each can prefetch the next.
	const tasksPerThread = 16
	each := max(min(b.p.Rows()*b.kvHeads/(tasksPerThread*b.p.Engine().Threads()), b.kvHeads), 1)
	for b.kvHeads%each != 0 {
		each--
	}
	return each
}

// blockWork is the fixed overhead of computing one query head of one record, expressed in multiply-adds.
const blockWork = 1 << 16

// headAt returns an sdpaHead for the i-th key/value head of the batch. The heads are numbered record by record.
func (b *sdpaBatch) headAt(eng *tensor.Engine, i int) sdpaHead {
	row := i / b.kvHeads
	shared := b.p.removed(row)
	return sdpaHead{sdpaBatch: b, eng: eng, row: row, head: i % b.kvHeads, count: 1, first: b.start(row), n: b.start(row+1) - b.start(row),
		shared: shared, past: b.p.cache(row).Past + shared}
}

// start returns the first position of a record in the batch.
func (b *sdpaBatch) start(row int) int {
	if b.offsets != nil {
		return b.offsets[row]
	}
	return row * b.Steps
}

// Run implements tensor.Tasks.
func (b *sdpaBatch) Run(eng *tensor.Engine, task int) {
	for i, end := task*b.each, (task+1)*b.each; i < end; {
		h := b.headAt(eng, i)
		h.count = min(h.joinable(), end-i)
		i += h.count
		h.followed = i < end

		if h.n > 0 {
			h.run()
		} else if h.masks > 0 && h.dx[h.maskInput()] != nil {
			h.clearMaskGradient()
		}
	}
}

// Traffic returns the total size in bytes of the pass's tensors, for the estimate in tensor.Engine.Traffic.
func (b *sdpaBatch) Traffic() int {
	n := len(b.y) + len(b.dy)
	for i := range b.x {
		n += len(b.x[i]) + len(b.dx[i])
	}
	return 4 * n
}
