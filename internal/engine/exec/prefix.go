package exec

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
)

// This file computes a prompt only once per step if many records begin with it.
//
// With causal attention, those leading tokens, the prefix, have the same activations in every record. The rest of a
// record depends on them only through their keys and values. The backward pass is linear in the gradient that it
// receives, so one backward pass of the prefix can serve all records:
//
//  1. Each rank runs the forward pass of the prefix, and keeps its keys and values.
//  2. The prefix is removed from the records, which then run forward and backward as usual. Their attention layers also
//     attend to the kept keys and values, and add the gradient of those to integer sums (training.PrefixSums).
//  3. The ranks all-reduce these sums.
//  4. Each rank runs the backward pass of the prefix. The all-reduce of the parameters' gradients overlaps with it.
//
//	rank   |- prefix ->|- records ->|<- records -|      |<- prefix -|
//	ring                                         |- KV -|  |- parameters -|
//
// In step 4, what the prefix contributes to a layer's parameters must be added only once. For layer i it counts as a
// part of lane i modulo the number of lanes, and only the rank that has this lane computes it. That divides the work
// among the ranks, and the prefix needs no code of its own for overflow, quantized gradients or verification. All sums
// are integers, so the result does not depend on how the lanes are divided among the ranks.
//
// A record is computed in full if it begins with other tokens, or if it has a loss on a position of the prefix. An
// evaluation runs only the forward passes, and its result is bit-identical to that of whole records.
//
// The same equivalence is used for reinforcement learning in Z. Liu et al., "Prefix Grouper", arXiv 2506.05433.

// sharedPrefix holds an executor's state for computing a shared prefix.
type sharedPrefix struct {
	*graph.Prefix
	batch record.Batch // batch has the prefix as its only record, without any loss.
	// kv holds the keys and values of the prefix in all attention layers. They and their gradient (training.PrefixSums)
	// are the memory that a prefix adds: 8 bytes for each of their elements.
	kv []float32

	// The activations of the prefix must survive until the records have been computed. The activations take no extra
	// memory, because the records have become shorter. These are three layouts of the workspace's one arena:
	//
	//	whole        |- maxRows records of the maximum length ------------------|
	//	own, rest    |- prefix -|- maxRows records without it -|   (untouched)
	//
	// If too many records lack the prefix to fit into rest, they use whole and overwrite the activations of the prefix,
	// which are then computed again for its backward pass.
	whole, own, rest buffers
	restPositions    int // restPositions is the number of positions that fit into rest.
	// hasKV is true if kv is valid for the current batch. hasActivations is true if the buffers of own are valid too.
	hasKV, hasActivations bool

	// These slices hold the records that are being computed, after the prefix has been removed from them.
	tokens, classes []int32
	mask            []float32
	skipped         []int

	view layer.Prefix // view is what all layers of the current pass have in common.
	// lanes lists this rank's lanes during the backward pass of the prefix. The parameter gradients of layer i count as
	// a part of lane i modulo laneCount.
	lanes     []int
	laneCount int
}

// SharePrefix makes Run and Backpropagate compute the plan's prefix only once per batch. It does nothing if the plan
// has no prefix. An executor that only predicts need not call it, and saves the memory for the keys and values.
func (e *Executor) SharePrefix() {
	p, m := e.Plan, &e.Mem
	if p.Prefix == nil || e.prefix != nil || m.Chunk > 0 {
		return
	}

	n, length := len(p.Prefix.Tokens), p.Features[0].Shape[0]
	s := &sharedPrefix{Prefix: p.Prefix, kv: m.Arena.Float32(p.Prefix.Size()), whole: m.buffers, restPositions: m.maxRows * (length - n),
		tokens: make([]int32, 0, m.maxRows*length), classes: make([]int32, 0, m.maxRows*length), mask: make([]float32, 0, m.maxRows*length),
		skipped: make([]int, m.maxRows)}
	s.batch = record.Batch{Lanes: []int{0}, Rows: []int{0, 1},
		Inputs:  []record.Column{{I32: s.Tokens, Offsets: []int{0, n}}},
		Targets: []record.Column{{I32: make([]int32, n), Mask: make([]float32, n)}}}

	ownSize := (m.blocks.Size*n/length + cacheLine - 1) / cacheLine * cacheLine
	s.own = m.layOut(region{m.Shared, n, length})
	s.rest = m.layOut(region{m.Shared[ownSize:], s.restPositions, length})
	e.prefix = s
}

// begins reports whether record r of b can share the prefix. The record must have further tokens, and no loss on the
// positions of the prefix.
func (s *sharedPrefix) begins(b *record.Batch, r int) bool {
	text, mask, n := b.Input(0), b.Target(0).Mask, len(s.Tokens)
	from, to := text.Offsets[r], text.Offsets[r+1]
	return to-from > n && mask != nil && slices.Equal(text.I32[from:from+n], s.Tokens) &&
		!slices.ContainsFunc(mask[from:from+n], func(weight float32) bool { return weight != 0 })
}

// prepare makes sure that the keys and values of the prefix are known, if one of the records [first, end) of b needs
// them.
func (s *sharedPrefix) prepare(e *Executor, b *record.Batch, first, end int, train bool) error {
	for r := first; r < end && !s.hasKV; r++ {
		if s.begins(b, r) {
			return s.forward(e, train)
		}
	}
	return nil
}

// strip removes the prefix from the records of e.Part that begin with it, and chooses the buffers for what remains.
func (s *sharedPrefix) strip(e *Executor) {
	b := &e.Part.Batch
	text, target := &b.Inputs[0], &b.Targets[0]
	for r := range b.Len() {
		s.skipped[r] = 0
		if s.begins(b, r) {
			s.skipped[r] = len(s.Tokens)
		}
	}

	// Without a mask, every position has a loss, so there is nothing to remove.
	if target.Mask != nil {
		s.tokens, s.classes, s.mask = s.tokens[:0], s.classes[:0], s.mask[:0]
		start := 0
		for r := range b.Len() {
			from, to := start+s.skipped[r], text.Offsets[r+1]
			s.tokens = append(s.tokens, text.I32[from:to]...)
			s.classes = append(s.classes, target.I32[from:to]...)
			s.mask = append(s.mask, target.Mask[from:to]...)
			start, text.Offsets[r+1] = to, len(s.tokens)
		}
		text.I32, target.I32, target.Mask = s.tokens, s.classes, s.mask
	}

	s.view, e.Mem.buffers = layer.Prefix{Skipped: s.skipped}, s.rest
	if text.Offsets[b.Len()] > s.restPositions {
		e.Mem.buffers, s.hasActivations = s.whole, false
	}
}

// enter sets up the model for a forward or backward pass of the prefix itself, and returns it.
func (s *sharedPrefix) enter(e *Executor, train bool) *Network {
	s.view, e.Mem.buffers = layer.Prefix{Computing: true}, s.own
	e.Part.cut(e.Plan, &s.batch, 0, 1)
	e.Step.Train, e.Step.Err = train, nil

	model := &e.Step.Nets[0]
	model.Pass = Pass{E: e, Net: model, Batch: &e.Part.Batch, Train: train, Params: e.Params, Mask: s.batch.Targets[0].Mask}
	if train {
		model.Pass.Params = e.Back.Opt.Params
	}
	return model
}

// leave returns the executor to its usual buffers, in which it computes whole records.
func (s *sharedPrefix) leave(e *Executor) { s.view, e.Mem.buffers = layer.Prefix{}, s.whole }

// forward runs the forward pass of the prefix.
func (s *sharedPrefix) forward(e *Executor, train bool) error {
	s.enter(e, train).apply(0, false, allLayers)
	s.hasKV, s.hasActivations = true, true
	return e.Step.Err
}

// backward finishes the gradient of batch b, once all of its records have been computed. It sums the gradient of the
// keys and values over the ranks, and runs the backward pass of the prefix.
func (s *sharedPrefix) backward(e *Executor, b *record.Batch) error {
	k := e.Back
	usable, err := k.Grad.Prefix.Exchange(k.Share)
	if err != nil || !usable {
		return err
	}

	s.lanes, s.laneCount = b.Lanes, e.Plan.Spec.Lanes
	if k.Grad.NeedsProbe(k.Opt) {
		s.laneCount = 1 // A trial run that estimates the scale of the gradients has only lane 0.
	}

	defer s.leave(e)
	e.Step.rowsBefore = b.Len()
	if !s.hasActivations {
		if err := s.forward(e, true); err != nil {
			return err
		}
	}

	// The prefix has no loss. Its whole gradient enters through the keys and values of the attention layers.
	model := s.enter(e, true)
	clear(e.Gradient(model.Plan().Logits, &e.Part.Batch))
	model.Backwards, model.Spent = 1, false
	k.lastTurn = true
	model.Backward(true)
	return e.Step.Err
}

// skipsParameters reports whether the current backward pass leaves the parameter gradients of node i to another rank.
// That happens only in the backward pass of the prefix. If they are this rank's task, it directs them to their lane. s
// may be nil.
func (s *sharedPrefix) skipsParameters(e *Executor, i int) bool {
	if s == nil || !s.view.Computing || len(e.Plan.Nodes[i].ParamIndices) == 0 {
		return false
	}

	own := slices.Index(s.lanes, i%s.laneCount)
	if own >= 0 {
		e.Back.Grad.Direct(own, own+1)
	}
	return own < 0
}

// viewFor returns what node i needs to know about the prefix in the current pass. s may be nil.
func (s *sharedPrefix) viewFor(e *Executor, i int, back bool) layer.Prefix {
	if s == nil || !s.view.Computing && s.view.Skipped == nil {
		return layer.Prefix{}
	}

	v, first, end := s.view, s.First[i], s.First[i+1]
	v.KV = s.kv[s.Bounds[first]:s.Bounds[end]]
	if back {
		v.Sums = e.Back.Grad.Prefix.Sums[first:end]
	}
	return v
}
