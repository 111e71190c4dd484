package nn

import (
	"cmp"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/quant"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// meanState averages the optimizer state of all lanes at the end of a round of local steps, and all lanes begin the
// next round with that mean. Rounds are short, and an optimizer that started afresh would need many steps to estimate
// the moments of the gradient.
//
// The state is averaged in the normalized form of optim.Moments, which consists of the square roots of the second
// moments, and the ratios of the first moments to those roots. In this form no rounding error can make an update
// arbitrarily large. The roots are summed in 32 bits, and everything else in the job's bit width. If that width is
// below 32, the roots are exchanged only as row and column factors (optim.Factors).
//
// With Local.Restart, those factors are the only optimizer state that survives a round. Every lane then computes its
// second moments from them, and sets the rest of its optimizer state to zero.
type meanState struct {
	t     *Trainer
	parts []graph.StatePart
	// roots holds the optimizer's second moments, averaged over the replicas and compressed to row and column factors.
	// It is nil unless the optimizer restarts in every round.
	roots   []float32
	lanes   [][]float32 // lanes holds the final optimizer state of each replica that this rank has trained in the round.
	buckets []Bucket
	slots   [][]float32 // a buffer for the result of slotsOf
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
		total += size
		if size > 0 {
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

// shared returns the arrays that hold the optimizer state with which every replica of the model begins a round of local
// steps.
func (m *meanState) shared() [][]float32 {
	if m.roots != nil {
		return [][]float32{m.roots}
	}
	return slices.Concat(m.t.opt.Slots...)
}

// restart initializes the optimizer for this rank's i-th replica. It rebuilds the second moments from their row and
// column factors, which were averaged over all replicas, and zeroes all other optimizer state.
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

// slotsOf returns the optimizer's state arrays for parameter j. The result is valid until the next call.
func (m *meanState) slotsOf(j int) [][]float32 {
	m.slots = m.t.opt.SlotsOf(m.slots[:0], j)
	return m.slots
}

// keep saves the optimizer's current state as the final state of this rank's i-th replica. Unless the optimizer
// restarts in every round, keep normalizes the state in place, so the caller must restore the optimizer afterwards.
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

// measure computes the magnitude of each part of the optimizer state of this rank's i-th replica. It stores the
// magnitudes in ranges, as float32 bit patterns.
func (m *meanState) measure(i int, ranges []int32) {
	for k, p := range m.parts {
		top := quant.Range(m.t.grad.Eng, m.lanes[i][p.At:][:len(p.Sums)], p.Width, m.t.plan.g.Spec.Lanes)
		ranges[k] = int32(math.Float32bits(top))
	}
}

// add sums the optimizer states of the replicas that this rank has trained into the buffers for the all-reduce.
func (m *meanState) add(r *Replicas) error {
	for k, p := range m.parts {
		if err := r.add(tensor.Grad{Int: p.Sums}, len(m.t.plan.g.Params)+k, p.Width, m.lanes, p.At); err != nil {
			return err
		}
	}
	return nil
}

// merge sets the optimizer's state to the mean over all replicas, which it computes from the all-reduced sums.
func (m *meanState) merge(r *Replicas) error {
	for _, b := range m.buckets {
		r.rounder.Round(m.t.grad.Eng, b.Int, cmp.Or(b.Bits, 32))
	}
	for k, p := range m.parts {
		mean := m.lanes[0][p.At:][:len(p.Sums)] // The first lane's state is no longer needed, so reuse its memory.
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
