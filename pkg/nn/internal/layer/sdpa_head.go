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
type sdpaHead struct {
	*sdpaBatch
	eng      *tensor.Engine
	head     int // of the keys and values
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

// allocate divides the engine's scratch memory.
func (h *sdpaHead) allocate() {
	h.ld = paddedKeys(h.keysFor(h.n))
	keys, block, scores, all := h.Scratch(h.n, h.past)
	free := h.eng.Scratch(all)
	take := func(n int) (part []float32) {
		part, free = free[:n], free[n:]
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
	x, w := h.x[input][(h.origin(operand)+from)*stride+column+head*h.width:], h.width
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
	dx, w := h.dx[input][(h.origin(operand)+from)*stride+column+head*h.width:], h.width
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
	clear(x[h.keysFor(h.n)*h.width:])
	h.eng.Transpose(dst, x, h.ld, h.width)
}

// weights loads m queries of a head and computes their probabilities. It returns the keys that
// they see, seen from h.base+key on, and with dropout the mask.
func (h *sdpaHead) weights(head, from, m int) (key, seen int, probs, mask []float32) {
	query := h.past + from
	first := h.firstKey(query)
	key, seen = first-h.base, min(h.endKey(query+m-1), h.past+h.keysFor(h.n))-first
	h.load(h.q, operandQ, head, from, m)
	h.eng.Scale(h.q[:m*h.width], h.scale())
	probs = h.probs[:m*seen]
	h.eng.Gemm(probs, h.q, h.kT[key:], tensor.Gemm{M: m, N: seen, K: h.width, Ldb: h.ld})
	if h.biased {
		h.addBias(probs, head, query, first, m)
	}
	for i := 0; i < m && (h.window > 0 || len(h.flags) > 0); i++ {
		h.hide(probs[i*seen:][:seen], first, query+i)
	}
	if h.masks > 0 {
		h.maskedSoftmax(probs, head, query, first, m)
	} else {
		h.eng.RowSoftmaxPrefix(probs, probs, m, seen, h.endKey(query)-first)
	}
	if h.keep < 1 && h.p.Training() {
		lane, before := h.draws()
		mask = h.mask[:len(probs)]
		h.eng.DropoutMask(mask, h.keep, h.p.Stream(lane), before+uint64((head*h.n+from)*h.keysFor(h.n)))
	}
	return key, seen, probs, mask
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

// forward computes m rows of the output of a query head.
func (h *sdpaHead) forward(head, from, m int) {
	key, seen, probs, mask := h.weights(head, from, m)
	if mask != nil {
		h.eng.Mul(probs, probs, mask)
	}
	h.eng.Gemm(h.y[(h.first+from)*h.dim()+head*h.width:], probs, h.v[key*h.width:], tensor.Gemm{M: m, N: h.width, K: seen, Ldc: h.dim()})
}

// backward computes for m queries of a head, with probabilities P and scores S,
//
//	dP = dY Vᵀ      dV += Pᵀ dY      dS = softmax'(dP)      dQ = dS K      dK += dSᵀ Q
func (h *sdpaHead) backward(head, from, m int) {
	key, seen, probs, mask := h.weights(head, from, m)
	w, d, dp := h.width, h.dim(), h.dprobs[:len(probs)]
	dy := h.dy[(h.first+from)*d+head*w:]
	h.eng.Gemm(dp, dy, h.vT[key:], tensor.Gemm{M: m, N: seen, K: w, Lda: d, Ldb: h.ld})
	dropped := probs
	if mask != nil {
		h.eng.Mul(dp, dp, mask)
		h.eng.Mul(mask, mask, probs)
		dropped = mask
	}
	h.eng.Gemm(h.dv[key*w:], dropped, dy, tensor.Gemm{M: seen, N: w, K: m, TransA: true, Accumulate: true, Ldb: d})
	h.eng.RowSoftmaxBackward(dp, dp, probs, m, seen)
	if h.biased && h.dx[biasInput] != nil {
		h.addBiasGradient(dp, head, from, key, m)
	}
	if h.masks > 0 && h.dx[h.maskInput()] != nil {
		h.addMaskGradient(dp, head, from, key, m)
	}
	h.eng.Gemm(h.dk[key*w:], dp, h.q, tensor.Gemm{M: seen, N: w, K: m, TransA: true, Accumulate: true})
	h.eng.Gemm(h.dq, dp, h.k[key*w:], tensor.Gemm{M: m, N: w, K: seen})
	h.eng.Scale(h.dq[:m*w], h.scale())
	h.store(h.dq, operandQ, head, from, m)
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
	for from := 0; from < h.n; from += QueryBlock {
		for head := h.head * h.group(); head < (h.head+1)*h.group(); head++ {
			if m := min(QueryBlock, h.n-from); h.dy != nil {
				h.backward(head, from, m)
			} else {
				h.forward(head, from, m)
			}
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
