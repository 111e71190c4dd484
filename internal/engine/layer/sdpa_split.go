package layer

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// sdpaSplit parallelizes attention when there are too few key/value heads to keep all threads busy. It splits each head
// into several tasks, and every task loads its own copy of the keys and values.
//
// In the forward pass, the query blocks are independent. In the backward pass they all accumulate into dK and dV, which
// must happen in a fixed order. The backward pass therefore works in rounds. Each round takes a few query blocks of
// each head through two stages:
//
//	queries   Each task takes one block. It computes dQ, and leaves P, dS and Q in shared memory.
//	keys      Each task takes a range of keys. It adds the contributions of the round's blocks to their dK and dV.
//
// The shared memory is about as large as the per-thread scratch memory that such a pass leaves untouched, so
// Plan.ThreadMemory does not count it. If other passes are not split and do use that scratch memory, the estimate can
// be too low by up to half.
type sdpaSplit struct {
	b       *sdpaBatch
	longest int // longest is the length of the longest record.
	whole   int // whole is the length of the longest record if its shared prefix is counted too.
	cuts    int // cuts is the number of tasks per head.
	stage   sdpaStage
	// first is the index of the first query block in the current round. The backward pass handles a few query blocks
	// per round.
	first int
	last  bool // last means that the current round of the backward pass handles the final query blocks.
	// shared is the memory through which the tasks of the backward pass exchange results. For each head, it holds the
	// gradients of the keys and values. They are followed by the queries, the score gradients and the probabilities of
	// each query block in the current round.
	shared []float32
}

type sdpaStage int

const (
	stageForward sdpaStage = iota
	stageQueries
	stageKeys
)

// choose reports whether the heads of this pass should be split among several threads, and sets the number of tasks per
// head.
func (s *sdpaSplit) choose(b *sdpaBatch, longest, whole int) bool {
	heads, threads := max(b.p.Rows()*b.kvHeads, 1), b.p.Engine().Threads()
	s.b, s.cuts = b, threads/heads
	s.longest, s.whole = longest, whole
	switch {
	case b.p.v.Caches != nil, b.biased && b.dx[biasInput] != nil, b.masks > 0 && b.dx[b.maskInput()] != nil:
		return false // Different query blocks would write to the same memory, so they cannot run in parallel.
	// In this forward pass, the heads do not divide evenly among the threads, so some threads would be idle at the end.
	// Split the heads into smaller tasks.
	case b.dy == nil && heads < 4*threads && heads%threads != 0:
		s.cuts = (2*threads + heads - 1) / heads
	}
	s.cuts = min(s.cuts, s.blocks())
	return s.cuts > 1
}

// blocks returns the number of query blocks per key/value head in the longest record.
func (s *sdpaSplit) blocks() int { return (s.longest + QueryBlock - 1) / QueryBlock * s.b.group() }

// run computes the forward or backward pass with split heads. work is the estimated number of multiply-adds in the
// forward pass.
func (s *sdpaSplit) run(work int) {
	eng, heads := s.b.p.Engine(), s.b.p.Rows()*s.b.kvHeads
	s.stage, s.first = stageForward, 0
	if s.b.dy == nil {
		eng.Parallel(s, heads*s.cuts, work)
		return
	}
	if size := heads * s.headSize(); len(s.shared) < size {
		s.shared = new(tensor.Arena).Float32(size + size/4)
	}
	for ; s.first < s.blocks(); s.first += s.cuts {
		s.last = s.first+s.cuts >= s.blocks()
		for s.stage = stageQueries; s.stage <= stageKeys; s.stage++ {
			eng.Parallel(s, heads*s.cuts, work/s.blocks()*s.cuts)
		}
	}
}

// headSize returns the number of elements that one key/value head occupies in s.shared.
func (s *sdpaSplit) headSize() int {
	keys, block, scores, _ := s.b.Scratch(s.whole, 0)
	return 2*keys + s.cuts*(block+2*scores)
}

// share makes the attention head h keep its buffers in s.shared, so that other tasks can read its results. i is the
// index of the head in the batch. The last argument is the index of the query block among those that are currently
// being processed.
func (s *sdpaSplit) share(h *sdpaHead, i, present int) {
	keys, block, scores, _ := s.b.Scratch(s.whole, 0)
	head := s.shared[i*s.headSize():]
	own := head[2*keys+present*(block+2*scores):]
	h.dk, h.dv, h.q, h.dprobs, *h.dropped() = head[:keys], head[keys:][:keys], own[:block], own[block:][:scores], own[block+scores:][:scores]
}

// Run implements tensor.Tasks.
func (s *sdpaSplit) Run(eng *tensor.Engine, task int) {
	i, cut := task/s.cuts, task%s.cuts
	h := s.b.headAt(eng, i)
	if h.n == 0 {
		return
	}
	h.allocate()
	switch {
	case s.stage == stageKeys:
		s.addToKeys(&h, i, cut)
	case s.first+cut >= h.blocks():
	case s.stage == stageForward:
		h.loadKeys()
		if cut == 0 {
			h.savePrefix()
		}
		for block := cut; block < h.blocks(); block += s.cuts {
			h.forward(h.block(block))
		}
	default:
		h.loadKeys()
		h.transpose(h.vT, h.v)
		s.share(&h, i, cut)
		h.backwardQueries(h.block(s.first + cut))
	}
}

// addToKeys runs one task of stageKeys: it accumulates the key and value gradients for a part of the keys of head i.
// The tasks take interleaved ranges of keys to balance the load, because causal query blocks attend only to the earlier
// keys.
func (s *sdpaSplit) addToKeys(h *sdpaHead, i, cut int) {
	keys := h.keyCount()
	step := min((keys+s.cuts*keyAlignment-1)/(s.cuts*keyAlignment)*keyAlignment, QueryBlock)
	for from := cut * step; from < keys; from += s.cuts * step {
		to := min(from+step, keys)
		s.share(h, i, 0)
		if s.first == 0 {
			h.beginKeyGradients(from, to)
		}
		for block := s.first; block < min(s.first+s.cuts, h.blocks()); block++ {
			s.share(h, i, block-s.first)
			h.backwardKeys(h.block(block), from, to)
		}
		if s.last {
			h.storeKeyGradients(from, to)
		}
	}
}

// Traffic returns the number of bytes that the current stage moves, for the estimate in tensor.Engine.Traffic.
func (s *sdpaSplit) Traffic() int {
	b := s.b
	positions := b.start(b.p.Rows())
	loaded := 4 * 2 * s.cuts * b.kvDim() * positions
	if s.stage == stageForward {
		return loaded + 4*2*b.dim()*positions
	}
	shared := 4 * b.p.Rows() * b.kvHeads * s.headSize()
	if s.stage == stageKeys {
		return shared
	}
	return loaded + shared
}
