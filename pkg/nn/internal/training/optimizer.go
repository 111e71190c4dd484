package training

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Optimizer updates a store of parameters from mean gradients, with the rule of each network.
// All that it holds is part of the replicated state. It keeps nothing for frozen parameters.
type Optimizer struct {
	Eng     *tensor.Engine
	Plan    *graph.Plan
	Params  *graph.Store
	EMA     *graph.Store  // exponential moving average of params; may be nil
	Slots   [][][]float32 // per network, those of its rule, for all parameters that have them
	Updates []int32       // one element: the number of updates so far
	Length  int           // the updates after which schedules end; not part of the state
	passes  *updater
	clip    []float32 // per network: the factor of clip_norm in the current step

	slotsOf     [][][]float32 // per parameter, its parts of Slots
	directions  []*Directions // per network; nil without Muon
	directionOf []*direction  // per parameter; likewise
	// Pending is the gradient between Measure and Apply.
	Pending *Gradient
	// Progress, unless it is nil, is called with 1 before the direction of a large matrix. Its error ends the step.
	Progress func(done float64) error
	// Computed, unless it is nil, is called after each direction: see nn.Trainer.WatchDirections.
	Computed func(words int)
}

// NewOptimizer allocates the state for the trained parameters of a store.
func NewOptimizer(eng *tensor.Engine, params *graph.Store, mem *tensor.Arena) *Optimizer {
	o := &Optimizer{Eng: eng, Plan: params.Plan, Params: params, Length: params.Plan.Spec.Total(), Updates: make([]int32, 1), Slots: make([][][]float32, len(params.Plan.Nets))}
	o.slotsOf, o.directionOf = make([][][]float32, len(o.Plan.Params)), make([]*direction, len(o.Plan.Params))
	for i, net := range o.Plan.Nets {
		if net.Training.EMA > 0 && o.EMA == nil {
			buffers := params.FlatBuffers
			if o.Plan.Calibrates() {
				buffers = mem.Float32(len(buffers))
			}
			o.EMA = params.Variant(mem, buffers)
		}
		for k := range net.Rule.Slots() {
			o.Slots[i] = append(o.Slots[i], o.allocateSlot(i, k, mem))
		}
		o.directions = append(o.directions, newDirections(o, i, mem))
	}
	o.passes, o.clip = newUpdater(o), make([]float32, len(o.Plan.Nets))
	return o
}

// allocateSlot returns slot k of network n, and divides it among the parameters whose rule has that slot.
func (o *Optimizer) allocateSlot(n, k int, mem *tensor.Arena) []float32 {
	p, size := o.Plan, 0
	params := slices.DeleteFunc(slices.Clone(p.Order), func(j int) bool { return p.Network(j) != &p.Nets[n] || k >= len(p.Rule(j).Slots()) })
	for _, j := range params {
		size += p.Params[j].Size()
	}
	slot := mem.Float32(size)
	rest := slot
	for _, j := range params {
		o.slotsOf[j], rest = append(o.slotsOf[j], rest[:p.Params[j].Size()]), rest[p.Params[j].Size():]
	}
	return slot
}

// Reset returns to the state before the first update.
func (o *Optimizer) Reset() {
	o.RestartAverage()
	for _, slots := range o.Slots {
		for _, s := range slots {
			if !allZero(s) { // memory that is never written takes no room
				clear(s)
			}
		}
	}
	for j, start := range o.Plan.OptimizerStart {
		for k, t := range start.Slots {
			graph.CopyTensor(t, o.slotsOf[j][k], 0)
		}
	}
	o.Updates[0] = 0
}

// RestartAverage sets the moving average to the parameters.
func (o *Optimizer) RestartAverage() {
	if o.EMA != nil {
		o.EMA.CopyFrom(o.Params)
	}
}

// Model returns the parameters of the model: their moving average if there is one.
func (o *Optimizer) Model() *graph.Store {
	if o.EMA != nil {
		return o.EMA
	}
	return o.Params
}

// Due reports whether the next step updates network n.
func (o *Optimizer) Due(n int) bool {
	order := o.Plan.Recipe.Alternation
	return len(order) == 0 || order[int(o.Updates[0])%len(order)] == n
}

// updatesOf returns how many of the updates so far were of network n.
func (o *Optimizer) updatesOf(n int) int {
	order, done := o.Plan.Recipe.Alternation, int(o.Updates[0])
	if len(order) == 0 {
		return done
	}
	count := 0
	for i, of := range order {
		if of == n {
			count += (done + len(order) - 1 - i) / len(order)
		}
	}
	return count
}

// NormEvery is the number of steps between two measurements of the gradient's norm. Recorders of
// long jobs keep only steps that a power of two divides, so it must be one.
const NormEvery = 8

// Measure begins an update: it finds the factors of the mean and of clipping, and changes no state. It returns the norm
// of the model's gradient, or 0 if that is not measured in this step.
func (o *Optimizer) Measure(g *Gradient, s *Stats) (norm float64, err error) {
	report := (o.Updates[0]+1)%NormEvery == 0
	for n := range o.Plan.Nets {
		if !o.Due(n) {
			continue
		}
		g.Average(n, s)
		measured := o.measure(g, n, report && n == 0)
		if !o.Plan.Spec.Exact && !graph.Finite(measured) {
			return 0, fmt.Errorf("epoch %d step %d: %w", s.Epoch, s.Step, ErrNotFinite)
		}
		if report && n == 0 {
			norm = measured
		}
	}
	o.Pending = g
	return norm, nil
}

// Apply makes the update with a factor of the learning rate. All parts of its Directions must be filled.
func (o *Optimizer) Apply(factor float64) {
	g := o.Pending
	for n := range o.Plan.Nets {
		if o.Due(n) {
			o.passes.update(g, &o.Plan.Nets[n], o.updatesOf(n)+1, factor, o.clip[n])
		}
	}
	g.Zeroed = true // the other networks have no gradient
	o.Updates[0]++
	o.Pending = nil
}

// measure sets the factor of clip_norm for network n. It returns the norm of the gradient before
// clipping if that is wanted, and always in fast arithmetic, where nothing else finds a NaN.
func (o *Optimizer) measure(g *Gradient, n int, wanted bool) (norm float64) {
	net := &o.Plan.Nets[n]
	s := &net.Training
	if wanted || !o.Plan.Spec.Exact || s.ClipNorm > 0 && s.ClipValue == 0 {
		norm = o.passes.norm(g, net, 0)
	}
	clipped := norm
	if s.ClipNorm > 0 && s.ClipValue > 0 {
		clipped = o.passes.norm(g, net, s.ClipValue)
	}
	if o.clip[n] = 1; s.ClipNorm > 0 && clipped > s.ClipNorm {
		o.clip[n] = float32(s.ClipNorm / clipped)
	}
	return norm
}

// AverageTensors returns the moving averages, with or without those of frozen parameters, and
// their running statistics.
func (o *Optimizer) AverageTensors(frozen bool) (all []graph.Tensor) {
	for j, p := range o.Plan.Params {
		if o.EMA != nil && (frozen || p.Factor > 0) {
			all = append(all, o.EMA.Tensor("mean.", j))
		}
	}
	if o.Plan.Calibrates() {
		for j, b := range o.Plan.Buffers {
			all = append(all, graph.Tensor{Name: "mean." + b.FullName, Shape: slices.Clone(b.Shape), F32: o.EMA.Buffers[j]})
		}
	}
	return all
}

// SlotsOf appends the state that the rule keeps for parameter j to slots.
func (o *Optimizer) SlotsOf(slots [][]float32, j int) [][]float32 {
	return append(slots, o.slotsOf[j]...)
}

// SlotTensors returns the state of the rules.
func (o *Optimizer) SlotTensors() (all []graph.Tensor) {
	for n, net := range o.Plan.Nets {
		for i, name := range net.Rule.Slots() {
			for j, p := range o.Plan.Params {
				if i < len(o.slotsOf[j]) && o.Plan.Nodes[p.Node].Net == n {
					all = append(all, p.Tensor("optimizer."+name+".", o.slotsOf[j][i]))
				}
			}
		}
	}
	return all
}
