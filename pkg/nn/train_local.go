package nn

import (
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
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
	// What the round started from. The trainer holds that of the current lane.
	open             bool
	weights, buffers []float32
	exponents        []int32
	updates          int32
	steps            int // that the current lane has taken with records

	velocity   []float32   // of the outer optimizer
	lanes      []int       // that have trained in this round
	moves      [][]float32 // for each of them, how far its parameters went from weights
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
	p := t.plan
	r := &Replicas{t: t, exponents: make([]int32, len(p.g.Params)), streams: make([]philox.Stream, t.grad.MaxLanes),
		weights: mem.Float32(p.g.Trained), buffers: mem.Float32(p.g.BufferSize), velocity: mem.Float32(p.g.Trained),
		laneTotals: make([]float64, p.g.Spec.Lanes*t.plan.g.Layout.Totals), state: newMeanState(t, mem)}
	for range t.grad.MaxLanes {
		r.moves = append(r.moves, mem.Float32(p.g.Trained))
	}
	r.largest = make([]int32, p.g.Spec.Lanes*(len(p.g.Params)+len(r.state.parts)))
	r.sums = make([]float64, p.g.BufferSize)
	r.stats = make([]int32, p.g.Spec.Lanes*r.words())
	return r
}

// words returns the number of words of a lane in Stats: its totals, the records that it
// ranked in each step, the exponents, the buffers and the number of its repeated steps.
func (r *Replicas) words() int {
	return 2*r.t.plan.g.Layout.Totals + r.ranked() + len(r.exponents) + len(r.buffers) + 1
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
	c := b + len(r.exponents)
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
		r.reset()
	}
	r.lanes, r.steps = append(r.lanes, lane), 0
	return nil
}

// begin starts a round.
func (r *Replicas) begin() {
	t := r.t
	r.open, r.updates, r.lanes = true, t.opt.Updates[0], r.lanes[:0]
	copy(r.weights, t.params.Flat)
	copy(r.buffers, t.params.FlatBuffers)
	copy(r.exponents, t.grad.Exponents)
	clear(r.largest)
	clear(r.stats)
	clear(r.laneTotals)
	r.state.save()
}

// reset returns the trainer to the start of the round.
func (r *Replicas) reset() {
	t := r.t
	copy(t.params.Flat, r.weights)
	copy(t.params.FlatBuffers, r.buffers)
	copy(t.grad.Exponents, r.exponents)
	t.opt.Updates[0] = r.updates
	r.state.restore()
}

// finish keeps what the current lane has learnt.
func (r *Replicas) finish() {
	t, i := r.t, len(r.lanes)-1
	lane := r.lanes[i]
	move := r.moves[i]
	t.grad.Eng.Sub(move, r.weights[:len(move)], t.params.Flat[:len(move)])
	for _, j := range t.plan.g.Order {
		p := &t.plan.g.Params[j]
		top := quant.Range(t.grad.Eng, move[p.Offset:][:p.Size()], t.plan.g.Spec.SumBits(), t.plan.g.Spec.Lanes)
		r.largestOf(lane)[j] = int32(math.Float32bits(top))
	}
	r.state.keep(i, r.largestOf(lane)[len(r.exponents):])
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
		r.reset()
		r.open = false
	}
}

// forget returns the outer optimizer to its start.
func (r *Replicas) forget() {
	clear(r.velocity)
	r.open = false
}

// tensors returns the part of the trainer's State that the outer optimizer keeps.
func (r *Replicas) tensors() (all []Tensor) {
	for _, j := range r.t.plan.g.Order {
		all = append(all, r.t.plan.g.Params[j].Tensor("outer.momentum.", r.velocity[r.t.plan.g.Params[j].Offset:]))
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
