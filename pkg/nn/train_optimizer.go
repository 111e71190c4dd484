package nn

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/optim"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// optimizer updates a store of parameters from mean gradients, with the rule of each network.
// All that it holds is part of the replicated state. It keeps nothing for frozen parameters.
type optimizer struct {
	eng     *tensor.Engine
	plan    *Plan
	params  *Parameters
	ema     *Parameters   // exponential moving average of params; may be nil
	slots   [][][]float32 // per network, those of its rule, each as large as its trained parameters
	updates []int32       // one element: the number of updates so far
	current optim.Update
}

func newOptimizer(eng *tensor.Engine, params *Parameters, mem *tensor.Arena) *optimizer {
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
		o.current.Slots = make([][]float32, max(len(o.current.Slots), len(o.slots[i])))
	}
	return o
}

// reset returns to the state before the first update.
func (o *optimizer) reset() {
	o.restartAverage()
	for _, slots := range o.slots {
		for _, s := range slots {
			clear(s)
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
func (o *optimizer) model() *Parameters {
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
	for n := range o.plan.nets {
		if o.due(n) {
			if err := g.average(n, s); err != nil {
				return 0, err
			}
		}
	}
	if (o.updates[0]+1)%normEvery == 0 && o.due(0) {
		norm = g.norm()
	}
	for n := range o.plan.nets {
		if o.due(n) {
			o.regularize(&o.plan.nets[n], g.floats)
		}
	}
	for _, j := range o.plan.order {
		if n := o.plan.nodes[o.plan.params[j].node].net; o.due(n) {
			o.update(g, n, j, factor)
			o.average(n, j)
		}
	}
	o.updates[0]++
	return norm, nil
}

// whole reports whether an update needs the complete mean gradient of the network, or of
// a tensor, at once.
func (n *planNetwork) whole() bool {
	s := n.training
	_, byTensor := n.rule.(optim.LAMB)
	return byTensor || s.clipValue > 0 || s.clipNorm > 0 || s.l1 > 0
}

// regularize clips the part of a network in the flat mean gradient, and adds the L1 term.
func (o *optimizer) regularize(net *planNetwork, flat []float32) {
	s, g := net.training, flat[net.begin:net.end]
	if s.clipValue > 0 {
		limit := float32(s.clipValue)
		for i, v := range g {
			g[i] = max(min(v, limit), -limit)
		}
	}
	if s.clipNorm > 0 {
		if norm := math.Sqrt(o.eng.SumSquares(g)); norm > s.clipNorm {
			o.eng.Scale(g, float32(s.clipNorm/norm))
		}
	}
	if s.l1 > 0 {
		o.addL1(net, flat)
	}
}

func (o *optimizer) addL1(net *planNetwork, flat []float32) {
	for _, j := range o.plan.order {
		p := &o.plan.params[j]
		if len(p.Shape) < 2 || p.offset < net.begin || p.offset >= net.end {
			continue
		}
		g, l1 := flat[p.offset:][:p.Size()], float32(float64(net.training.l1)*p.decay)
		for i, v := range o.params.values[j] {
			if v > 0 {
				g[i] += l1
			} else if v < 0 {
				g[i] -= l1
			}
		}
	}
}

// updatePiece is the number of elements per thread whose gradient is computed and used
// while it is in the first-level cache.
const updatePiece = 1 << 13

// update applies the rule of network n to parameter j, piece by piece if that gives the same result.
func (o *optimizer) update(g *gradient, n, j int, factor float64) {
	net, prm, w, u := &o.plan.nets[n], &o.plan.params[j], o.params.values[j], &o.current
	u.Engine, u.T = o.eng, o.updatesOf(n)+1
	u.LR, u.Decay = float32(net.training.lr*factor*prm.factor), prm.decay
	piece := len(w)
	if !net.whole() {
		piece = updatePiece * o.eng.Threads()
	}
	for from := 0; from < len(w); from += piece {
		size := min(piece, len(w)-from)
		u.W, u.G = w[from:][:size], g.mean(j, from, size)
		for s, slot := range o.slots[n] {
			u.Slots[s] = slot[prm.offset+from-net.begin:][:size]
		}
		net.rule.Update(u)
	}
	o.limitNorms(j)
}

// limitNorms scales down every row of parameter j that is longer than max_norm. A row holds the
// weights of one output, as in an (Out, In) matrix. Parameters with a single axis, such
// as biases, stay.
func (o *optimizer) limitNorms(j int) {
	prm, w := &o.plan.params[j], o.params.values[j]
	limit := o.plan.nets[o.plan.nodes[prm.node].net].training.maxNorm
	if limit == 0 || len(prm.Shape) < 2 {
		return
	}
	for cols := len(w) / prm.Shape[0]; len(w) > 0; w = w[cols:] {
		if norm := math.Sqrt(o.eng.SumSquares(w[:cols])); norm > limit {
			o.eng.Scale(w[:cols], float32(limit/norm))
		}
	}
}

// average updates the moving average of parameter j of network n.
func (o *optimizer) average(n, j int) {
	if o.ema == nil {
		return
	}
	keep := float32(o.plan.nets[n].training.ema)
	rest, mean := 1-keep, o.ema.values[j]
	for i, w := range o.params.values[j] {
		mean[i] = float32(keep*mean[i]) + float32(rest*w)
	}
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
