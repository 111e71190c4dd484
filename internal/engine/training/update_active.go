package training

import (
	"bytes"
	"iter"
	"math"
	"math/bits"
	"slices"
	"sync/atomic"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/optim"
)

// activeRows remembers which rows of the embedding tables with sparse gradients may have a nonzero optimizer state.
//
// A fine-tuning job often looks up only a small fraction of its vocabulary. The gradient and the optimizer state of
// the other rows stay zero, so an update has only to apply weight decay to them (see optim.Rester), and need not even
// read their state. The result is the same as that of a full update.
//
// The rows of each piece are divided into at most 64 groups. A group becomes active when a step looks up one of its
// rows. Checkpoints do not store this. Instead, the next update scans the state whenever it may have been replaced.
type activeRows struct {
	masks [][]activeMask // masks is indexed by parameter and then by piece.
	// stale is true if something other than an update may have written to the optimizer state. It is atomic because
	// several goroutines may ask for views of the state at the same time.
	stale atomic.Bool
}

// activeMask has one bit for each group of rows in a piece, which is set if the group is active.
type activeMask struct {
	groups uint64
	known  bool // known is false if the optimizer state must be scanned to find the active groups.
}

func (a *activeRows) allocate(p *graph.Plan) {
	a.masks = make([][]activeMask, len(p.Params))
	for _, j := range p.Order {
		if prm := &p.Params[j]; prm.Sparse() && !prm.Lazy {
			a.masks[j] = make([]activeMask, prm.Size()/p.Updates().PieceSize(j)+1)
		}
	}
}

// rarelyActive reports whether most pages of the optimizer state of parameter j may never be written. That takes a
// table with wide rows, such as the vocabulary of a language model, and a rule that skips inactive rows. With local
// steps, the trainer copies the whole state in every round.
func rarelyActive(p *graph.Plan, j int) bool {
	const wide = 256 // A page of 4 KiB holds at most four such rows.
	_, skips := p.Network(j).Rule.(optim.Rester)
	return skips && p.Local.Steps == 0 && p.Params[j].Sparse() && p.Params[j].Columns() >= wide
}

// begin must be called before each update. It forgets the active rows if the optimizer state may have been replaced.
// With local steps, that happens whenever the trainer switches to another replica.
func (a *activeRows) begin(p *graph.Plan) {
	if a.stale.Swap(false) || p.Local.Steps > 0 {
		for _, masks := range a.masks {
			clear(masks)
		}
	}
}

// updateActive tries a fast path for a piece of an embedding table with few active rows, and reports whether it has
// updated the piece. It applies the whole rule to copies of the active rows, and only weight decay to the other rows.
// Not every update rule has a fast path.
func (t *updateTask) updateActive(p piece, scratch []float32) bool {
	rule, ok := t.net.Rule.(optim.Rester)
	if !ok || t.net.Training.L1 > 0 {
		return false
	}
	// The gradient, the weights and the state of the active rows must fit into the scratch memory together. With more
	// active rows than that, copying them would not pay off either.
	most := len(scratch) / (1 + len(t.parts))
	mask, size := t.activeGroups(p, most)
	groups := mask.groups
	if bits.OnesCount64(groups)*size > most {
		return false
	}

	n := 0
	for from, to := range spans(groups, size, p.to-p.from) {
		t.grad.Expand(t.eng, scratch[n:][:to-from], p.param, p.from+from)
		for i, part := range t.parts {
			copy(scratch[(1+i)*most+n:], part[from:to])
		}
		n += to - from
	}
	if !rule.Rest(t.arguments(nil)) {
		mask.groups = math.MaxUint64 // The full update will change the state of every row.
		return false
	}
	LimitNorms(t.eng, t.parts[0], t.param, t.net.Training.MaxNorm)
	if n == 0 {
		return true
	}

	whole := t.parts
	t.parts = t.gathered
	for i := range whole {
		t.parts = append(t.parts, scratch[(1+i)*most:][:n])
	}
	t.apply(scratch[:n], t.clipScale)
	t.parts, n = whole, 0
	for from, to := range spans(groups, size, p.to-p.from) {
		for i, part := range t.parts {
			copy(part[from:to], scratch[(1+i)*most+n:])
		}
		n += to - from
	}
	return true
}

// activeGroups returns the mask of the active groups of a piece, including those that this step has looked up, and the
// number of elements in a group. If more than the given number of elements is active, the mask may be incomplete, but
// it still exceeds that number.
func (t *updateTask) activeGroups(p piece, most int) (mask *activeMask, size int) {
	columns, pieceSize := t.param.Columns(), t.opt.Plan.Updates().PieceSize(p.param)
	size = (pieceSize/columns + 63) / 64 * columns
	mask = &t.active.masks[p.param][p.from/pieceSize]
	if len(t.parts) == 1 { // Without optimizer state, a row is active only in the step that looks it up.
		mask.groups = 0
	}

	for at := 0; !mask.known && at < p.to-p.from && bits.OnesCount64(mask.groups)*size <= most; at += size {
		for _, slot := range t.parts[1:] {
			if !allZero(slot[at:min(at+size, len(slot))]) {
				mask.groups |= 1 << (at / size)
			}
		}
	}
	mask.known = true

	first, end := t.grad.touched(p.param, p.from, p.to)
	for _, row := range t.grad.Views[p.param].Rows[first:end] {
		mask.groups |= 1 << ((int(row)*columns - p.from) / size)
	}
	return mask, size
}

// spans yields the range of elements of each group whose bit is set, in a piece of n elements.
func spans(groups uint64, size, n int) iter.Seq2[int, int] {
	return func(yield func(from, to int) bool) {
		for rest := groups; rest != 0; rest &= rest - 1 {
			from := bits.TrailingZeros64(rest) * size
			if !yield(from, min(from+size, n)) {
				return
			}
		}
	}
}

// allZero reports whether all bits of x are 0. It returns as soon as it finds a nonzero bit.
func allZero(x []float32) bool {
	b := as[byte](x)
	var zeros [1 << 10]byte
	for chunk := range slices.Chunk(b, len(zeros)) {
		if !bytes.Equal(chunk, zeros[:len(chunk)]) {
			return false
		}
	}
	return true
}
