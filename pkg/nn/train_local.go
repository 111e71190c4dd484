package nn

import (
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/quant"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Replicas implements local steps (DiLoCo), which reduce the communication between ranks. Each lane, a fixed slice of
// the batch, trains its own replica of the model for a round of several steps. An outer optimizer then combines the
// replicas, and only this part involves other ranks:
//
//	d  = mean over the lanes of w - w_lane
//	v  = momentum*v + d
//	w -= lr*(d + momentum*v)
//
// A rank trains its lanes one after the other, so it needs memory for only one optimizer. All replicas begin a round
// with the same parameters and the same optimizer state. No lane keeps any state of its own between rounds, so lanes
// can then move to other ranks.
//
// Training pauses while the replicas are combined. In a test with a small GPT, applying the average late hurt the model
// more than averaging half as often.
//
// To run a round, call Step for each step of the first lane, then for each step of the next lane, and so on. Then call
// Gradient, sum Buckets and Stats over the ranks, and call Commit, as with a Trainer.
type Replicas struct {
	t *Trainer
	// current refers to the trainer's own state, which holds the replica of the current lane during a round. start is a
	// copy of the state from the beginning of the round.
	current, start origin
	// open is true while a round is in progress.
	open  bool
	steps int // steps counts the local steps that the current lane has taken in this round, except those without records.
	idle  idleRows

	velocity []float32 // the momentum of the outer optimizer
	lanes    []int     // the lanes that this rank has trained in the current round
	// moves holds the parameter change of each replica that this rank has trained in the round: the starting parameters
	// minus the replica's final parameters.
	moves     [][]float32
	outer     Bucket        // outer is the gradient of the outer optimizer, which is the sum of the parameter changes of all replicas.
	outerSums []tensor.Grad // outerSums holds each parameter's part of the outer optimizer's gradient.
	state     *meanState
	// streams holds the random streams for stochastic rounding, one for each replica that this rank trains.
	streams []philox.Stream
	// largest holds the magnitudes from which the ranks choose the scales of their integer sums. Each replica has one
	// entry for the change of each parameter, and one for each part of the optimizer state. The entries are float32 bit
	// patterns.
	largest []int32
	// stats is the buffer that Stats returns. It has one row of statistics for each lane (a slice of the batch).
	stats []int32
	// laneTotals accumulates the losses and metrics of the round. It has one row of Layout.Totals numbers for each lane
	// (a slice of the batch).
	laneTotals []float64
	sums       []float64   // sums holds the running statistics of layers such as batch_norm, summed over all replicas.
	sum        tensor.Grad // sum is scratch space for [Replicas.add]. It is kept here to avoid an allocation.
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

// words returns the number of int32s that each lane has in Stats. They hold the lane's losses and metrics, its roc_auc
// samples from every step, its gradient exponents, its running statistics, and its number of repeated steps.
func (r *Replicas) words() int {
	return 2*r.t.plan.g.Layout.Totals + r.ranked() + len(r.t.grad.Exponents) + len(r.sums) + 1
}

// repeats returns the entry of Stats that counts the steps which a lane repeated because its gradient overflowed.
func (r *Replicas) repeats(lane int) *int32 { return &r.stats[(lane+1)*r.words()-1] }

func (r *Replicas) ranked() int {
	p := r.t.plan
	return (p.g.Layout.Words - p.g.Layout.Ranked) * max(min(p.g.Local.Steps, p.g.Spec.StepsPerEpoch), 1)
}

// lane splits a lane's entries in Stats into its losses and metrics, roc_auc samples, gradient exponents and running
// statistics.
func (r *Replicas) lane(lane int) (totals, ranked, exponents, buffers []int32) {
	w := r.stats[lane*r.words():][:r.words()]
	a := 2 * r.t.plan.g.Layout.Totals
	b := a + r.ranked()
	c := b + len(r.t.grad.Exponents)
	return w[:a], w[a:b], w[b:c], w[c : len(w)-1]
}

// Step makes one local update of the replica that belongs to the lane of b. The batch must contain exactly one lane.
// All steps of a lane in a round must be consecutive.
func (r *Replicas) Step(b *Batch) error {
	if len(b.Lanes) != 1 {
		return fmt.Errorf("nn: Replicas.Step got a batch with %d entries in Batch.Lanes, but it needs exactly 1", len(b.Lanes))
	}
	t, lane := r.t, b.Lanes[0]
	if !r.open || lane != r.lanes[len(r.lanes)-1] {
		if err := r.next(lane); err != nil {
			return err
		}
	}
	if b.Len() == 0 { // At the end of an epoch, a lane may have no records left. The empty step still counts as an update.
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
		repeat = done.Repeat
		if repeat && !done.Probe {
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

// next switches to a new lane. It saves the result of the previous lane, if any, and resets the trainer to the state at
// the start of the round.
func (r *Replicas) next(lane int) error {
	switch {
	case !r.open:
		r.begin()
	case len(r.lanes) == r.t.grad.MaxLanes:
		return fmt.Errorf("nn: Replicas.Step was called for more than %d lanes (slices of the batch); pass a larger maxLanes to "+
			"NewTrainer", r.t.grad.MaxLanes)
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

// begin starts a round of local steps, and saves the training state that every replica starts from.
func (r *Replicas) begin() {
	r.open, r.lanes = true, r.lanes[:0]
	r.start.set(r.t.grad.Eng, &r.current)
	clear(r.largest)
	clear(r.stats)
	clear(r.laneTotals)
}

// measure saves the current replica's change of the parameters and its optimizer state. It also records the
// quantization ranges of both (see quant.Range), from which the ranks later choose the fixed-point scales for summing
// them.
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

// finish saves everything that the current lane contributes to the round: its change of the parameters, its optimizer
// state and its statistics.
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

// Rewind discards an unfinished round of local steps, and restores the training state from the beginning of that round.
func (r *Replicas) Rewind() {
	if r.open {
		r.current.set(r.t.grad.Eng, &r.start)
	}
	r.open = false
}

// forget resets the outer optimizer to its initial state.
func (r *Replicas) forget() {
	clear(r.velocity)
	clear(r.state.roots)
	r.open = false
}

// tensors returns the state of the outer optimizer, as part of Trainer.State.
func (r *Replicas) tensors() (all []Tensor) {
	for _, j := range r.t.plan.g.Order {
		all = append(all, r.t.plan.g.Params[j].Tensor("outer.momentum.", r.velocity[r.t.plan.g.Params[j].Offset:]))
	}
	if roots := r.state.roots; len(roots) > 0 {
		all = append(all, Tensor{Name: "outer.roots", Shape: []int{len(roots)}, F32: roots})
	}
	return all
}

// ShareWith sets the function that sums a slice over all ranks. See Trainer.ShareWith.
func (r *Replicas) ShareWith(sum func(words []int32) error) {
	r.share = sum
	r.t.ShareWith(sum)
}

// CatchUp calls Trainer.CatchUp.
func (r *Replicas) CatchUp() { r.t.CatchUp() }
