package nn

import (
	"fmt"
	"math"
	"math/bits"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// largestOf returns the largest numbers of a lane.
func (r *Replicas) largestOf(lane int) []int32 {
	n := len(r.largest) / r.t.plan.spec.Lanes
	return r.largest[lane*n:][:n]
}

// most returns the largest number over all lanes, by its place in largestOf. It is above 0.
func (r *Replicas) most(i int) (float64, error) {
	var most int32
	for lane := range r.t.plan.spec.Lanes {
		most = max(most, r.largestOf(lane)[i])
	}
	top := float64(math.Float32frombits(uint32(most)))
	if math.IsNaN(top) || math.IsInf(top, 0) {
		if i >= len(r.exponents) {
			i = r.carried.parts[i-len(r.exponents)].param
		}
		return 0, fmt.Errorf("epoch %d step %d: parameter %s: %w", r.t.stats.epoch, r.t.stats.step, r.t.plan.params[i].name, ErrNotFinite)
	}
	return max(top, math.Ldexp(1, lowestExponent)), nil
}

// unit returns what 1 stands for in sums of 32 bits over all lanes: the smallest power of two
// with which they fit, if no lane adds more than top.
func (r *Replicas) unit(top float64) float64 {
	return math.Ldexp(1, exponent(float32(top))+bits.Len(uint(r.t.plan.spec.Lanes-1))-30)
}

// step returns what 1 stands for in the sum of the moves of parameter j.
func (r *Replicas) step(j int) (float64, error) {
	top, err := r.most(j)
	if r.t.grad.outer != nil {
		return top / float64(r.t.grad.outer.rounding[j].Limit), err
	}
	return r.unit(top), err
}

// Buckets returns the parts of the outer gradient and then of what the optimisers keep.
func (r *Replicas) Buckets() []Bucket { return slices.Concat(r.t.grad.buckets, r.carried.buckets) }

// squares returns the words of Stats that follow those of the lanes.
func (r *Replicas) squares() []int32 { return r.stats[r.t.plan.spec.Lanes*r.words():] }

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
		r.streams[i] = philox.New(p.spec.Seed, philox.Round, 0, int(r.updates), lane)
	}
	announced := 0
	for _, j := range p.order {
		if err := r.add(j); err != nil {
			return err
		}
		prm := &p.params[j]
		for ; announced < len(t.grad.ends) && t.grad.ends[announced] <= prm.offset+prm.Size(); announced++ {
			t.grad.outer.pack(t.grad, announced)
			if ready != nil {
				ready(announced)
			}
		}
	}
	if err := r.carried.add(r, r.squares()); err != nil {
		return err
	}
	for i := range r.carried.buckets {
		if ready != nil {
			ready(len(t.grad.buckets) + i)
		}
	}
	return nil
}

// add sums the moves of the local lanes in parameter j.
func (r *Replicas) add(j int) error {
	step, err := r.step(j)
	if err != nil {
		return err
	}
	t, prm := r.t, &r.t.plan.params[j]
	sum := tensor.Grad{Float: t.grad.views[j].Float, Int: t.grad.views[j].Int, Scale: float32(1 / step), Max: t.grad.maxima[:len(r.lanes)]}
	if s := t.grad.outer; s != nil {
		sum.Scale *= 1 << tensor.RoundingBits
		sum.Round = &s.rounding[j]
		sum.Round.Streams = r.streams[:len(r.lanes)]
	}
	clear(sum.Float)
	clear(sum.Int)
	for i := range r.lanes {
		t.grad.eng.AddLane(&sum, i, r.moves[i][prm.offset:][:prm.Size()])
	}
	return nil
}

// Commit updates the parameters from Buckets and Stats, which must by now hold the sums
// over all ranks. The outcome covers the whole round.
func (r *Replicas) Commit() (Outcome, error) {
	t, p := r.t, r.t.plan
	done := t.opt.updates[0]
	r.Rewind()
	t.grad.outer.unpack(t.grad)
	if err := r.update(); err != nil {
		return Outcome{}, err
	}
	if err := r.carried.merge(r, r.squares()); err != nil {
		return Outcome{}, err
	}
	t.opt.updates[0] = done
	r.merge()
	t.stats.combine(r.stats, r.words())
	t.epoch.add(&t.stats.accumulator)
	loss, metrics := t.stats.results()
	lr := p.nets[0].training.lr * p.sched.factor(int(done)-1, p.spec.total()) * t.monitor.slowdown()
	return Outcome{Loss: loss, Metrics: metrics, LR: lr, Records: int(t.stats.total[0])}, nil
}

// update makes the outer step.
func (r *Replicas) update() error {
	t, p := r.t, r.t.plan
	step := tensor.SGDStep{LR: float32(p.local.lr), Momentum: float32(p.local.momentum), Nesterov: p.local.momentum > 0}
	each := 1 / float64(p.spec.Lanes)
	for _, j := range p.order {
		prm := &p.params[j]
		g, w := t.grad.floats[prm.offset:][:prm.Size()], t.params.flat[prm.offset:][:prm.Size()]
		if p.spec.Exact {
			step, err := r.step(j)
			if err != nil {
				return err
			}
			t.grad.eng.Dequantise(g, t.grad.views[j].Int, float32(each*step))
		} else {
			t.grad.eng.Scale(g, float32(each))
		}
		t.grad.eng.SGD(w, r.velocity[prm.offset:][:prm.Size()], g, step)
		t.opt.limitNorms(j)
	}
	return nil
}

// merge combines the rest of the replicas' states: the highest exponents, and the means of
// the buffers, which hold running statistics.
func (r *Replicas) merge() {
	t := r.t
	sums := make([]float64, len(r.buffers))
	for i := range t.grad.exponents {
		t.grad.exponents[i] = lowestExponent
	}
	t.stats.takeRanked(func(lane int) []int32 {
		_, ranked, _, _ := r.lane(lane)
		return ranked
	})
	for lane := range t.plan.spec.Lanes {
		_, _, exponents, buffers := r.lane(lane)
		for i, e := range exponents {
			t.grad.exponents[i] = max(t.grad.exponents[i], e)
		}
		for i, v := range buffers {
			sums[i] += word32(v)
		}
	}
	for i, v := range sums {
		t.params.flatBuffers[i] = float32(v / float64(t.plan.spec.Lanes))
	}
}
