package layer

import (
	"cmp"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// keyAlignment is the alignment of the first key that a query block attends to. With aligned starts, a key always lands
// in the same partial sum of the softmax, whichever block reads it. Results with and without a KV cache are therefore
// bit-identical.
const keyAlignment = 16

// reach returns the largest distance at which a query attends to a key.
func (l SDPA) reach() int { return cmp.Or(l.window, max(l.Steps, l.keys)) - 1 }

// span returns the largest number of keys that the given number of consecutive queries can attend to.
func (l SDPA) span(queries int) int {
	if l.Causal {
		return min(queries+l.reach(), l.keys)
	}
	return min(queries+2*l.reach(), l.keys)
}

// blockKeys returns the largest number of keys that a block of queries is multiplied by.
func (l SDPA) blockKeys() int { return l.span(QueryBlock + keyAlignment) }

// firstKey returns the position of the first key to load for a block of queries that starts at the given position. The
// result is rounded down to a multiple of keyAlignment.
func (l SDPA) firstKey(query int) int {
	return max(query-l.reach(), 0) / keyAlignment * keyAlignment
}

// endKey returns the position just after the last key that a query attends to. It does not limit the result to the
// length of the record.
func (l SDPA) endKey(query int) int {
	if l.Causal {
		return query + 1
	}
	return query + l.reach() + 1
}

// Seen estimates which fraction of the layer's maximum work (Fitted.MACs) is really performed. fill is the length of a
// typical record divided by the maximum length. The result is the average number of keys that a query attends to,
// divided by the largest possible number.
func (l SDPA) Seen(fill float64) float64 {
	length, most := float64(fill*float64(l.keys)), float64(l.span(1))
	keys := min(length, most)
	if l.Causal && length > 0 {
		keys -= keys * keys / (2 * length) // In causal attention, the first queries attend to fewer keys.
	}
	return keys / most
}

// The KV cache of a head holds its transposed keys, with the shape (head width, capacity), followed by its values, with
// the shape (capacity, head width). It starts at the first position that the next query needs (see firstKey), and has
// enough spare capacity for one more block of positions.

// Resized implements Resizer. It returns a copy of the KV cache with capacity for the given number of positions, or for
// fewer if the layer's attention never needs that many at once.
func (l SDPA) Resized(cache []float32, positions int) []float32 {
	w, old, ld := l.kvDim()/l.kvHeads, len(cache)/(2*l.kvDim()), paddedKeys(min(positions, l.blockKeys()))
	resized := make([]float32, 2*ld*l.kvDim())
	for head := range l.kvHeads {
		from, to := cache[head*2*w*old:], resized[head*2*w*ld:]
		for c := range w {
			copy(to[c*ld:][:ld], from[c*old:][:old])
		}
		copy(to[w*ld:][:w*ld], from[w*old:][:w*old])
	}
	return resized
}

// cache returns this head's transposed keys and its values in the KV cache.
func (h *sdpaHead) cache() (kT, v []float32) {
	all := h.p.cache(h.row).Data
	size := len(all) / h.kvHeads
	both := all[h.head*size:][:size]
	return both[:size/2], both[size/2:]
}

// appendToCache appends the new keys and values to the KV cache. It then points h at the cache, so that the queries
// attend to the earlier positions too.
func (h *sdpaHead) appendToCache() {
	kT, v := h.cache()
	h.ld, h.base = len(kT)/h.width, h.firstKey(h.past)
	w, at := h.width, h.past-h.base
	// The KV caches of a model come from memory for every token, and the kernels would wait for each row in turn.
	if h.fitsCache() {
		h.eng.PrefetchStrided(tensor.Strided{X: kT, Step: h.ld}, w, at+h.n)
		h.eng.PrefetchStrided(tensor.Strided{X: v, Step: len(v)}, 1, (at+h.n)*w)
	}

	for t := range h.n {
		for c, k := range h.k[t*w:][:w] {
			kT[c*h.ld+at+t] = k
		}
	}
	copy(v[at*w:], h.v[:h.n*w])
	h.kT, h.v = kT, v
}

// decodes reports whether the record is a single token that continues a KV cache. forwardToken then replaces forward.
func (h *sdpaHead) decodes() bool {
	return h.n == 1 && h.p.v.Caches != nil && h.group() <= QueryBlock
}

// forwardToken computes the attention output of a single token. All query heads of the group attend to the same keys,
// so they form the rows of one block, and the cache is read once. Each sum has the same order as in forward.
//
//	q, y  (group, W)      probs  (group, keys)
func (h *sdpaHead) forwardToken() {
	b, rows, w := h.block(0), h.group(), h.width
	for i := range rows {
		h.load(h.q[i*w:], h.scale(), operandQ, b.head+i, 0, 1)
	}

	probs := h.probs[:rows*b.seen]
	h.gemm(probs, h.q, h.kT[b.key:], tensor.Gemm{M: rows, N: b.seen, K: w, Ldb: h.ld}, [3]int{}, h.causal(b, false))
	for i := range rows {
		h.hide(probs[i*b.seen:][:b.seen], h.base+b.key, h.past)
	}
	h.eng.RowSoftmax(probs, probs, rows, b.seen)
	h.gemm(h.y[h.outputAt(b):], probs, h.v[b.key*w:], tensor.Gemm{M: rows, N: w, K: b.seen}, [3]int{}, h.causal(b, true))
}

// evict drops the positions from the KV cache that have left the sliding window, since no later query attends to them.
func (h *sdpaHead) evict() {
	from, to := h.firstKey(h.past+h.n)-h.base, h.past+h.n-h.base
	if from == 0 {
		return
	}
	for c := range h.width {
		row := h.kT[c*h.ld:]
		copy(row, row[from:to])
	}
	copy(h.v, h.v[from*h.width:to*h.width])
}
