package nn

import (
	"cmp"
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
//
// With Local.Restart those factors are all that a round leaves. Every lane begins with second moments that are
// computed from them, and with zeros in the other slots.
type meanState struct {
	t       *Trainer
	parts   []graph.StatePart
	roots   []float32   // the mean of all parts; nil unless optimizers restart
	lanes   [][]float32 // per local lane, all parts at the end of its round
	buckets []Bucket
	slots   [][]float32 // of the current parameter
}

func newMeanState(t *Trainer, mem *tensor.Arena) *meanState {
	m, p, total := &meanState{t: t}, t.plan.g, 0
	for _, second := range []bool{false, true} {
		parts, size := p.Rounds().ExchangedParts(second)
		bits, width := p.Rounds().RoundBits(), p.Spec.SumBits()
		if second && p.Rounds().Factored() {
			bits, width = 0, 32
		}
		var sizes []int
		for _, part := range parts {
			sizes = append(sizes, part.Factors.Size())
		}
		b, sums := newSums(mem, sizes, bits)
		for i, part := range parts {
			part.Sums, part.Width, part.At = sums[i], width, total+part.At
			m.parts = append(m.parts, part)
		}
		if total += size; size > 0 {
			m.buckets = append(m.buckets, b)
		}
	}
	if p.Local.Restart {
		m.roots = make([]float32, total)
	}
	for range t.grad.MaxLanes {
		m.lanes = append(m.lanes, mem.Float32(total))
	}
	return m
}

// shared returns the memory of the state that all lanes begin a round with.
func (m *meanState) shared() [][]float32 {
	if m.roots != nil {
		return [][]float32{m.roots}
	}
	return slices.Concat(m.t.opt.Slots...)
}

// restart sets the optimizer's slots from the roots, for local lane i.
func (m *meanState) restart(i int) {
	eng, plan := m.t.grad.Eng, m.t.plan.g
	for n, slots := range m.t.opt.Slots {
		for k, slot := range slots {
			if k != plan.Nets[n].Rule.Moments().Second {
				eng.Fill(slot, 0)
			}
		}
	}
	for _, p := range m.parts {
		p.Factors.Squares(eng, m.slotsOf(p.Param)[p.Slot], m.roots[p.At:][:len(p.Sums)], m.lanes[i][p.At:][:len(p.Sums)])
	}
}

// slotsOf returns the optimizer's slots for parameter j. They are valid until the next call.
func (m *meanState) slotsOf(j int) [][]float32 {
	m.slots = m.t.opt.SlotsOf(m.slots[:0], j)
	return m.slots
}

// keep stores the optimizer's state as that of local lane i. The optimizer must be restored afterwards,
// unless it restarts.
func (m *meanState) keep(i int) {
	plan := m.t.plan.g
	for _, j := range plan.Order {
		if m.roots == nil {
			plan.Rule(j).Moments().Normalize(m.slotsOf(j))
		}
	}
	for _, p := range m.parts {
		if own, slot := m.lanes[i][p.At:][:len(p.Sums)], m.slotsOf(p.Param)[p.Slot]; m.roots == nil {
			p.Factors.Reduce(own, slot)
		} else {
			p.Factors.OfSquares(m.t.grad.Eng, own, slot)
		}
	}
}

// measure writes the range of every part of local lane i to ranges, as bits.
func (m *meanState) measure(i int, ranges []int32) {
	for k, p := range m.parts {
		top := quant.Range(m.t.grad.Eng, m.lanes[i][p.At:][:len(p.Sums)], p.Width, m.t.plan.g.Spec.Lanes)
		ranges[k] = int32(math.Float32bits(top))
	}
}

// add fills the buckets with the sums of the local lanes.
func (m *meanState) add(r *Replicas) error {
	for k, p := range m.parts {
		if err := r.add(tensor.Grad{Int: p.Sums}, len(m.t.plan.g.Params)+k, p.Width, m.lanes, p.At); err != nil {
			return err
		}
	}
	return nil
}

// merge sets the optimizer's state to the mean over all lanes, from the sums in the buckets.
func (m *meanState) merge(r *Replicas) error {
	for _, b := range m.buckets {
		r.rounder.Round(m.t.grad.Eng, b.Int, cmp.Or(b.Bits, 32))
	}
	for k, p := range m.parts {
		mean := m.lanes[0][p.At:][:len(p.Sums)] // no longer needed
		if err := r.mean(mean, p.Sums, len(m.t.plan.g.Params)+k, p.Width); err != nil {
			return err
		}
	}
	if m.roots != nil {
		copy(m.roots, m.lanes[0])
		return nil
	}
	for _, p := range m.parts {
		p.Factors.Expand(m.slotsOf(p.Param)[p.Slot], m.lanes[0][p.At:][:len(p.Sums)])
	}
	for _, j := range m.t.plan.g.Order {
		m.t.plan.g.Rule(j).Moments().Denormalize(m.slotsOf(j))
	}
	return nil
}
