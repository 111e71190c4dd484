package nn

import (
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/quant"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Replicas trains every lane as a replica of its own for a round of steps, and then
// combines them (DiLoCo). Only the second needs other ranks:
//
//	d  = mean over the lanes of w - w_lane
//	v  = momentum*v + d
//	w -= lr*(d + momentum*v)
//
// A rank trains its lanes one after the other, so that it needs the memory of one
// optimizer. The optimizers of all replicas begin a round with the same state: see meanState.
// So what the ranks share between rounds is all there is, and lanes can move to other ranks
// then.
//
// A round consists of Step for each step of the first lane, then of the next, and so on;
// then Gradient, the sum of Buckets and Stats over the ranks, and Commit, as in a Trainer.
type Replicas struct {
	t *Trainer
	// current is the memory of the trainer. In a round it holds the current lane, and start what the round started from.
	current, start origin
	open           bool
	steps          int // that the current lane has taken with records
	idle           idleRows

	velocity   []float32     // of the outer optimizer
	lanes      []int         // that have trained in this round
	moves      [][]float32   // for each of them, how far its parameters went from the start
	outer      Bucket        // the sum of the moves
	outerSums  []tensor.Grad // its parts, by parameter
	state      *meanState
	streams    []philox.Stream // of the local lanes, for rounding
	largest    []int32         // (V, params and parts of state): the range of every lane, as bits
	stats      []int32         // (V, words)
	laneTotals []float64       // (V, Layout.Totals)
	sums       []float64       // of the buffers of all lanes
	sum        tensor.Grad     // of add, here so that it is not allocated
	rounding   tensor.Rounding
	rounder    quant.Rounder
	share      func(words []int32) error
}

func newReplicas(t *Trainer, mem *tensor.Arena) *Replicas {
	p := t.plan.g
	r := &Replicas{t: t, streams: make([]philox.Stream, t.grad.MaxLanes), velocity: mem.Float32(p.Trained), idle: newIdleRows(p),
		laneTotals: make([]float64, p.Spec.Lanes*p.Layout.Totals), state: newMeanState(t, mem)}
	r.current = origin{
		floats: append([][]float32{t.params.Flat[:p.Trained], t.params.FlatBuffers}, r.state.shared()...),
		ints:   [][]int32{t.opt.Updates, t.grad.Exponents},
	}
	r.start = r.current.allocate(mem)
	r.allocateOuter(mem)
	for range t.grad.MaxLanes {
		r.moves = append(r.moves, mem.Float32(p.Trained))
	}
	r.largest = make([]int32, p.Spec.Lanes*(len(p.Params)+len(r.state.parts)))
	r.sums = make([]float64, p.BufferSize)
	r.stats = make([]int32, p.Spec.Lanes*r.words())
	return r
}

// words returns the number of words of a lane in Stats: its totals, the records that it
// ranked in each step, the exponents, the buffers and the number of its repeated steps.
func (r *Replicas) words() int {
	return 2*r.t.plan.g.Layout.Totals + r.ranked() + len(r.t.grad.Exponents) + len(r.sums) + 1
}

// repeats returns the word that counts the repeated steps of a lane.
func (r *Replicas) repeats(lane int) *int32 { return &r.stats[(lane+1)*r.words()-1] }

func (r *Replicas) ranked() int {
	p := r.t.plan
	return (p.g.Layout.Words - p.g.Layout.Ranked) * max(min(p.g.Local.Steps, p.g.Spec.StepsPerEpoch), 1)
}

// lane returns the parts of the words of a lane.
func (r *Replicas) lane(lane int) (totals, ranked, exponents, buffers []int32) {
	w := r.stats[lane*r.words():][:r.words()]
	a := 2 * r.t.plan.g.Layout.Totals
	b := a + r.ranked()
	c := b + len(r.t.grad.Exponents)
	return w[:a], w[a:b], w[b:c], w[c : len(w)-1]
}

// Step updates the replica of the only lane in b. Calls with the same lane follow each
// other.
func (r *Replicas) Step(b *Batch) error {
	if len(b.Lanes) != 1 {
		return fmt.Errorf("nn: a local step has %d lanes; expected 1", len(b.Lanes))
	}
	t, lane := r.t, b.Lanes[0]
	if !r.open || lane != r.lanes[len(r.lanes)-1] {
		if err := r.next(lane); err != nil {
			return err
		}
	}
	if b.Len() == 0 { // the end of an epoch may have records for some lanes only
		t.opt.Updates[0]++
		return nil
	}
	for repeat := true; repeat; {
		if err := t.Gradient(b, nil); err != nil {
			return err
		}
		done, err := t.commit()
		if err != nil {
			return err
		}
		if repeat = done.Repeat; repeat && !done.Probe {
			*r.repeats(lane)++
		}
	}
	r.idle.note(t.grad.Views)
	t.plan.g.Merge(r.laneTotals[lane*t.plan.g.Layout.Totals:], t.stats.Lane(lane))
	_, ranked, _, _ := r.lane(lane)
	samples := t.stats.LaneWords(lane)[t.plan.g.Layout.Ranked:]
	copy(ranked[min(r.steps*len(samples), len(ranked)):], samples)
	r.steps++
	return nil
}

// next starts the round of a lane.
func (r *Replicas) next(lane int) error {
	switch {
	case !r.open:
		r.begin()
	case len(r.lanes) == r.t.grad.MaxLanes:
		return fmt.Errorf("nn: a round has more lanes than the trainer was made for, %d", r.t.grad.MaxLanes)
	default:
		r.finish()
		r.current.set(r.t.grad.Eng, &r.start)
	}
	r.lanes, r.steps = append(r.lanes, lane), 0
	if r.t.plan.g.Local.Restart {
		r.state.restart(len(r.lanes) - 1)
		r.idle.reset()
	}
	return nil
}

// begin starts a round.
func (r *Replicas) begin() {
	r.open, r.lanes = true, r.lanes[:0]
	r.start.set(r.t.grad.Eng, &r.current)
	clear(r.largest)
	clear(r.stats)
	clear(r.laneTotals)
}

// measure keeps the move and the optimizer's state of the current lane, with their ranges.
func (r *Replicas) measure() {
	p, eng, i := r.t.plan.g, r.t.grad.Eng, len(r.lanes)-1
	move, ranges := r.moves[i], r.largestOf(r.lanes[i])
	r.idle.restore(r.current.weights(), r.start.weights())
	eng.Sub(move, r.start.weights(), r.current.weights())
	for _, j := range p.Order {
		prm := &p.Params[j]
		ranges[j] = int32(math.Float32bits(quant.Range(eng, move[prm.Offset:][:prm.Size()], p.Spec.SumBits(), p.Spec.Lanes)))
	}
	r.state.keep(i)
	r.state.measure(i, ranges[len(p.Params):])
}

// finish keeps what the current lane has learnt.
func (r *Replicas) finish() {
	t, lane := r.t, r.lanes[len(r.lanes)-1]
	r.measure()
	totals, _, exponents, buffers := r.lane(lane)
	graph.PutFloats(totals, r.laneTotals[lane*t.plan.g.Layout.Totals:][:t.plan.g.Layout.Totals])
	copy(exponents, t.grad.Exponents)
	for k, v := range t.params.FlatBuffers {
		buffers[k] = int32(math.Float32bits(v))
	}
}

// Rewind discards a round that was begun, so that the State is that of its start.
func (r *Replicas) Rewind() {
	if r.open {
		r.current.set(r.t.grad.Eng, &r.start)
	}
	r.open = false
}

// forget returns the outer optimizer to its start.
func (r *Replicas) forget() {
	clear(r.velocity)
	clear(r.state.roots)
	r.open = false
}

// tensors returns the part of the trainer's State that the outer optimizer keeps.
func (r *Replicas) tensors() (all []Tensor) {
	for _, j := range r.t.plan.g.Order {
		all = append(all, r.t.plan.g.Params[j].Tensor("outer.momentum.", r.velocity[r.t.plan.g.Params[j].Offset:]))
	}
	if roots := r.state.roots; len(roots) > 0 {
		all = append(all, Tensor{Name: "outer.roots", Shape: []int{len(roots)}, F32: roots})
	}
	return all
}

// ShareWith sets the function that sums words over all ranks, as in a Trainer.
func (r *Replicas) ShareWith(sum func(words []int32) error) {
	r.share = sum
	r.t.ShareWith(sum)
}

// CatchUp does postponed work, as in a Trainer.
func (r *Replicas) CatchUp() { r.t.CatchUp() }
