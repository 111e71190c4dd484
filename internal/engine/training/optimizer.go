package training

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Optimizer updates the parameters from their mean gradients, using the update rule of each network, such as Adam. Its
// state is identical on all ranks, and is saved in checkpoints. It keeps no state for frozen parameters.
type Optimizer struct {
	Eng    *tensor.Engine
	Plan   *graph.Plan
	Params *graph.Store
	EMA    *graph.Store // the exponential moving average of Params; may be nil
	// Slots holds the state arrays of the update rules, such as Adam's two moments. It is indexed by network and then
	// by slot. Each array covers all parameters of the network that use that slot, except those for which rarelyActive
	// is true.
	Slots   [][][]float32
	Updates []int32 // has one element, the number of updates so far
	Length  int     // the number of updates that the schedules span; not saved in checkpoints
	passes  *updater
	// clip holds, for each network, the factor by which gradient clipping (clip_norm) scales the current gradient.
	clip []float32

	slotsOf     [][][]float32 // slotsOf holds the optimizer's state arrays for each parameter. Most are slices of Slots.
	directions  []*Directions // per network: its Muon updates, or nil
	directionOf []*direction  // per parameter: its Muon update, or nil
	// Pending is the gradient that Measure has accepted and Apply has not used yet. It is nil at other times.
	Pending *Gradient
	// Progress, if not nil, is called with the argument 1 before Muon orthogonalizes a large matrix. If it returns an
	// error, the step fails with that error.
	Progress func(done float64) error
	// Computed, if not nil, is called each time Muon has orthogonalized the update of a parameter. Its argument is the
	// number of int32s at the start of this rank's results that are ready to be sent.
	Computed func(words int)
}

// NewOptimizer allocates the optimizer state for the trained parameters in params.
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

// allocateSlot allocates state array k of network n, such as Adam's first moment. It gives a part of the array to each
// parameter whose update rule uses it.
func (o *Optimizer) allocateSlot(n, k int, mem *tensor.Arena) []float32 {
	p := o.Plan
	params := slices.DeleteFunc(slices.Clone(p.Order), func(j int) bool { return p.Network(j) != &p.Nets[n] || k >= len(p.Rule(j).Slots()) })

	// The arena's huge pages would make a table's whole state resident, even if steps look up only a few of its rows.
	var flat []int
	for _, j := range params {
		if rarelyActive(p, j) {
			o.slotsOf[j] = append(o.slotsOf[j], make([]float32, p.Params[j].Size()))
		} else {
			flat = append(flat, j)
		}
	}

	slot := p.AllocateFlat(mem, flat)
	rest := slot
	for _, j := range flat {
		o.slotsOf[j], rest = append(o.slotsOf[j], rest[:p.Params[j].Size()]), rest[p.Params[j].Size():]
	}
	return slot
}

// Reset restores the state that the optimizer has before the first update.
func (o *Optimizer) Reset() {
	o.RestartAverage()
	o.passes.active.stale.Store(true)
	for _, slots := range o.slotsOf {
		for _, s := range slots {
			// Do not write to a state array that is already zero. Pages that were never written take no physical
			// memory.
			if !allZero(s) {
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

// RestartAverage sets the moving average, if there is one, to the current parameters.
func (o *Optimizer) RestartAverage() {
	if o.EMA != nil {
		o.EMA.CopyFrom(o.Params)
	}
}

// Model returns the parameters to evaluate and save. These are the moving average if the job keeps one, and otherwise
// the trained parameters.
func (o *Optimizer) Model() *graph.Store {
	if o.EMA != nil {
		return o.EMA
	}
	return o.Params
}

// Due reports whether the next step updates network n. That is always so unless the networks take turns, as those of a
// GAN do.
func (o *Optimizer) Due(n int) bool {
	order := o.Plan.Recipe.Alternation
	return len(order) == 0 || order[int(o.Updates[0])%len(order)] == n
}

// updatesOf returns how many times network n has been updated so far.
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

// NormEvery is the number of steps between two reports of the gradient's norm. It must be a power of two, because the
// history of a long job keeps only the steps that are multiples of a power of two.
const NormEvery = 8

// Measure is the first half of an update. It computes the factors that average and clip the gradient, without changing
// the parameters or the optimizer state. It returns the norm of the model's gradient, or 0 in the steps that do not
// report the norm.
func (o *Optimizer) Measure(g *Gradient, s *Stats) (norm float64, err error) {
	report := (o.Updates[0]+1)%NormEvery == 0
	for n := range o.Plan.Nets {
		if !o.Due(n) {
			continue
		}
		g.Average(n, s)
		measured := o.measure(g, n, report && n == 0)
		if !o.Plan.Spec.Exact && !graph.Finite(measured) {
			return 0, fmt.Errorf("epoch %d step %d: %w", s.Epoch+1, s.Step+1, ErrNotFinite)
		}
		if report && n == 0 {
			norm = measured
		}
	}
	o.Pending = g
	return norm, nil
}

// Apply is the second half of an update. It updates the parameters from the gradient that Measure has accepted, with
// the learning rate multiplied by the given factor. If the job uses Muon, the Directions of all ranks must have been
// gathered first.
func (o *Optimizer) Apply(factor float64) {
	g := o.Pending
	for n := range o.Plan.Nets {
		if o.Due(n) {
			o.passes.update(g, &o.Plan.Nets[n], o.updatesOf(n)+1, factor, o.clip[n])
		}
	}
	// All gradient sums are now zero. The update has cleared the sums of the networks that it changed, and the other
	// networks had no gradient in this step.
	g.Zeroed = true
	o.Updates[0]++
	o.Pending = nil
}

// measure computes the factor by which clip_norm scales the gradient of network n. It returns the norm of the unclipped
// gradient if the last argument is true. If gradients are added as floats, it always returns the norm, because that is
// then the only check that detects a NaN.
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
	o.clip[n] = 1
	if s.ClipNorm > 0 && clipped > s.ClipNorm {
		o.clip[n] = float32(s.ClipNorm / clipped)
	}
	return norm
}

// AverageTensors returns the moving average of the parameters and its running statistics, for a checkpoint. Frozen
// parameters are included only if frozen is set.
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

// SlotsOf appends the optimizer's state arrays for parameter j to slots, and returns the extended slice.
func (o *Optimizer) SlotsOf(slots [][]float32, j int) [][]float32 {
	return append(slots, o.slotsOf[j]...)
}

// SlotTensors returns the optimizer's state arrays for all parameters, with the names that they have in a checkpoint.
// The caller may write to them until the next update.
func (o *Optimizer) SlotTensors() (all []graph.Tensor) {
	o.passes.active.stale.Store(true)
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
