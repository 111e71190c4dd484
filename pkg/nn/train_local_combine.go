package nn

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/quant"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// largestOf returns the ranges of a lane: those of its moves by parameter, then those of the parts
// of the optimizer's state.
func (r *Replicas) largestOf(lane int) []int32 {
	n := len(r.largest) / r.t.plan.g.spec.Lanes
	return r.largest[lane*n:][:n]
}

// unit returns what 1 stands for in a sum over all lanes, by its index in largestOf.
func (r *Replicas) unit(i, bits int) (float64, error) {
	var largest int32
	for lane := range r.t.plan.g.spec.Lanes {
		largest = max(largest, r.largestOf(lane)[i])
	}
	top := math.Float32frombits(uint32(largest))
	if !finite(top) {
		if i >= len(r.exponents) {
			i = r.state.parts[i-len(r.exponents)].param
		}
		return 0, fmt.Errorf("epoch %d step %d: parameter %s: %w", r.t.stats.epoch, r.t.stats.step, r.t.plan.g.params[i].name, ErrNotFinite)
	}
	return quant.Unit(max(float64(top), math.Ldexp(1, lowestExponent)), bits, r.t.plan.g.spec.Lanes), nil
}

// add sets `to` to the sum of the local lanes' vectors from element `from` on. i is the index of
// their range in largestOf.
func (r *Replicas) add(to tensor.Grad, i, bits int, lanes [][]float32, from int) error {
	unit, err := r.unit(i, bits)
	if err != nil {
		return err
	}
	r.sum = to
	sum := &r.sum
	sum.Scale, sum.Max = float32(1/unit), r.t.grad.maxima[:len(r.lanes)]
	if bits < 32 {
		sum.Scale *= 1 << tensor.RoundingBits
		sum.Round, r.rounding = &r.rounding, tensor.Rounding{Limit: quant.Limit(bits, r.t.plan.g.spec.Lanes), Streams: r.streams, Base: uint64(i) << 32}
	}
	clear(sum.Float)
	clear(sum.Int)
	for lane := range r.lanes {
		r.t.grad.eng.AddLane(sum, lane, lanes[lane][from:][:len(sum.Float)+len(sum.Int)])
	}
	return nil
}

// mean sets dst to the mean over all lanes, given the result of add summed over the ranks.
func (r *Replicas) mean(dst []float32, sums []int32, i, bits int) error {
	unit, err := r.unit(i, bits)
	if err == nil {
		r.t.grad.eng.Dequantise(dst, sums, float32(unit/float64(r.t.plan.g.spec.Lanes)))
	}
	return err
}

// Buckets returns the parts of the outer gradient and then of the optimizers' state.
func (r *Replicas) Buckets() []Bucket { return slices.Concat(r.t.grad.buckets, r.state.buckets) }

// Stats returns the words of the round, as in a Trainer.
func (r *Replicas) Stats() []int32 { return r.stats }

// Gradient computes the outer gradient from the round of the local lanes: the sum of their
// moves. It calls ready as Trainer.Gradient does. The ranks first exchange the largest move
// in every parameter, so the integers of exact arithmetic always fit.
func (r *Replicas) Gradient(_ *Batch, ready func(bucket int)) error {
	t, p := r.t, r.t.plan
	r.finish()
	if r.share != nil {
		if err := r.share(r.largest); err != nil {
			return err
		}
	}
	for i, lane := range r.lanes {
		r.streams[i] = philox.New(p.g.spec.Seed, philox.Round, 0, int(r.updates), lane)
	}
	announced := 0
	t.grad.zeroed = false
	for _, j := range p.g.order {
		prm := &p.g.params[j]
		if err := r.add(t.grad.dense(j), j, p.g.spec.sumBits(), r.moves, prm.offset); err != nil {
			return err
		}
		for ; announced < len(t.grad.ends) && t.grad.ends[announced] <= prm.offset+prm.Size(); announced++ {
			if p.g.spec.Exact {
				t.grad.sum.Pack(announced)
			}
			if ready != nil {
				ready(announced)
			}
		}
	}
	if err := r.state.add(r); err != nil {
		return err
	}
	for i := range r.state.buckets {
		if ready != nil {
			ready(len(t.grad.buckets) + i)
		}
	}
	return nil
}

// Commit updates the parameters from Buckets and Stats, which must by now hold the sums
// over all ranks. The outcome covers the whole round.
func (r *Replicas) Commit() (Outcome, error) {
	t, p := r.t, r.t.plan
	done := t.opt.updates[0]
	r.Rewind()
	if p.g.spec.Exact {
		t.grad.sum.Unpack()
	}
	if err := r.update(); err != nil {
		return Outcome{}, err
	}
	if err := r.state.merge(r); err != nil {
		return Outcome{}, err
	}
	t.opt.updates[0] = done
	r.merge()
	t.stats.combine(r.stats, r.words())
	t.epoch.add(&t.stats.accumulator)
	loss, metrics := t.stats.results()
	lr := p.g.nets[0].training.lr * p.g.sched.factor(int(done)-1, p.g.spec.total()) * t.monitor.slowdown()
	return Outcome{Loss: loss, Metrics: metrics, LR: lr, Records: int(t.stats.total[0])}, nil
}

// update makes the outer step.
func (r *Replicas) update() error {
	t, p := r.t, r.t.plan
	step := tensor.SGDStep{LR: float32(p.g.local.lr), Momentum: float32(p.g.local.momentum), Nesterov: p.g.local.momentum > 0}
	for _, j := range p.g.order {
		prm := &p.g.params[j]
		g, w := t.grad.dense(j).Float, t.params.flat[prm.offset:][:prm.Size()]
		if p.g.spec.Exact {
			g = r.moves[0][:prm.Size()] // no longer needed
			if err := r.mean(g, t.grad.dense(j).Int, j, p.g.spec.sumBits()); err != nil {
				return err
			}
		} else {
			t.grad.eng.Scale(g, float32(1/float64(p.g.spec.Lanes)))
		}
		t.grad.eng.SGD(w, r.velocity[prm.offset:][:prm.Size()], g, step)
		limitNorms(t.grad.eng, w, prm, p.g.network(j).training.maxNorm)
	}
	return nil
}

// merge combines the rest of the replicas' states: the highest exponents, and the means of
// the buffers, which hold running statistics.
func (r *Replicas) merge() {
	t, sums := r.t, r.sums
	clear(sums)
	for i := range t.grad.exponents {
		t.grad.exponents[i] = lowestExponent
	}
	t.stats.takeRanked(func(lane int) []int32 {
		_, ranked, _, _ := r.lane(lane)
		return ranked
	})
	for lane := range t.plan.g.spec.Lanes {
		_, _, exponents, buffers := r.lane(lane)
		for i, e := range exponents {
			t.grad.exponents[i] = max(t.grad.exponents[i], e)
		}
		for i, v := range buffers {
			sums[i] += word32(v)
		}
	}
	for i, v := range sums {
		t.params.flatBuffers[i] = float32(v / float64(t.plan.g.spec.Lanes))
	}
}
