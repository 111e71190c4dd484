package nn

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// optimizer updates a store of parameters from mean gradients, with the rule of each network.
// All that it holds is part of the replicated state. It keeps nothing for frozen parameters.
type optimizer struct {
	eng     *tensor.Engine
	plan    *graphPlan
	params  *store
	ema     *store        // exponential moving average of params; may be nil
	slots   [][][]float32 // per network, those of its rule, each as large as its trained parameters
	updates []int32       // one element: the number of updates so far
	passes  *updater
	clip    []float32 // per network: the factor of clip_norm in the current step
}

func newOptimizer(eng *tensor.Engine, params *store, mem *tensor.Arena) *optimizer {
	o := &optimizer{eng: eng, plan: params.plan, params: params, updates: make([]int32, 1), slots: make([][][]float32, len(params.plan.nets))}
	for i, net := range o.plan.nets {
		if net.training.ema > 0 && o.ema == nil {
			buffers := params.flatBuffers
			if o.plan.calibrates() {
				buffers = mem.Float32(len(buffers))
			}
			o.ema = params.variant(mem, buffers)
		}
		for range net.rule.Slots() {
			o.slots[i] = append(o.slots[i], mem.Float32(net.end-net.begin))
		}
	}
	o.passes, o.clip = newUpdater(o), make([]float32, len(o.plan.nets))
	return o
}

// reset returns to the state before the first update.
func (o *optimizer) reset() {
	o.restartAverage()
	for _, slots := range o.slots {
		for _, s := range slots {
			if !allZero(s) { // memory that is never written takes no room
				clear(s)
			}
		}
	}
	o.updates[0] = 0
}

// restartAverage sets the moving average to the parameters.
func (o *optimizer) restartAverage() {
	if o.ema != nil {
		o.ema.copyFrom(o.params)
	}
}

// model returns the parameters of the model: their moving average if there is one.
func (o *optimizer) model() *store {
	if o.ema != nil {
		return o.ema
	}
	return o.params
}

// due reports whether the next step updates network n.
func (o *optimizer) due(n int) bool {
	order := o.plan.recipe.Alternation
	return len(order) == 0 || order[int(o.updates[0])%len(order)] == n
}

// updatesOf returns how many of the updates so far were of network n.
func (o *optimizer) updatesOf(n int) int {
	order, done := o.plan.recipe.Alternation, int(o.updates[0])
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

// normEvery is the number of steps between two measurements of the gradient's norm. Recorders of
// long jobs keep only steps that a power of two divides, so it must be one.
const normEvery = 8

// step makes one update with a factor of the learning rate. It returns the norm of the model's
// gradient, or 0 if that is not measured in this step. After an error nothing has changed.
func (o *optimizer) step(g *gradient, s *stepStats, factor float64) (norm float64, err error) {
	report := (o.updates[0]+1)%normEvery == 0
	for n := range o.plan.nets {
		if !o.due(n) {
			continue
		}
		g.average(n, s)
		measured := o.measure(g, n, report && n == 0)
		if !o.plan.spec.Exact && !finite(measured) {
			return 0, fmt.Errorf("epoch %d step %d: %w", s.epoch, s.step, ErrNotFinite)
		}
		if report && n == 0 {
			norm = measured
		}
	}
	for n := range o.plan.nets {
		if o.due(n) {
			o.passes.update(g, &o.plan.nets[n], o.updatesOf(n)+1, factor, o.clip[n])
		}
	}
	g.zeroed = true // the other networks have no gradient
	o.updates[0]++
	return norm, nil
}

// measure sets the factor of clip_norm for network n. It returns the norm of the gradient before
// clipping if that is wanted, and always in fast arithmetic, where nothing else finds a NaN.
func (o *optimizer) measure(g *gradient, n int, wanted bool) (norm float64) {
	net := &o.plan.nets[n]
	s := &net.training
	if wanted || !o.plan.spec.Exact || s.clipNorm > 0 && s.clipValue == 0 {
		norm = o.passes.norm(g, net, 0)
	}
	clipped := norm
	if s.clipNorm > 0 && s.clipValue > 0 {
		clipped = o.passes.norm(g, net, s.clipValue)
	}
	if o.clip[n] = 1; s.clipNorm > 0 && clipped > s.clipNorm {
		o.clip[n] = float32(s.clipNorm / clipped)
	}
	return norm
}

// averageTensors returns the moving averages, with or without those of frozen parameters, and
// their running statistics.
func (o *optimizer) averageTensors(frozen bool) (all []Tensor) {
	for j, p := range o.plan.params {
		if o.ema != nil && (frozen || p.factor > 0) {
			all = append(all, o.ema.tensor("mean.", j))
		}
	}
	for j, b := range o.plan.buffers {
		if o.plan.calibrates() {
			all = append(all, Tensor{Name: "mean." + b.name, Shape: slices.Clone(b.Shape), F32: o.ema.buffers[j]})
		}
	}
	return all
}

// slotsOf appends the state that the rule keeps for parameter j to slots.
func (o *optimizer) slotsOf(slots [][]float32, j int) [][]float32 {
	prm := &o.plan.params[j]
	n := o.plan.nodes[prm.node].net
	for _, s := range o.slots[n] {
		slots = append(slots, s[prm.offset-o.plan.nets[n].begin:][:prm.Size()])
	}
	return slots
}

// slotTensors returns the state of the rules.
func (o *optimizer) slotTensors() (all []Tensor) {
	for n, net := range o.plan.nets {
		for i, name := range net.rule.Slots() {
			for _, p := range o.plan.params {
				if p.factor > 0 && o.plan.nodes[p.node].net == n {
					all = append(all, p.tensor("optimizer."+name+".", o.slots[n][i][p.offset-net.begin:]))
				}
			}
		}
	}
	return all
}
