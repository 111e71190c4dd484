package layer

import (
	"sort"
	"sync"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Prefix gives a layer access to the tokens with which many records begin, and which a step computes only once. The
// file exec/prefix.go describes the method. The zero value means that nothing is shared.
type Prefix struct {
	// Computing is true in the passes that compute the prefix. Their batch has the prefix as its only record.
	Computing bool
	// Skipped holds, for each record, the number of leading positions that were removed from it. That is the length of
	// the prefix, or 0 if the record lacks the prefix. Skipped is nil in the passes that compute the prefix.
	Skipped []int
	// KV holds the prefix's keys and values in the current attention layer, with the shape (kvHeads, 2, positions,
	// head width). The keys already have rotary embeddings applied.
	KV []float32
	// Sums holds the gradient of KV, with one entry for the keys and one for the values of each head. It is set only in
	// a backward pass.
	Sums []PrefixSum
}

// PrefixSum accumulates the gradient of the prefix's keys or values in one attention head. Each record's gradient is
// rounded to integers before it is added, so the order in which threads and ranks add the records does not matter.
type PrefixSum struct {
	// Grad holds the sums. Its Max has an entry for each lane of the job, and not only for the lanes of this rank.
	tensor.Grad

	mu   sync.Mutex  // mu guards part and the elements of Grad while attention runs on several threads.
	part tensor.Grad // part is the range of Grad that is being added to. A local variable would be allocated on the heap.
}

// add adds the gradient g of a record in the given lane to the elements of the sum from the given index on.
func (s *PrefixSum) add(eng *tensor.Engine, lane, from int, g []float32) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.part = s.Grad
	s.part.Int = s.Int[from:][:len(g)]
	eng.AddLane(&s.part, lane, g)
}

// SharesPrefix reports whether a layer that reads whole sequences can compute a record without its prefix. If so, it
// also returns the number and the width of the key/value heads that the layer must keep for the prefix.
func SharesPrefix(l Layer) (heads, width int, ok bool) {
	switch l := l.(type) {
	case SDPA:
		return l.kvHeads, l.width, l.Continues()
	case positions:
		return 0, 0, true
	}
	return 0, 0, false
}

// removed returns the number of leading positions that record r lacks in this pass, because they are the shared prefix.
func (p *Pass) removed(r int) int {
	if p.v.Prefix.Skipped == nil {
		return 0
	}
	return p.v.Prefix.Skipped[r]
}

// keyCount returns the number of keys in the head's own buffers: those of the shared prefix, and then the record's.
func (h *sdpaHead) keyCount() int { return h.shared + h.keysFor(h.n) }

// prefixKV returns the keys and the values of the shared prefix for this head.
func (h *sdpaHead) prefixKV() (k, v []float32) {
	size := len(h.p.v.Prefix.KV) / h.kvHeads
	both := h.p.v.Prefix.KV[h.head*size:][:size]
	return both[:size/2], both[size/2:]
}

// loadPrefix copies the keys and values of the shared prefix to the beginning of the head's buffers, if the record
// begins with that prefix.
func (h *sdpaHead) loadPrefix() {
	if h.shared > 0 {
		k, v := h.prefixKV()
		copy(h.k, k)
		copy(h.v, v)
	}
}

// savePrefix keeps the head's keys and values for the records, if this is the forward pass of the prefix.
func (h *sdpaHead) savePrefix() {
	if h.p.v.Prefix.Computing && h.dy == nil {
		k, v := h.prefixKV()
		copy(k, h.k)
		copy(v, h.v)
	}
}

// beginKeyGradients initializes the gradients of the keys and values in [from, to). They begin at zero, except in the
// backward pass of the prefix, where they begin with what the records of all ranks have contributed.
func (h *sdpaHead) beginKeyGradients(from, to int) {
	from, to = from*h.columns(), to*h.columns()
	for i, d := range [][]float32{h.dk, h.dv} {
		if h.p.v.Prefix.Computing {
			sum := &h.p.v.Prefix.Sums[2*h.head+i]
			h.eng.Dequantise(d[from:to], sum.Int[from:], 1/sum.Scale)
		} else {
			clear(d[from:to])
		}
	}
}

// storeKeyGradients passes on the finished gradients of the keys and values in [from, to). Those of the shared prefix
// are added to its sums, and those of the record's own positions go to the gradient of the layer's input.
func (h *sdpaHead) storeKeyGradients(from, to int) {
	w, own := h.columns(), min(max(from, h.shared), to)
	for i, d := range [][]float32{h.dk, h.dv} {
		if from < own {
			lane := h.p.v.Batch.Lanes[sort.SearchInts(h.p.v.Bounds, h.row+1)-1]
			h.p.v.Prefix.Sums[2*h.head+i].add(h.eng, lane, from*w, d[from*w:own*w])
		}
		if own < to {
			h.store(d[own*w:], 1, operandK+i, h.head, own-h.shared, to-own)
		}
	}
}
