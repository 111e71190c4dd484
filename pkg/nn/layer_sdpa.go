package nn

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// sdpa computes scaled dot-product attention, softmax(q kᵀ / sqrt(W)) v, for every head:
//
//	q, y  (L, heads*W)      k, v  (L, kvHeads*W)      L positions of a record
//
// Consecutive query heads share a key and value head (grouped-query attention). A record is
// computed by itself, queryBlock queries at a time, and the backward pass recomputes the
// probabilities. Memory therefore grows with L, not with L².
type sdpa struct {
	heads, kvHeads, width int
	steps                 int // the maximum length
	causal                bool
	fused                 bool    // a single input holds q, k and v side by side
	keep                  float32 // 1 - dropout
	rope                  rope
}

const queryBlock = 64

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
			s.Fail("heads", "input %d is %s, but it must have %d positions of %d heads of equal width", i, shapeString(v.Shape), l.steps, heads[i])
			return Fitted{}
		}
	}
	l.rope = fitRope(s, l.width)
	return Fitted{Layer: l, Out: []int{l.steps, l.dim()}, Sequence: KeepsLength, Random: l.keep < 1,
		Work: l.workSize(), MACs: 2 * l.steps * l.steps * l.dim()}
}

func (l sdpa) dim() int    { return l.heads * l.width }
func (l sdpa) kvDim() int  { return l.kvHeads * l.width }
func (l sdpa) group() int  { return l.heads / l.kvHeads }
func (sdpa) keepsDY() bool { return true }

// sdpaTensors holds the inputs and the output of a batch, and their gradients. An input whose
// gradient is not needed has none.
type sdpaTensors struct {
	x, dx [3][]float32
	y, dy []float32
}

// sdpaRecord holds the buffers of one record, which are parts of Pass.Work.
type sdpaRecord struct {
	sdpa
	sdpaTensors
	p          *Pass
	eng        *tensor.Engine
	lane       int
	draws      uint64    // random numbers that the lane has used
	first, n   int       // the positions of the record in the batch
	past       int       // positions in the cache, before these
	angles     []float32 // see rope.fill
	q, k, v    []float32 // q is scaled; q and k are rotated
	kT         []float32 // (kvDim, ldk): k transposed, so that a score never depends on the number of keys
	ldk        int
	dq, dk, dv []float32
	// (kvHeads, queries, keys) of one block
	probs, mask, dprobs []float32
}

func (l sdpa) workSize() int {
	return l.steps * (l.width + 2*l.dim() + 5*l.kvDim() + 3*l.kvHeads*min(queryBlock, l.steps))
}

// each calls f for every record that has positions.
func (l sdpa) each(p *Pass, t sdpaTensors, f func(r sdpaRecord) (draws uint64)) {
	offsets, longest := p.Offsets(), l.steps
	if offsets != nil {
		longest = 0
		for r := range p.Rows() {
			longest = max(longest, offsets[r+1]-offsets[r])
		}
	}
	r, work := sdpaRecord{sdpa: l, sdpaTensors: t, p: p, eng: p.Engine(), past: p.past()}, p.Work()
	take := func(n int) []float32 {
		part := work[:n]
		work = work[n:]
		return part
	}
	block := l.kvHeads * min(queryBlock, longest) * (r.past + longest)
	r.angles, r.q, r.dq = take(longest*l.width), take(longest*l.dim()), take(longest*l.dim())
	kv := longest * l.kvDim()
	r.k, r.v, r.kT, r.dk, r.dv = take(kv), take(kv), take(kv), take(kv), take(kv)
	r.probs, r.mask, r.dprobs = take(block), take(block), take(block)
	l.rope.fill(r.angles, r.past)
	for r.lane = range p.LaneCount() {
		from, to := p.Lane(r.lane)
		r.draws = 0
		for row := from; row < to; row++ {
			if r.first, r.n = row*l.steps, l.steps; offsets != nil {
				r.first, r.n = offsets[row], offsets[row+1]-offsets[row]
			}
			if r.n > 0 {
				r.draws = f(r)
			}
		}
	}
}

// operand returns where q (0), k (1) or v (2) is: the input, its row length, and the columns.
func (l sdpa) operand(i int) (input, stride, column, columns int) {
	if columns = l.kvDim(); i == 0 {
		columns = l.dim()
	}
	if !l.fused {
		return i, columns, 0, columns
	}
	return 0, l.dim() + 2*l.kvDim(), min(i, 1)*l.dim() + i/2*l.kvDim(), columns
}

func (l sdpa) scale() float32 { return float32(1 / math.Sqrt(float64(l.width))) }

// load copies the operands of the record.
func (r *sdpaRecord) load() {
	for i, to := range [...][]float32{r.q, r.k, r.v} {
		input, stride, column, columns := r.operand(i)
		x := r.x[input][r.first*stride+column:]
		for t := range r.n {
			copy(to[t*columns:][:columns], x[t*stride:])
		}
	}
	r.rope.rotate(r.q[:r.n*r.dim()], r.angles, r.heads, 1)
	r.rope.rotate(r.k[:r.n*r.kvDim()], r.angles, r.kvHeads, 1)
	r.eng.Scale(r.q[:r.n*r.dim()], r.scale())
	r.eng.Transpose(r.kT, r.k, r.n, r.kvDim())
	if r.ldk = r.n; r.p.cache != nil {
		r.extendCache()
	}
}

func (l sdpa) cacheSize() int { return 2 * l.steps * l.kvDim() }

// extendCache appends the keys and values to those of earlier positions, and attends to all.
func (r *sdpaRecord) extendCache() {
	cache := r.p.cache.layers[r.p.n.number]
	kT, v := cache[:len(cache)/2], cache[len(cache)/2:]
	for c := range r.kvDim() {
		copy(kT[c*r.steps+r.past:], r.kT[c*r.n:][:r.n])
	}
	copy(v[r.past*r.kvDim():], r.v[:r.n*r.kvDim()])
	r.kT, r.ldk, r.v = kT, r.steps, v
}

// weights computes the probabilities of m queries, starting at one, for head g of every group. It
// returns the number of keys that they see and, with dropout, the mask.
func (r *sdpaRecord) weights(from, m, g int) (seen int, probs, mask []float32) {
	if seen = r.past + r.n; r.causal {
		seen = r.past + from + m
	}
	w := r.width
	probs = r.probs[:r.kvHeads*m*seen]
	r.eng.GemmBatch(probs, r.q[from*r.dim()+g*w:], r.kT, tensor.Gemm{M: m, N: seen, K: w, Lda: r.dim(), Ldb: r.ldk}, r.kvHeads, m*seen, r.group()*w, w*r.ldk)
	for row := 0; r.causal && row < r.kvHeads*m; row++ {
		later := probs[(row+1)*seen-(m-1-row%m) : (row+1)*seen]
		for i := range later {
			later[i] = float32(math.Inf(-1))
		}
	}
	r.eng.RowSoftmax(probs, probs, r.kvHeads*m, seen)
	if r.keep < 1 && r.p.Training() {
		mask = r.mask[:len(probs)]
		r.eng.DropoutMask(mask, r.keep, r.p.Stream(r.lane), r.draws)
		r.draws += uint64(len(mask))
	}
	return seen, probs, mask
}

func (l sdpa) Forward(p *Pass) {
	t := sdpaTensors{y: p.Y()}
	for i := range p.Inputs() {
		t.x[i] = p.X(i)
	}
	l.each(p, t, sdpaRecord.forward)
}

func (r sdpaRecord) forward() (draws uint64) {
	r.load()
	w, d, y := r.width, r.dim(), r.y[r.first*r.dim():]
	for from := 0; from < r.n; from += queryBlock {
		m := min(queryBlock, r.n-from)
		for g := range r.group() {
			seen, probs, mask := r.weights(from, m, g)
			if mask != nil {
				r.eng.Mul(probs, probs, mask)
			}
			r.eng.GemmBatch(y[from*d+g*w:], probs, r.v, tensor.Gemm{M: m, N: w, K: seen, Ldb: r.kvDim(), Ldc: d}, r.kvHeads, r.group()*w, m*seen, w)
		}
	}
	return r.draws
}

func (l sdpa) Backward(p *Pass) {
	t := sdpaTensors{dy: p.DY()}
	for i := range p.Inputs() {
		t.x[i], t.dx[i] = p.X(i), p.DX(i)
	}
	l.each(p, t, sdpaRecord.backward)
}

func (r sdpaRecord) backward() (draws uint64) {
	r.load()
	dq, dk, dv := r.dq[:r.n*r.dim()], r.dk[:r.n*r.kvDim()], r.dv[:r.n*r.kvDim()]
	clear(dk)
	clear(dv)
	for from := 0; from < r.n; from += queryBlock {
		for g := range r.group() {
			r.backwardBlock(from, min(queryBlock, r.n-from), g)
		}
	}
	r.eng.Scale(dq, r.scale())
	r.rope.rotate(dq, r.angles, r.heads, -1)
	r.rope.rotate(dk, r.angles, r.kvHeads, -1)
	for i, d := range [...][]float32{dq, dk, dv} {
		input, stride, column, columns := r.operand(i)
		for t, dx := 0, r.dx[input]; dx != nil && t < r.n; t++ {
			copy(dx[(r.first+t)*stride+column:][:columns], d[t*columns:])
		}
	}
	return r.draws
}

// backwardBlock computes, with probabilities P and scores S,
//
//	dP = dY Vᵀ      dV += Pᵀ dY      dS = softmax'(dP)      dQ = dS K      dK += dSᵀ Q
func (r *sdpaRecord) backwardBlock(from, m, g int) {
	seen, probs, mask := r.weights(from, m, g)
	w, d, kv, step, each := r.width, r.dim(), r.kvDim(), r.group()*r.width, m*seen
	at, dp := from*d+g*w, r.dprobs[:len(probs)]
	dy := r.dy[r.first*d+at:]
	r.eng.GemmBatch(dp, dy, r.v, tensor.Gemm{M: m, N: seen, K: w, TransB: true, Lda: d, Ldb: kv}, r.kvHeads, each, step, w)
	dropped := probs
	if mask != nil {
		r.eng.Mul(dp, dp, mask)
		r.eng.Mul(mask, mask, probs)
		dropped = mask
	}
	toKeys := tensor.Gemm{M: seen, N: w, K: m, TransA: true, Accumulate: true, Ldb: d, Ldc: kv}
	r.eng.GemmBatch(r.dv, dropped, dy, toKeys, r.kvHeads, w, each, step)
	r.eng.RowSoftmaxBackward(dp, dp, probs, r.kvHeads*m, seen)
	r.eng.GemmBatch(r.dq[at:], dp, r.k, tensor.Gemm{M: m, N: w, K: seen, Ldb: kv, Ldc: d}, r.kvHeads, step, each, w)
	r.eng.GemmBatch(r.dk, dp, r.q[at:], toKeys, r.kvHeads, w, each, step)
}
