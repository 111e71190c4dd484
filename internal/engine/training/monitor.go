package training

import (
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Verdict describes how an evaluation affects the training.
type Verdict struct {
	// Kept reports that the evaluated parameters are the best so far, and have been saved as the model. It is only set
	// for jobs that restore the best parameters at the end.
	Kept bool
	// Stop is the reason why training should end now. It is empty if training should continue.
	Stop string
}

// Monitor tracks the results of evaluations, for early stopping and for the plateau schedule. Its state is identical on
// all ranks, and is saved in checkpoints.
type Monitor struct {
	plan *graph.Plan
	// slowing is the state of the plateau schedule, and stopping is the state of early stopping. Each is nil if the job
	// does not use that feature.
	slowing, stopping []int32
	Best              *graph.Store // the parameters with the best evaluation; nil unless the job restores them
}

// NewMonitor returns a Monitor for the training of params.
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

// Reset forgets all evaluations.
func (m *Monitor) Reset() {
	clear(m.slowing)
	clear(m.stopping)
	if m.Best != nil {
		clear(m.Best.Flat)
		clear(m.Best.FlatBuffers)
	}
}

// Record processes the loss and the metrics from an evaluation of the given model. It may lower the learning rate, save
// the model as the best so far, or decide that training should stop.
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

// Restored returns the parameters with the best evaluation. It returns nil if the job does not restore them, or if no
// evaluation has counted yet.
func (m *Monitor) Restored() *graph.Store {
	if m.Best != nil && m.stopping[graph.WatchSeen] > 0 {
		return m.Best
	}
	return nil
}

// Slowdown returns the factor by which the plateau schedule has lowered the learning rate so far. It is 1 for other
// schedules.
func (m *Monitor) Slowdown() float64 {
	if m.slowing == nil {
		return 1
	}
	return m.plan.Plateau.AfterDrops(int(m.slowing[graph.WatchDrops]))
}

// Tensors returns the monitor's state for a checkpoint, including the parameters with the best evaluation. Frozen
// parameters are included only if the argument is true.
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
