package layer

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// sdpaSplit divides each key and value head among several tasks, if there are too few heads for the threads.
// Every task loads the keys and values for itself.
//
// In the forward pass, blocks of queries are independent. In the backward pass they all add to dK and dV, in a fixed
// order. So that pass takes a few blocks of each head at a time, in two stages:
//
//	queries   a task has one block. It computes dQ, and leaves P, dS and Q in shared memory
//	keys      a task has some keys. It adds what these blocks give to their dK and dV
//
// The shared memory is about as large as the scratch memory that the threads leave untouched in such a pass.
// Plan.ThreadMemory does not count it, so that is up to half too low if other passes are not split.
type sdpaSplit struct {
	b       *sdpaBatch
	longest int // of the records
	cuts    int // tasks of a head
	stage   sdpaStage
	first   int       // the first block of the present ones
	last    bool      // no further ones follow
	shared  []float32 // for each head: dK and dV, then P, dS and Q of each present block
}

type sdpaStage int

const (
	stageForward sdpaStage = iota
	stageQueries
	stageKeys
)

// choose reports whether a pass should be split, and prepares that.
func (s *sdpaSplit) choose(b *sdpaBatch, longest int) bool {
	heads, threads := max(b.p.Rows()*b.kvHeads, 1), b.p.Engine().Threads()
	s.b, s.longest, s.cuts = b, longest, threads/heads
	switch {
	case b.p.v.Cache != nil, b.biased && b.dx[biasInput] != nil, b.masks > 0 && b.dx[b.maskInput()] != nil:
		return false // blocks write to the same memory
	case b.dy == nil && heads < 4*threads && heads%threads != 0: // the last round would leave threads idle
		s.cuts = (2*threads + heads - 1) / heads
	}
	s.cuts = min(s.cuts, s.blocks())
	return s.cuts > 1
}

// blocks returns the number of blocks of a head in the longest record.
func (s *sdpaSplit) blocks() int { return (s.longest + QueryBlock - 1) / QueryBlock * s.b.group() }

// run computes the pass, whose forward direction has some multiply-adds.
func (s *sdpaSplit) run(work int) {
	eng, heads := s.b.p.Engine(), s.b.p.Rows()*s.b.kvHeads
	if s.stage, s.first = stageForward, 0; s.b.dy == nil {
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

// headSize returns the number of shared elements of a head.
func (s *sdpaSplit) headSize() int {
	keys, block, scores, _ := s.b.Scratch(s.longest, 0)
	return 2*keys + s.cuts*(block+2*scores)
}

// share makes h, which is head i of the batch, use the shared memory of one of the present blocks.
func (s *sdpaSplit) share(h *sdpaHead, i, present int) {
	keys, block, scores, _ := s.b.Scratch(s.longest, 0)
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
	switch h.allocate(); {
	case s.stage == stageKeys:
		s.addToKeys(&h, i, cut)
	case s.first+cut >= h.blocks():
	case s.stage == stageForward:
		h.loadKeys()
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

// addToKeys is a task of stageKeys for head i of the batch. It takes every cuts-th run of keys, since causal blocks see only the first.
func (s *sdpaSplit) addToKeys(h *sdpaHead, i, cut int) {
	keys, w := h.keysFor(h.n), h.width
	step := min((keys+s.cuts*keyAlignment-1)/(s.cuts*keyAlignment)*keyAlignment, QueryBlock)
	for from := cut * step; from < keys; from += s.cuts * step {
		to := min(from+step, keys)
		if s.share(h, i, 0); s.first == 0 {
			clear(h.dk[from*w : to*w])
			clear(h.dv[from*w : to*w])
		}
		for block := s.first; block < min(s.first+s.cuts, h.blocks()); block++ {
			s.share(h, i, block-s.first)
			h.backwardKeys(h.block(block), from, to)
		}
		if s.last {
			h.store(h.dk[from*w:], operandK, h.head, from, to-from)
			h.store(h.dv[from*w:], operandV, h.head, from, to-from)
		}
	}
}

// Traffic returns the bytes of the present stage: see tensor.Engine.Traffic.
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
