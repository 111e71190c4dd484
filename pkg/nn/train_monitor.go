package nn

import (
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Verdict is the consequence of an evaluation.
type Verdict struct {
	// Kept means that the evaluated parameters are now the model, because the job
	// restores the best and they are the best so far.
	Kept bool
	// Stop says why training should end now. It is empty if training should continue.
	Stop string
}

// monitor follows the evaluations of a training, for early stopping and for the plateau schedule.
// All that it holds is part of the replicated state.
type monitor struct {
	plan              *graphPlan
	slowing, stopping []int32 // the states of Plan.slow and Plan.stop; may be nil
	best              *store  // of the best evaluation; may be nil
}

func newMonitor(params *store, mem *tensor.Arena) *monitor {
	p := params.plan
	m := &monitor{plan: p}
	if p.slow != nil {
		m.slowing = make([]int32, watchWords)
	}
	if p.stop != nil {
		m.stopping = make([]int32, watchWords)
	}
	if p.keepBest {
		m.best = params.variant(mem, mem.Float32(p.bufferSize))
	}
	return m
}

func (m *monitor) reset() {
	clear(m.slowing)
	clear(m.stopping)
	if m.best != nil {
		clear(m.best.flat)
		clear(m.best.flatBuffers)
	}
}

// record takes note of an evaluation of a model.
func (m *monitor) record(loss float64, metrics []float64, model *store) (v Verdict) {
	if w := m.plan.slow; w != nil {
		w.see(m.slowing, loss, metrics)
		if w.exhausted(m.slowing) {
			m.slowing[watchSince] = 0
			m.slowing[watchDrops]++
		}
	}
	w := m.plan.stop
	if w == nil {
		return v
	}
	if w.see(m.stopping, loss, metrics) && m.best != nil {
		m.best.copyFrom(model)
		v.Kept = true
	}
	if w.exhausted(m.stopping) {
		v.Stop = w.explain(m.stopping)
	}
	return v
}

// restored returns the best parameters if the job restores them and there are some, otherwise nil.
func (m *monitor) restored() *store {
	if m.best != nil && m.stopping[watchSeen] > 0 {
		return m.best
	}
	return nil
}

// slowdown returns the factor by which evaluations have lowered the learning rate.
func (m *monitor) slowdown() float64 {
	if m.slowing == nil {
		return 1
	}
	return m.plan.plateau.afterDrops(int(m.slowing[watchDrops]))
}

// tensors returns the monitor's part of the state, with or without frozen parameters.
func (m *monitor) tensors(frozen bool) (all []Tensor) {
	if m.slowing != nil {
		all = append(all, Tensor{Name: "schedule.plateau", Shape: []int{watchWords}, I32: m.slowing})
	}
	if m.stopping != nil {
		all = append(all, Tensor{Name: "early_stop", Shape: []int{watchWords}, I32: m.stopping})
	}
	if m.best != nil {
		all = append(all, m.best.named("best.", frozen)...)
	}
	return all
}
