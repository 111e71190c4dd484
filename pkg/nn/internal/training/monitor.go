package training

import (
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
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

// Monitor follows the evaluations of a training, for early stopping and for the plateau schedule.
// All that it holds is part of the replicated state.
type Monitor struct {
	plan              *graph.Plan
	slowing, stopping []int32      // the states of Plan.Slow and Plan.Stop; may be nil
	Best              *graph.Store // of the best evaluation; may be nil
}

// NewMonitor returns the monitor of the training of a store.
func NewMonitor(params *graph.Store, mem *tensor.Arena) *Monitor {
	p := params.Plan
	m := &Monitor{plan: p}
	if p.Slow != nil {
		m.slowing = make([]int32, graph.WatchWords)
	}
	if p.Stop != nil {
		m.stopping = make([]int32, graph.WatchWords)
	}
	if p.KeepBest {
		m.Best = params.Variant(mem, mem.Float32(p.BufferSize))
	}
	return m
}

// Reset returns to the state before the first step.
func (m *Monitor) Reset() {
	clear(m.slowing)
	clear(m.stopping)
	if m.Best != nil {
		clear(m.Best.Flat)
		clear(m.Best.FlatBuffers)
	}
}

// Record takes note of an evaluation of a model.
func (m *Monitor) Record(loss float64, metrics []float64, model *graph.Store) (v Verdict) {
	if w := m.plan.Slow; w != nil {
		w.See(m.slowing, loss, metrics)
		if w.Exhausted(m.slowing) {
			m.slowing[graph.WatchSince] = 0
			m.slowing[graph.WatchDrops]++
		}
	}
	w := m.plan.Stop
	if w == nil {
		return v
	}
	if w.See(m.stopping, loss, metrics) && m.Best != nil {
		m.Best.CopyFrom(model)
		v.Kept = true
	}
	if w.Exhausted(m.stopping) {
		v.Stop = w.Explain(m.stopping)
	}
	return v
}

// Restored returns the best parameters if the job restores them and there are some, otherwise nil.
func (m *Monitor) Restored() *graph.Store {
	if m.Best != nil && m.stopping[graph.WatchSeen] > 0 {
		return m.Best
	}
	return nil
}

// Slowdown returns the factor by which evaluations have lowered the learning rate.
func (m *Monitor) Slowdown() float64 {
	if m.slowing == nil {
		return 1
	}
	return m.plan.Plateau.AfterDrops(int(m.slowing[graph.WatchDrops]))
}

// Tensors returns the monitor's part of the state, with or without frozen parameters.
func (m *Monitor) Tensors(frozen bool) (all []graph.Tensor) {
	if m.slowing != nil {
		all = append(all, graph.Tensor{Name: "schedule.plateau", Shape: []int{graph.WatchWords}, I32: m.slowing})
	}
	if m.stopping != nil {
		all = append(all, graph.Tensor{Name: "early_stop", Shape: []int{graph.WatchWords}, I32: m.stopping})
	}
	if m.Best != nil {
		all = append(all, m.Best.Named("best.", frozen)...)
	}
	return all
}
