package nn

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/quant"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// meanState averages the state of the lanes' optimizers at the end of a round; all lanes begin the
// next round with the mean. An optimizer that starts afresh needs many steps to estimate the moments
// of the gradient, and rounds are short.
//
// The state is averaged in the normalized form of optim.Moments, so that no rounding error can
// enlarge an update without bound. Roots are summed in 32 bits, everything else in the job's width.
// If that is below 32, only the optim.Factors of the roots are exchanged.
type meanState struct {
	t       *Trainer
	parts   []graph.StatePart
	current [][]float32 // the optimizer's slots
	start   [][]float32 // their values at the start of the round
	lanes   [][]float32 // per local lane, all parts at the end of its round
	buckets []Bucket
	slots   [][]float32 // of the current parameter
}

func newMeanState(t *Trainer, mem *tensor.Arena) *meanState {
	m, spec, total := &meanState{t: t}, &t.plan.g.Spec, 0
	for i, width := range []int{spec.SumBits(), 32} {
		parts, size := t.plan.g.StateParts(i == 1, spec.Quantized())
		sums := mem.Int32(size)[:size:size]
		for _, p := range parts {
			p.Sums, p.Width, p.At = sums[p.At:][:p.Factors.Size()], width, total+p.At
			m.parts = append(m.parts, p)
		}
		if total += size; size > 0 {
			m.buckets = append(m.buckets, Bucket{Int: sums, Bits: width})
		}
	}
	m.current = slices.Concat(t.opt.Slots...)
	for _, slot := range m.current {
		m.start = append(m.start, mem.Float32(len(slot)))
	}
	for range t.grad.MaxLanes {
		m.lanes = append(m.lanes, mem.Float32(total))
	}
	return m
}

// save keeps the optimizer's state at the start of a round.
func (m *meanState) save() {
	for i, slot := range m.current {
		copy(m.start[i], slot)
	}
}

// restore returns the optimizer to the start of the round.
func (m *meanState) restore() {
	for i, slot := range m.current {
		copy(slot, m.start[i])
	}
}

// slotsOf returns the optimizer's slots for parameter j. They are valid until the next call.
func (m *meanState) slotsOf(j int) [][]float32 {
	m.slots = m.t.opt.SlotsOf(m.slots[:0], j)
	return m.slots
}

// keep stores the optimizer's state as that of local lane i, and writes the range of every part
// to ranges, as bits. The optimizer must be restored afterwards.
func (m *meanState) keep(i int, ranges []int32) {
	plan := m.t.plan
	for _, j := range plan.g.Order {
		plan.g.Rule(j).Moments().Normalize(m.slotsOf(j))
	}
	for k, p := range m.parts {
		own := m.lanes[i][p.At:][:len(p.Sums)]
		p.Factors.Reduce(own, m.slotsOf(p.Param)[p.Slot])
		ranges[k] = int32(math.Float32bits(quant.Range(m.t.grad.Eng, own, p.Width, plan.g.Spec.Lanes)))
	}
}

// add fills the buckets with the sums of the local lanes.
func (m *meanState) add(r *Replicas) error {
	for k, p := range m.parts {
		if err := r.add(tensor.Grad{Int: p.Sums}, len(r.exponents)+k, p.Width, m.lanes, p.At); err != nil {
			return err
		}
	}
	return nil
}

// merge sets the optimizer's state to the mean over all lanes, from the sums in the buckets.
func (m *meanState) merge(r *Replicas) error {
	for _, b := range m.buckets {
		r.rounder.Round(m.t.grad.Eng, b.Int, b.Bits)
	}
	for k, p := range m.parts {
		mean := m.lanes[0][p.At:][:len(p.Sums)] // no longer needed
		if err := r.mean(mean, p.Sums, len(r.exponents)+k, p.Width); err != nil {
			return err
		}
		p.Factors.Expand(m.slotsOf(p.Param)[p.Slot], mean)
	}
	for _, j := range m.t.plan.g.Order {
		m.t.plan.g.Rule(j).Moments().Denormalize(m.slotsOf(j))
	}
	return nil
}
