package layer

import (
	"math"
	"sort"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// QueryBlock is the number of queries that attention processes at a time. Only the probabilities of one block are held
// in memory. Keys that no query in the block attends to are skipped.
const QueryBlock = 64

// sdpaHead computes attention for one key/value head of one record, together with the query heads that share it. Its
// buffers are slices of the engine's scratch memory.
//
// For a short record, the overhead of the kernel calls would exceed the arithmetic of a single head, so an sdpaHead
// computes several heads at once. Their columns then lie side by side, as they do in the layer's inputs, and their
// score matrices are stacked.
type sdpaHead struct {
	*sdpaBatch
	eng      *tensor.Engine
	head     int // head is the index of the first key/value head.
	count    int // count is the number of consecutive heads that are computed at once.
	row      int // row is the index of the record in the batch.
	first, n int // first and n are the record's first position in the batch and its length.
	// past is the number of positions before the first query. They are either in the KV cache or a shared prefix, and
	// shared is their number in the second case.
	past, shared int
	followed     bool // followed means that this thread computes the next key/value head afterwards.

	// k and v hold the keys and the values, and dk and dv their gradients. Each has the shape (keys, head width). The
	// keys already have rotary embeddings applied.
	k, v, dk, dv []float32
	// kT and vT are the transposed keys and values, with the shape (head width, ld), where ld is the padded number of
	// keys. They are transposed once and reused for all query blocks. In this layout each score is one sequential sum,
	// so its rounding does not depend on the number of keys.
	kT, vT []float32
	ld     int
	base   int // base is the sequence position of the first key and value that are held in the buffers kT and v.

	// q holds one block of queries, and dq their gradient. Both have the shape (QueryBlock, head width). The queries
	// are already scaled and have rotary embeddings applied.
	q, dq []float32
	// These buffers hold the attention probabilities of one block of queries, their dropout mask and their gradient.
	// Each has the shape (QueryBlock, keys).
	probs, mask, dprobs []float32
}

// paddedKeys returns the row length of a transposed matrix of n keys. It rounds n up to an odd number of cache lines,
// so that the rows do not compete for the same cache sets.
func paddedKeys(n int) int { return ((n+15)/16 | 1) * 16 }

// Scratch returns the sizes of the scratch buffers of one attention head, in elements. n is the length of the record,
// and past is the number of earlier positions in the KV cache.
//
// The result keys is the size of one buffer of keys, block is the size of one block of queries, and scores is the size
// of one score matrix. The result all is the total size of all buffers.
func (l SDPA) Scratch(n, past int) (keys, block, scores, all int) {
	queries, s := min(QueryBlock, n), l.keysFor(n)
	keys, block, scores = paddedKeys(s)*l.width, (queries*l.width+15)/16*16, queries*paddedKeys(min(past+s, l.blockKeys()))
	return keys, block, scores, 6*keys + 2*block + 3*scores
}

// joinedElements limits how many attention heads are computed in the same kernel calls. The keys of all these heads may
// have at most this many elements in total. The same limit applies to their scores.
const joinedElements = 6 << 10

// maxJoined is the length of the longest record whose heads may be computed in the same kernel calls.
const maxJoined = 48

// joinable returns the largest number of heads that can be computed at once for this record.
func (h *sdpaHead) joinable() int {
	if !h.joins || h.n > maxJoined {
		return 1
	}
	return max(joinedElements/(paddedKeys(h.keysFor(h.n))*max(h.n, h.width)), 1)
}

// columns returns the row length of the query, key and value buffers, which hold h.count heads side by side.
func (h *sdpaHead) columns() int { return h.count * h.width }

// gemm computes one matrix product for each of the h.count heads. strides holds the distances between consecutive heads
// in c, a and b. In causal attention, mask locates the scores that need not be computed or read.
func (h *sdpaHead) gemm(c, a, b []float32, g tensor.Gemm, strides [3]int, mask tensor.Causal) {
	if (h.n > maxJoined || h.p.v.Caches != nil) && h.fitsCache() {
		h.eng.GemmCausal(c, a, b, g, mask)
	} else {
		h.eng.GemmBatch(c, a, b, g, h.count, strides[0], strides[1], strides[2])
	}
}

// fitsCache reports whether the record has so few keys that its products should read them in place, and that the L2
// cache also has space for the next head. With 1,024 keys, the blocked products of GemmBatch are faster.
func (h *sdpaHead) fitsCache() bool { return h.ld <= 336 }

// causal describes the causal mask of a block's scores, in a product that writes them, or that reads them as its left
// operand. If attention is not causal, the result masks nothing.
func (h *sdpaHead) causal(b queryBlock, read bool) tensor.Causal {
	if !h.Causal {
		return tensor.Causal{OfA: read, Diagonal: b.seen}
	}
	return tensor.Causal{OfA: read, Diagonal: h.past + b.from - h.base - b.key}
}

// allocate carves the head's buffers out of the engine's scratch memory.
func (h *sdpaHead) allocate() {
	h.ld = paddedKeys(h.keyCount())
	queries := h.shared + h.n
	if h.decodes() {
		queries = h.group()
	}
	keys, block, scores, all := h.Scratch(queries, h.past-h.shared)
	free := h.eng.Scratch(h.count * all)
	take := func(n int) (part []float32) {
		part, free = free[:h.count*n], free[h.count*n:]
		return part
	}
	h.k, h.v, h.kT, h.q, h.probs = take(keys), take(keys), take(keys), take(block), take(scores)
	h.mask, h.dprobs, h.dq, h.vT, h.dk, h.dv = take(scores), take(scores), take(block), take(keys), take(keys), take(keys)
}

// origin returns the row at which this record starts in the queries, the keys or the values. The argument selects which
// of the three.
func (h *sdpaHead) origin(operand int) int {
	if operand == operandQ || h.keys == h.Steps {
		return h.first
	}
	return h.row * h.keys
}

// copy copies m rows of one head's queries, keys or values, or of their gradient, and multiplies them by factor. If this
// thread computes the next head too, copy prefetches that head's columns. Otherwise it prefetches eight rows ahead.
func (h *sdpaHead) copy(dst, x tensor.Strided, factor float32, operand, head, m int) {
	ahead := 8 * max(dst.Step, x.Step)
	if h.fitsCache() && (h.followed || operand == operandQ && (head+1)%h.group() != 0) {
		ahead = h.columns()
	}
	h.eng.CopyScaledStrided(dst, x, factor, m, h.columns(), ahead)
}

// load copies one head's queries, keys or values at the sequence positions [from, from+m) into dst. It applies RoPE to
// queries and keys, and then multiplies by factor.
func (h *sdpaHead) load(dst []float32, factor float32, operand, head, from, m int) {
	input, stride, column := h.operand(operand)
	x, w := tensor.Strided{X: h.x[input][(h.origin(operand)+from)*stride+column+head*h.width:], Step: stride}, h.columns()
	if h.table == nil || operand == operandV {
		h.copy(tensor.Strided{X: dst, Step: w}, x, factor, operand, head, m)
		return
	}

	h.copy(tensor.Strided{X: dst, Step: w}, x, 1, operand, head, m)
	h.table.rotate(h.eng, dst[:m*w], h.past+from, false)
	if factor != 1 {
		h.eng.Scale(dst[:m*w], factor)
	}
}

// store is the backward pass of load: it copies the gradient d of one head's queries, keys or values to the gradient of
// the layer's input. It may overwrite d.
func (h *sdpaHead) store(d []float32, factor float32, operand, head, from, m int) {
	input, stride, column := h.operand(operand)
	if h.dx[input] == nil {
		return
	}
	dx, w := tensor.Strided{X: h.dx[input][(h.origin(operand)+from)*stride+column+head*h.width:], Step: stride}, h.columns()
	if h.table == nil || operand == operandV {
		h.copy(dx, tensor.Strided{X: d, Step: w}, factor, operand, head, m)
		return
	}

	if factor != 1 {
		h.eng.Scale(d[:m*w], factor)
	}
	h.table.rotate(h.eng, d[:m*w], h.past+from, true)
	h.copy(dx, tensor.Strided{X: d, Step: w}, 1, operand, head, m)
}

// loadKeys loads the record's keys and values, after those of its shared prefix. If there is a KV cache, it appends
// them to the cache, so that the queries also attend to the earlier positions.
func (h *sdpaHead) loadKeys() {
	h.loadPrefix()
	h.load(h.k[h.shared*h.width:], 1, operandK, h.head, 0, h.keysFor(h.n))
	h.load(h.v[h.shared*h.width:], 1, operandV, h.head, 0, h.keysFor(h.n))
	if h.p.v.Caches == nil {
		h.transpose(h.kT, h.k)
		return
	}
	h.appendToCache()
}

// transpose writes the transpose of x, a matrix of keys or values, to dst. The rows of dst are padded with zeros to the
// length h.ld.
func (h *sdpaHead) transpose(dst, x []float32) {
	clear(x[h.keyCount()*h.columns():])
	h.eng.Transpose(dst, x, h.ld, h.columns())
}

// weights loads the queries of a block and returns their attention probabilities. If dropout is active, it also returns
// the dropout mask, which it has not applied yet.
func (h *sdpaHead) weights(b queryBlock) (probs, mask []float32) {
	head, from, m, key, seen := b.head, b.from, b.m, b.key, b.seen
	query, first := h.past+from, h.base+key
	h.load(h.q, h.scale(), operandQ, head, from, m)
	probs = h.probs[:h.count*m*seen]
	g := tensor.Gemm{M: m, N: seen, K: h.width, Lda: h.columns(), Ldb: h.ld}
	h.gemm(probs, h.q, h.kT[key:], g, [3]int{m * seen, h.width, h.width * h.ld}, h.causal(b, false))
	// Add the position bias, and hide keys that are padding or lie before the sliding window.
	if h.biased {
		h.addBias(probs, head, query, first, m)
	}
	for i := 0; i < m && (h.window > 0 || len(h.flags) > 0); i++ {
		h.hide(probs[i*seen:][:seen], first, query+i)
	}
	// Turn the scores into probabilities. Keys after a query's last visible key get probability 0.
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

// draws locates the record's dropout mask in the random stream of its lane. It returns the lane, and the count of
// random numbers that the earlier records of that lane use. A record uses one number per head and query-key pair.
func (h *sdpaHead) draws() (lane int, before uint64) {
	lane = sort.SearchInts(h.p.v.Bounds, h.row+1) - 1
	for r := h.p.v.Bounds[lane]; r < h.row; r++ {
		n := h.start(r+1) - h.start(r)
		before += uint64(h.heads * n * h.keysFor(n))
	}
	return lane, before
}

// hide sets a query's scores to -Inf for keys that are padding or lie before its sliding window. A query always attends
// to itself, even if it is padding. The second argument is the position of the key that scores[0] belongs to.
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

// queryBlock is a block of m consecutive queries of one query head. The field from is the position of its first query.
// The block attends to a range of consecutive keys. That range starts at position sdpaHead.base + key, and the field
// seen is its length.
type queryBlock struct{ head, from, m, key, seen int }

// blocks returns the total number of query blocks in the query heads that share this key/value head.
func (h *sdpaHead) blocks() int { return (h.n + QueryBlock - 1) / QueryBlock * h.group() }

// block returns the i-th query block. The gradients of the keys and values are accumulated in the order of i.
func (h *sdpaHead) block(i int) queryBlock {
	from := i / h.group() * QueryBlock
	m, first := min(QueryBlock, h.n-from), h.firstKey(h.past+from)
	return queryBlock{h.head*h.group() + i%h.group(), from, m, first - h.base, min(h.endKey(h.past+from+m-1), h.past+h.keysFor(h.n)) - first}
}

// forward computes the attention output for a block of queries.
func (h *sdpaHead) forward(b queryBlock) {
	probs, mask := h.weights(b)
	if mask != nil {
		h.eng.Mul(probs, probs, mask)
	}
	g := tensor.Gemm{M: b.m, N: h.width, K: b.seen, Ldb: h.columns(), Ldc: h.dim()}
	h.gemm(h.y[h.outputAt(b):], probs, h.v[b.key*h.width:], g, [3]int{h.width, b.m * b.seen, h.width}, h.causal(b, true))
}

// outputAt returns the offset at which a query block starts in the output y and in its gradient dy.
func (h *sdpaHead) outputAt(b queryBlock) int { return (h.first+b.from)*h.dim() + b.head*h.width }

// backwardQueries computes the gradient of a block of queries. With the probabilities P and the scores S, it computes
//
//	dP = dY Vᵀ      dS = softmax'(dP)      dQ = dS K
//
// For backwardKeys, it leaves dS in h.dprobs, and P after dropout in *h.dropped().
func (h *sdpaHead) backwardQueries(b queryBlock) {
	probs, mask := h.weights(b)
	w, dp := h.width, h.dprobs[:len(probs)]
	g := tensor.Gemm{M: b.m, N: b.seen, K: w, Lda: h.dim(), Ldb: h.ld}
	h.gemm(dp, h.dy[h.outputAt(b):], h.vT[b.key:], g, [3]int{b.m * b.seen, w, w * h.ld}, h.causal(b, false))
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
	g = tensor.Gemm{M: b.m, N: w, K: b.seen, Ldb: h.columns(), Ldc: h.columns()}
	h.gemm(h.dq, dp, h.k[b.key*w:], g, [3]int{w, b.m * b.seen, w}, h.causal(b, true))
	h.store(h.dq, h.scale(), operandQ, b.head, b.from, b.m)
}

// dropped returns the buffer in which backwardQueries leaves the attention probabilities after dropout.
func (h *sdpaHead) dropped() *[]float32 {
	if h.drops() {
		return &h.mask
	}
	return &h.probs
}

func (h *sdpaHead) drops() bool { return h.keep < 1 && h.p.Training() }

// backwardKeys adds a query block's contribution to the gradients of the keys and values in [from, to). It must be
// called after backwardQueries. For the keys that the block attends to, it computes
//
//	dV += Pᵀ dY      dK += dSᵀ Q
func (h *sdpaHead) backwardKeys(b queryBlock, from, to int) {
	from, to = max(from, b.key), min(to, b.key+b.seen)
	if from >= to {
		return
	}
	g := tensor.Gemm{M: to - from, N: h.width, K: b.m, TransA: true, Accumulate: true, Lda: b.seen, Ldb: h.columns(), Ldc: h.columns()}
	strides, mask := [3]int{h.width, b.m * b.seen, h.width}, h.causal(b, true)
	mask.Diagonal -= from - b.key
	h.gemm(h.dk[from*h.width:], h.dprobs[from-b.key:], h.q, g, strides, mask)
	g.Ldb = h.dim()
	h.gemm(h.dv[from*h.width:], (*h.dropped())[from-b.key:], h.dy[h.outputAt(b):], g, strides, mask)
}

// run computes the forward pass for this head, or the backward pass if the output gradient h.dy is set.
func (h *sdpaHead) run() {
	h.allocate()
	h.loadKeys()
	h.savePrefix()
	if h.decodes() {
		h.forwardToken()
		h.evict()
		return
	}
	// The query blocks accumulate into the gradients of the keys, the values, the bias and the mask, so initialize
	// those first.
	if h.dy != nil {
		h.transpose(h.vT, h.v)
		h.beginKeyGradients(0, h.keyCount())
	}
	if h.biased && h.dx[biasInput] != nil {
		h.clearBiasGradient()
	}
	if h.masks > 0 && h.dx[h.maskInput()] != nil {
		h.clearMaskGradient()
	}
	for i := range h.blocks() {
		b := h.block(i)
		if h.dy != nil {
			h.backwardQueries(b)
			h.backwardKeys(b, 0, h.keyCount())
		} else {
			h.forward(b)
		}
	}
	// The key and value gradients are complete only after the last query block.
	if h.dy != nil {
		h.storeKeyGradients(0, h.keyCount())
	}
	if h.p.v.Caches != nil {
		h.evict()
	}
}
