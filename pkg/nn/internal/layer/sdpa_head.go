package layer

import (
	"math"
	"sort"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// QueryBlock is the number of queries whose probabilities exist at once. Keys that no query of a
// block sees are skipped.
const QueryBlock = 64

// sdpaHead computes one key and value head of one record, with the query heads that share it.
// Its buffers are scratch memory of its engine.
//
// In a short record it computes several heads at once, since the calls for one would take longer than its arithmetic.
// Their columns then lie side by side, as in the operands, and their scores below each other.
type sdpaHead struct {
	*sdpaBatch
	eng      *tensor.Engine
	head     int // of the keys and values
	count    int // of the heads from that one on
	row      int // the record
	first, n int // its positions in the batch

	k, v, dk, dv []float32 // (keys, W); k is rotated
	spare        []float32 // as large, for RoPE
	// kT and vT are (W, ld), transposed once for all blocks. A score is then a single chain,
	// whatever the number of keys.
	kT, vT []float32
	ld     int
	base   int // the position of the first of kT and v

	q, dq               []float32 // (QueryBlock, W); q is rotated and scaled
	probs, mask, dprobs []float32 // (QueryBlock, keys)
}

// paddedKeys returns the row length of transposed keys: an odd number of cache lines, so that
// rows do not compete for the same cache sets.
func paddedKeys(n int) int { return ((n+15)/16 | 1) * 16 }

// Scratch returns the sizes of the three kinds of buffers for n positions after some past ones, and
// that of all buffers.
func (l SDPA) Scratch(n, past int) (keys, block, scores, all int) {
	queries, s := min(QueryBlock, n), l.keysFor(n)
	keys, block, scores = paddedKeys(s)*l.width, (queries*l.width+15)/16*16, queries*paddedKeys(min(past+s, l.blockKeys()))
	return keys, block, scores, 7*keys + 2*block + 3*scores
}

// joinedElements is the most elements that the keys or the scores of several heads have together.
const joinedElements = 6 << 10

// joinable returns the number of heads that the record can compute at once.
func (h *sdpaHead) joinable() int {
	if !h.joins || h.n > QueryBlock {
		return 1
	}
	return max(joinedElements/(paddedKeys(h.keysFor(h.n))*max(h.n, h.width)), 1)
}

// columns returns the length of a row of the buffers.
func (h *sdpaHead) columns() int { return h.count * h.width }

// gemm computes a product for each head. The strides are the distances between heads in c, a and b.
func (h *sdpaHead) gemm(c, a, b []float32, g tensor.Gemm, strides [3]int) {
	h.eng.GemmBatch(c, a, b, g, h.count, strides[0], strides[1], strides[2])
}

// allocate divides the engine's scratch memory.
func (h *sdpaHead) allocate() {
	h.ld = paddedKeys(h.keysFor(h.n))
	keys, block, scores, all := h.Scratch(h.n, h.past)
	free := h.eng.Scratch(h.count * all)
	take := func(n int) (part []float32) {
		part, free = free[:h.count*n], free[h.count*n:]
		return part
	}
	h.k, h.v, h.kT, h.spare, h.q, h.probs = take(keys), take(keys), take(keys), take(keys), take(block), take(scores)
	h.mask, h.dprobs, h.dq, h.vT, h.dk, h.dv = take(scores), take(scores), take(block), take(keys), take(keys), take(keys)
}

// origin returns the first position of the record in an operand.
func (h *sdpaHead) origin(operand int) int {
	if operand == operandQ || h.keys == h.Steps {
		return h.first
	}
	return h.row * h.keys
}

// load copies m positions of a head of an operand to dst (m, W), and applies RoPE.
func (h *sdpaHead) load(dst []float32, operand, head, from, m int) {
	input, stride, column := h.operand(operand)
	x, w := h.x[input][(h.origin(operand)+from)*stride+column+head*h.width:], h.columns()
	h.eng.CopyStrided(tensor.Strided{X: dst, Step: w}, tensor.Strided{X: x, Step: stride}, m, w)
	if operand != operandV {
		h.table.rotate(h.eng, dst[:m*w], h.spare, h.past+from, false)
	}
}

// store is the backward pass of load. It overwrites d.
func (h *sdpaHead) store(d []float32, operand, head, from, m int) {
	input, stride, column := h.operand(operand)
	if h.dx[input] == nil {
		return
	}
	dx, w := h.dx[input][(h.origin(operand)+from)*stride+column+head*h.width:], h.columns()
	if operand != operandV {
		h.table.rotate(h.eng, d[:m*w], h.spare, from, true)
	}
	h.eng.CopyStrided(tensor.Strided{X: dx, Step: stride}, tensor.Strided{X: d, Step: w}, m, w)
}

// loadKeys loads the keys and values. With a KVCache it appends them to those of earlier
// positions, and attends to all.
func (h *sdpaHead) loadKeys() {
	h.load(h.k, operandK, h.head, 0, h.keysFor(h.n))
	h.load(h.v, operandV, h.head, 0, h.keysFor(h.n))
	if h.p.v.Cache == nil {
		h.transpose(h.kT, h.k)
		return
	}
	h.remember()
}

// transpose sets dst (W, ld) to the transposed x (keys, W), padded with zeros.
func (h *sdpaHead) transpose(dst, x []float32) {
	clear(x[h.keysFor(h.n)*h.columns():])
	h.eng.Transpose(dst, x, h.ld, h.columns())
}

// weights loads the queries of a block and returns their probabilities, and with dropout the mask.
func (h *sdpaHead) weights(b queryBlock) (probs, mask []float32) {
	head, from, m, key, seen := b.head, b.from, b.m, b.key, b.seen
	query, first := h.past+from, h.base+key
	h.load(h.q, operandQ, head, from, m)
	h.eng.Scale(h.q[:m*h.columns()], h.scale())
	probs = h.probs[:h.count*m*seen]
	h.gemm(probs, h.q, h.kT[key:], tensor.Gemm{M: m, N: seen, K: h.width, Lda: h.columns(), Ldb: h.ld}, [3]int{m * seen, h.width, h.width * h.ld})
	if h.biased {
		h.addBias(probs, head, query, first, m)
	}
	for i := 0; i < m && (h.window > 0 || len(h.flags) > 0); i++ {
		h.hide(probs[i*seen:][:seen], first, query+i)
	}
	switch {
	case h.masks > 0:
		h.maskedSoftmax(probs, head, query, first, m)
	case h.count > 1 && h.Causal:
		h.eng.RowSoftmaxCausal(probs, probs, h.count, m)
	default:
		h.eng.RowSoftmaxPrefix(probs, probs, h.count*m, seen, h.endKey(query)-first)
	}
	if h.drops() {
		lane, before := h.draws()
		mask = h.mask[:len(probs)]
		h.eng.DropoutMask(mask, h.keep, h.p.Stream(lane), before+uint64((head*h.n+from)*h.keysFor(h.n)))
	}
	return probs, mask
}

// draws returns the lane of the record, and how many of its random numbers belong to earlier
// records: one for each head and pair of positions.
func (h *sdpaHead) draws() (lane int, before uint64) {
	lane = sort.SearchInts(h.p.v.Bounds, h.row+1) - 1
	for r := h.p.v.Bounds[lane]; r < h.row; r++ {
		n := h.start(r+1) - h.start(r)
		before += uint64(h.heads * n * h.keysFor(n))
	}
	return lane, before
}

// hide excludes distant earlier positions and padding from the scores of a query, which always sees
// itself. The scores are those of the keys from first on.
func (h *sdpaHead) hide(scores []float32, first, query int) {
	never := float32(math.Inf(-1))
	for j := range query - h.reach() - first {
		scores[j] = never
	}
	if len(h.flags) == 0 {
		return
	}
	for j, flag := range h.flags[h.first+first:][:len(scores)] {
		if flag == skipped && first+j != query {
			scores[j] = never
		}
	}
}

// queryBlock is m queries of a head, from one on. They see some keys, from h.base+key on.
type queryBlock struct{ head, from, m, key, seen int }

// blocks returns the number of blocks of the query heads.
func (h *sdpaHead) blocks() int { return (h.n + QueryBlock - 1) / QueryBlock * h.group() }

// block returns block i. The gradients of keys and values add up in this order.
func (h *sdpaHead) block(i int) queryBlock {
	from := i / h.group() * QueryBlock
	m, first := min(QueryBlock, h.n-from), h.firstKey(h.past+from)
	return queryBlock{h.head*h.group() + i%h.group(), from, m, first - h.base, min(h.endKey(h.past+from+m-1), h.past+h.keysFor(h.n)) - first}
}

// forward computes the output of a block.
func (h *sdpaHead) forward(b queryBlock) {
	probs, mask := h.weights(b)
	if mask != nil {
		h.eng.Mul(probs, probs, mask)
	}
	g := tensor.Gemm{M: b.m, N: h.width, K: b.seen, Ldb: h.columns(), Ldc: h.dim()}
	h.gemm(h.y[h.outputAt(b):], probs, h.v[b.key*h.width:], g, [3]int{h.width, b.m * b.seen, h.width})
}

// outputAt returns where a block begins in y and dy.
func (h *sdpaHead) outputAt(b queryBlock) int { return (h.first+b.from)*h.dim() + b.head*h.width }

// backwardQueries computes for a block, with probabilities P and scores S,
//
//	dP = dY Vᵀ      dS = softmax'(dP)      dQ = dS K
//
// It leaves dS in h.dprobs, and P after dropout in *h.dropped().
func (h *sdpaHead) backwardQueries(b queryBlock) {
	probs, mask := h.weights(b)
	w, dp := h.width, h.dprobs[:len(probs)]
	h.gemm(dp, h.dy[h.outputAt(b):], h.vT[b.key:], tensor.Gemm{M: b.m, N: b.seen, K: w, Lda: h.dim(), Ldb: h.ld}, [3]int{b.m * b.seen, w, w * h.ld})
	if mask != nil {
		h.eng.Mul(dp, dp, mask)
		h.eng.Mul(mask, mask, probs)
	}
	h.eng.RowSoftmaxBackward(dp, dp, probs, h.count*b.m, b.seen)
	if h.biased && h.dx[biasInput] != nil {
		h.addBiasGradient(dp, b.head, b.from, b.key, b.m)
	}
	if h.masks > 0 && h.dx[h.maskInput()] != nil {
		h.addMaskGradient(dp, b.head, b.from, b.key, b.m)
	}
	h.gemm(h.dq, dp, h.k[b.key*w:], tensor.Gemm{M: b.m, N: w, K: b.seen, Ldb: h.columns(), Ldc: h.columns()}, [3]int{w, b.m * b.seen, w})
	h.eng.Scale(h.dq[:b.m*h.columns()], h.scale())
	h.store(h.dq, operandQ, b.head, b.from, b.m)
}

// dropped returns the buffer in which backwardQueries leaves P.
func (h *sdpaHead) dropped() *[]float32 {
	if h.drops() {
		return &h.mask
	}
	return &h.probs
}

func (h *sdpaHead) drops() bool { return h.keep < 1 && h.p.Training() }

// backwardKeys follows backwardQueries. For those of the keys from to to, exclusive, that the block sees, it computes
//
//	dV += Pᵀ dY      dK += dSᵀ Q
func (h *sdpaHead) backwardKeys(b queryBlock, from, to int) {
	if from, to = max(from, b.key), min(to, b.key+b.seen); from >= to {
		return
	}
	g := tensor.Gemm{M: to - from, N: h.width, K: b.m, TransA: true, Accumulate: true, Lda: b.seen, Ldb: h.columns(), Ldc: h.columns()}
	strides := [3]int{h.width, b.m * b.seen, h.width}
	h.gemm(h.dk[from*h.width:], h.dprobs[from-b.key:], h.q, g, strides)
	g.Ldb = h.dim()
	h.gemm(h.dv[from*h.width:], (*h.dropped())[from-b.key:], h.dy[h.outputAt(b):], g, strides)
}

// run computes the forward pass or, if there is a gradient, the backward pass.
func (h *sdpaHead) run() {
	h.allocate()
	h.loadKeys()
	if h.dy != nil {
		h.transpose(h.vT, h.v)
		clear(h.dk)
		clear(h.dv)
	}
	if h.biased && h.dx[biasInput] != nil {
		h.clearBiasGradient()
	}
	if h.masks > 0 && h.dx[h.maskInput()] != nil {
		h.clearMaskGradient()
	}
	for i := range h.blocks() {
		if b := h.block(i); h.dy != nil {
			h.backwardQueries(b)
			h.backwardKeys(b, 0, h.keysFor(h.n))
		} else {
			h.forward(b)
		}
	}
	if h.dy != nil {
		h.store(h.dk, operandK, h.head, 0, h.keysFor(h.n))
		h.store(h.dv, operandV, h.head, 0, h.keysFor(h.n))
	}
	if h.p.v.Cache != nil {
		h.evict()
	}
}
