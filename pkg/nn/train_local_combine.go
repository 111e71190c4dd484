package nn

import (
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/quant"
	"github.com/lockstep-ml/lockstep/internal/engine/training"
	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// largestOf returns the quantization ranges of the tensors that one lane's replica contributes to this round of local
// steps, as float32 bit patterns. A range is at least the tensor's largest absolute value (see quant.Range). There is
// one for the change of each parameter, followed by one for each part of the optimizer state.
func (r *Replicas) largestOf(lane int) []int32 {
	n := len(r.largest) / r.t.plan.g.Spec.Lanes
	return r.largest[lane*n:][:n]
}

// unit returns the quantization step for summing one tensor over all replicas, as integers of the given bit width. i is
// the tensor's index in the result of largestOf. The step is derived from the tensor's largest magnitude in any
// replica, so all ranks get the same value.
func (r *Replicas) unit(i, bits int) (float64, error) {
	var largest int32
	for lane := range r.t.plan.g.Spec.Lanes {
		largest = max(largest, r.largestOf(lane)[i])
	}
	top := math.Float32frombits(uint32(largest))
	if !graph.Finite(top) {
		if params := len(r.t.plan.g.Params); i >= params {
			i = r.state.parts[i-params].Param
		}
		return 0, fmt.Errorf("epoch %d step %d: parameter %s: %w", r.t.stats.Epoch+1, r.t.stats.Step+1, r.t.plan.g.Params[i].FullName, ErrNotFinite)
	}
	return quant.Unit(max(float64(top), math.Ldexp(1, training.LowestExponent)), bits, r.t.plan.g.Spec.Lanes), nil
}

// add sums one tensor over the replicas that this rank has trained, and adds the result to the accumulator in its first
// argument. In exact arithmetic, it first converts each replica's values to integers.
//
// The argument lanes holds one array for each replica, and the last argument is the tensor's offset in each array. i is
// the tensor's index in the result of largestOf.
func (r *Replicas) add(to tensor.Grad, i, bits int, lanes [][]float32, from int) error {
	unit, err := r.unit(i, bits)
	if err != nil {
		return err
	}
	r.sum = to
	sum := &r.sum
	sum.Scale, sum.Max = float32(1/unit), r.t.grad.Maxima[:len(r.lanes)]
	if bits < 32 {
		sum.Scale *= 1 << tensor.RoundingBits
		sum.Round, r.rounding = &r.rounding, tensor.Rounding{Limit: quant.Limit, Streams: r.streams, Base: uint64(i) << 32}
	}
	for lane := range r.lanes {
		r.t.grad.Eng.AddLane(sum, lane, lanes[lane][from:][:len(sum.Float)+len(sum.Int)])
	}
	return nil
}

// mean converts the integer sums of one tensor back to float32, and stores the mean over all replicas in dst. The sums
// must come from the method add, called with the same tensor index and bit width, and must have been all-reduced.
func (r *Replicas) mean(dst []float32, sums []int32, i, bits int) error {
	unit, err := r.unit(i, bits)
	if err == nil {
		r.t.grad.Eng.Dequantise(dst, sums, float32(unit/float64(r.t.plan.g.Spec.Lanes)))
	}
	return err
}

// Buckets returns the arrays that must be summed over all ranks at the end of a round: the outer gradient, followed by
// the optimizer state.
func (r *Replicas) Buckets() []Bucket { return append([]Bucket{r.outer}, r.state.buckets...) }

// Stats returns the statistics of the round, which must be summed over all ranks like those of Trainer.Stats.
func (r *Replicas) Stats() []int32 { return r.stats }

// newSums allocates an integer bucket, and divides it into parts of the given sizes.
//
// Sums of fewer than 32 bits are rounded in blocks, so each part then begins at a block boundary. The parts have
// different scales, and in a shared block the large integers of one part would wipe out the small integers of another.
func newSums(mem *tensor.Arena, sizes []int, bits int) (b Bucket, parts [][]int32) {
	room := func(size int) int {
		if bits == 0 || bits == 32 {
			return size
		}
		return (size + bitpack.Block - 1) / bitpack.Block * bitpack.Block
	}
	total := 0
	for _, size := range sizes {
		total += room(size)
	}
	b = Bucket{Int: mem.Int32(total)[:total:total], Bits: bits}
	rest := b.Int
	for _, size := range sizes {
		parts, rest = append(parts, rest[:size]), rest[room(size):]
	}
	return b, parts
}

// allocateOuter allocates the gradient of the outer optimizer, which is the sum of the parameter changes of all
// replicas.
func (r *Replicas) allocateOuter(mem *tensor.Arena) {
	p := r.t.plan.g
	r.outerSums = make([]tensor.Grad, len(p.Params))
	if !p.Spec.Exact {
		r.outer = Bucket{Float: mem.Float32(p.Trained)}
		for _, j := range p.Order {
			r.outerSums[j].Float = r.outer.Float[p.Params[j].Offset:][:p.Params[j].Size()]
		}
		return
	}
	var sizes []int
	for _, j := range p.Order {
		sizes = append(sizes, p.Params[j].Size())
	}
	var parts [][]int32
	r.outer, parts = newSums(mem, sizes, p.Rounds().RoundBits())
	for i, j := range p.Order {
		r.outerSums[j].Int = parts[i]
	}
}

// Gradient ends the local steps of a round, and computes this rank's share of the outer gradient: the sum of the
// changes that its lanes made to the parameters. It calls ready as Trainer.Gradient does.
//
// The ranks first exchange the largest change of every parameter, and choose the integer scales from that. Unlike the
// sums of a Trainer, these sums therefore never overflow.
func (r *Replicas) Gradient(_ *Batch, ready func(bucket int)) error {
	if ready == nil {
		ready = func(int) {}
	}
	r.finish()
	r.t.grad.Eng.Fill(r.outer.Float, 0)
	// Clear the whole buffer, including the padding between the parameters, where a faulty rank may have left nonzero
	// values.
	r.t.grad.Eng.ClearInt(r.outer.Int)
	for _, b := range r.state.buckets {
		r.t.grad.Eng.ClearInt(b.Int)
	}
	if err := r.addMoves(); err != nil {
		return err
	}
	ready(0)
	if err := r.state.add(r); err != nil {
		return err
	}
	for i := range r.state.buckets {
		ready(1 + i)
	}
	return nil
}

// addMoves sums the parameter changes of the local lanes into the outer gradient. It first exchanges their magnitudes
// with the other ranks, so that all ranks use the same scales.
func (r *Replicas) addMoves() error {
	p := r.t.plan.g
	if r.share != nil {
		if err := r.share(r.largest); err != nil {
			return err
		}
	}
	for i, lane := range r.lanes {
		r.streams[i] = philox.New(p.Spec.Seed, philox.Round, 0, r.start.updates(), lane)
	}
	for _, j := range p.Order {
		if err := r.add(r.outerSums[j], j, p.Spec.SumBits(), r.moves, p.Params[j].Offset); err != nil {
			return err
		}
	}
	return nil
}

// Commit updates the parameters from Buckets and Stats, which must by now hold the sums
// over all ranks. The outcome covers the whole round.
func (r *Replicas) Commit() (Outcome, error) {
	t, p := r.t, r.t.plan
	done := t.opt.Updates[0]
	r.Rewind()
	r.rounder.Round(t.grad.Eng, r.outer.Int, p.g.Spec.SumBits())
	if err := r.update(); err != nil {
		return Outcome{}, err
	}
	if err := r.state.merge(r); err != nil {
		return Outcome{}, err
	}
	t.opt.Updates[0] = done
	r.merge()
	t.stats.Combine(r.stats, r.words())
	t.epoch.Add(&t.stats.Accumulator)
	loss, metrics := t.stats.Results()
	lr := p.g.Nets[0].Training.LR * t.rateFactor(int(done)-1) * t.monitor.Slowdown()
	outcome := Outcome{Loss: loss, Metrics: metrics, LR: lr, Records: int(t.stats.Total[0])}
	for lane := range p.g.Spec.Lanes {
		outcome.LocalRepeats = max(outcome.LocalRepeats, int(*r.repeats(lane)))
	}
	return outcome, nil
}

// update applies the outer optimizer, SGD with optional Nesterov momentum, to the mean change of the lanes.
func (r *Replicas) update() error {
	t, p := r.t, r.t.plan
	step := tensor.SGDStep{LR: float32(p.g.Local.LR), Momentum: float32(p.g.Local.Momentum), Nesterov: p.g.Local.Momentum > 0}
	for _, j := range p.g.Order {
		prm := &p.g.Params[j]
		g, w := r.outerSums[j].Float, t.params.Flat[prm.Offset:][:prm.Size()]
		if p.g.Spec.Exact {
			// The parameter change of the first replica is no longer needed, so reuse its memory for the mean gradient.
			g = r.moves[0][:prm.Size()]
			if err := r.mean(g, r.outerSums[j].Int, j, p.g.Spec.SumBits()); err != nil {
				return err
			}
		} else {
			t.grad.Eng.Scale(g, float32(1/float64(p.g.Spec.Lanes)))
		}
		t.grad.Eng.SGD(w, r.velocity[prm.Offset:][:prm.Size()], g, step)
		training.LimitNorms(t.grad.Eng, w, prm, p.g.Network(j).Training.MaxNorm)
	}
	return nil
}

// merge combines the state of the replicas other than their parameters and their optimizer state. Each gradient
// exponent, which sets the fixed-point scale of a gradient, becomes the highest of any replica. The running statistics
// become their mean over the replicas.
func (r *Replicas) merge() {
	t, sums := r.t, r.sums
	clear(sums)
	for i := range t.grad.Exponents {
		t.grad.Exponents[i] = training.LowestExponent
	}
	t.stats.TakeRanked(func(lane int) []int32 {
		_, ranked, _, _ := r.lane(lane)
		return ranked
	})
	for lane := range t.plan.g.Spec.Lanes {
		_, _, exponents, buffers := r.lane(lane)
		for i, e := range exponents {
			t.grad.Exponents[i] = max(t.grad.Exponents[i], e)
		}
		for i, v := range buffers {
			sums[i] += layer.Word32(v)
		}
	}
	for i, v := range sums {
		t.params.FlatBuffers[i] = float32(v / float64(t.plan.g.Spec.Lanes))
	}
}
