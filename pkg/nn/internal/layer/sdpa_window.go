package layer

import "cmp"

// keyAlignment divides the position of the first key of every block of queries. A key then adds to
// the same partial sum of the softmax in any block, so that a KV cache changes no bit.
const keyAlignment = 16

// reach returns the largest distance between a query and a key that it sees.
func (l SDPA) reach() int { return cmp.Or(l.window, max(l.Steps, l.keys)) - 1 }

// span returns how many keys some consecutive queries see at most.
func (l SDPA) span(queries int) int {
	if l.Causal {
		return min(queries+l.reach(), l.keys)
	}
	return min(queries+2*l.reach(), l.keys)
}

// blockKeys returns the largest number of keys that a block of queries is multiplied by.
func (l SDPA) blockKeys() int { return l.span(QueryBlock + keyAlignment) }

// firstKey returns the first key of a block that begins with a query.
func (l SDPA) firstKey(query int) int {
	return max(query-l.reach(), 0) / keyAlignment * keyAlignment
}

// endKey returns the position behind the last key that a query sees in a record without an end.
func (l SDPA) endKey(query int) int {
	if l.Causal {
		return query + 1
	}
	return query + l.reach() + 1
}

// Seen returns about how many keys a query sees on average, in a record that fills a fraction of the
// maximum length. The result is a fraction of the number that Fitted.MACs counts.
func (l SDPA) Seen(fill float64) float64 {
	length, most := float64(fill*float64(l.keys)), float64(l.span(1))
	keys := min(length, most)
	if l.Causal && length > 0 {
		keys -= keys * keys / (2 * length) // the first queries see fewer
	}
	return keys / most
}

// The KV cache of a head holds the keys (W, ld) and then the values (ld, W) of the positions from
// firstKey(past) on. It has room for one block of further positions.

// Resized implements Resizer.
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

// cache returns the transposed keys and the values in the KV cache.
func (h *sdpaHead) cache() (kT, v []float32) {
	size := len(h.p.v.Cache) / h.kvHeads
	both := h.p.v.Cache[h.head*size:][:size]
	return both[:size/2], both[size/2:]
}

// remember appends the keys and values to those in the KV cache, and makes the head attend to all.
func (h *sdpaHead) remember() {
	kT, v := h.cache()
	h.ld, h.base = len(kT)/h.width, h.firstKey(h.past)
	w, at := h.width, h.past-h.base
	for t := range h.n {
		for c, k := range h.k[t*w:][:w] {
			kT[c*h.ld+at+t] = k
		}
	}
	copy(v[at*w:], h.v[:h.n*w])
	h.kT, h.v = kT, v
}

// evict removes the positions from the KV cache that no later query sees.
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
