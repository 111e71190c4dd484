package training

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/optim"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// updater runs the optimizer over the parameters of one network, on several threads. It cuts the parameters into pieces
// whose boundaries depend only on the shapes, so the result is the same for any number of threads. Each piece goes
// through all stages at once, so an update reads and writes each array only once:
//
//	sums -> mean -> clip -> L1 -> rule -> max_norm -> moving average      and sums = 0
//
// The mean gradient is never stored as a whole. Computing its norm therefore takes a separate pass over the sums.
type updater struct {
	opt    *Optimizer
	pieces []piece
	tasks  []updateTask // each task processes a contiguous range of the pieces
	active activeRows

	// The remaining fields are the arguments of the current pass.
	measuring bool // measuring means that the pass only sums the squares of the gradient for its norm, and updates nothing.
	grad      *Gradient
	net       *graph.Network
	clipValue float32 // the limit to which elements are clipped before the norm is taken; 0 for none
	clipScale float32 // the factor by which clip_norm scales the gradient
	lrFactor  float64
	number    int // the number of this update, counted from 1
}

// piece is the range [from, to) of the elements of one parameter. If the pass visits only the rows of an embedding
// table that the step looked up, the range refers to the table's sparse gradient instead.
type piece struct {
	param, from, to int
	squares         float64 // the sum of the squares of the piece's mean gradient
}

// updateTask is the part of an optimizer pass that runs on one thread.
type updateTask struct {
	*updater
	own    []piece
	eng    *tensor.Engine
	index  int // the index of param in Plan.Params
	param  *graph.Param
	arrays [][]float32 // arrays holds the weights of the current parameter, followed by its optimizer state arrays.
	// parts holds the range of elements that is currently being updated. It has one slice of the weights, and one of
	// each optimizer state array.
	parts [][]float32
	// gathered is like parts, but holds copies of the rows that updateActive selects.
	gathered [][]float32
	args     optim.Update

	// direction is Muon's orthogonalized update for the current range of elements, if Muon updates this parameter.
	direction []float32
}

const (
	// tasksPerThread is the number of tasks into which a pass is split for each thread. It is large enough to balance
	// the load, and small enough to leave each task a long run of memory to prefetch.
	tasksPerThread = 16
	// updateWork is the cost of updating one element, measured in multiply-adds.
	updateWork = 32
)

func newUpdater(o *Optimizer) *updater {
	p, pieces, arrays := o.Plan, 0, 0
	for _, j := range p.Order {
		pieces, arrays = pieces+p.Params[j].Size()/p.Updates().PieceSize(j)+1, max(arrays, 1+len(p.Rule(j).Slots()))
	}
	u := &updater{opt: o, pieces: make([]piece, 0, pieces), tasks: make([]updateTask, tasksPerThread*o.Eng.Threads())}
	u.active.allocate(p)
	for i := range u.tasks {
		u.tasks[i] = updateTask{updater: u, arrays: make([][]float32, 0, arrays), parts: make([][]float32, 0, arrays),
			gathered: make([][]float32, 0, arrays)}
	}
	return u
}

// norm returns the norm of the mean gradient of a network, after clipping its elements to clipValue
// unless that is 0. The order of summation does not depend on the number of threads.
func (u *updater) norm(g *Gradient, net *graph.Network, clipValue float64) float64 {
	u.measuring, u.grad, u.net, u.clipValue = true, g, net, float32(clipValue)
	u.pass()
	sum := 0.0
	for _, p := range u.pieces {
		sum += p.squares
	}
	return math.Sqrt(sum)
}

// update applies the optimizer to a network, and zeroes the network's accumulated gradient, apart from sparse embedding
// tables. The third argument is the number of this update of the network, counted from 1.
func (u *updater) update(g *Gradient, net *graph.Network, number int, lrFactor float64, clipScale float32) {
	u.measuring, u.grad, u.net, u.number, u.lrFactor = false, g, net, number, lrFactor
	u.clipScale = clipScale
	u.active.begin(u.opt.Plan)
	u.pass()
}

// pass cuts the parameters of the current network into ranges of elements (pieces), and processes these in parallel.
func (u *updater) pass() {
	p, total := u.opt.Plan, 0
	u.pieces = u.pieces[:0]
	for _, j := range p.Order {
		if p.Network(j) != u.net {
			continue
		}
		prm := &p.Params[j]
		n, step := prm.Size(), p.Updates().PieceSize(j)
		if prm.Lazy || prm.Sparse() && u.measuring {
			n = len(u.grad.Views[j].Rows) * prm.Columns()
		}
		for from := 0; from < n; from += step {
			u.pieces = append(u.pieces, piece{param: j, from: from, to: min(from+step, n)})
		}
		total += n
	}
	n := min(len(u.tasks), len(u.pieces))
	// LAMB updates each tensor as a whole. Use one task, or every thread would need scratch memory for the largest
	// tensor.
	if u.net.WholeTensors() {
		n = 1
	}
	for i := range n {
		u.tasks[i].own = u.pieces[len(u.pieces)*i/n : len(u.pieces)*(i+1)/n]
	}
	u.opt.Eng.Parallel(u, n, updateWork*total)
}

// Traffic returns the number of bytes that the pass reads and writes, for tensor.Engine.Traffic. For a table with a
// sparse gradient, it assumes that the step has looked up none of the rows.
func (u *updater) Traffic() (bytes int) {
	for _, p := range u.pieces {
		arrays := 1
		if prm := &u.opt.Plan.Params[p.param]; !u.measuring && prm.Sparse() && !prm.Lazy {
			arrays = 2
		} else if !u.measuring {
			arrays = 2 * (2 + len(u.opt.Plan.Rule(p.param).Slots()))
		}
		bytes += 4 * arrays * (p.to - p.from)
	}
	return bytes
}

// Run implements tensor.Tasks.
func (u *updater) Run(eng *tensor.Engine, task int) {
	t, o := &u.tasks[task], u.opt
	for i, p := range t.own {
		t.eng, t.index, t.param = eng, p.param, &o.Plan.Params[p.param]
		scratch := eng.Scratch(o.Plan.Updates().ScratchSize(p.param))
		g, spare := scratch[:p.to-p.from], scratch[p.to-p.from:]
		if u.measuring {
			t.own[i].squares = t.squares(p, g)
			continue
		}
		t.arrays, t.parts = o.SlotsOf(append(t.arrays[:0], o.Params.Values[p.param]), p.param), t.parts[:0]
		if d := o.directionOf[p.param]; d != nil {
			t.direction = d.unpack(eng, o.Plan, p, spare)
		}
		if t.param.Lazy {
			t.updateRows(p, g, spare)
		} else {
			t.updateRange(p, g)
		}
	}
}

// squares returns the sum of the squares of a piece's mean gradient, after clipping its elements. g is scratch memory.
func (t *updateTask) squares(p piece, g []float32) float64 {
	if t.opt.Plan.Spec.Exact && t.clipValue == 0 {
		return t.eng.SumSquaresInt(t.grad.Views[p.param].Int[p.from:p.to], t.grad.unit(p.param))
	}
	t.grad.Mean(t.eng, g, p.param, p.from)
	clipValues(g, t.clipValue)
	return t.eng.SumSquares(g)
}

// updateRows updates a piece of an embedding table under a lazy optimizer, which changes only the rows that the step
// has looked up. It gathers these rows, updates them, and copies them back. g and spare are scratch memory.
func (t *updateTask) updateRows(p piece, g, spare []float32) {
	columns := t.param.Columns()
	rows := t.grad.Views[p.param].Rows[p.from/columns : p.to/columns]
	for i, a := range t.arrays {
		t.parts = append(t.parts, spare[i*len(g):][:len(g)])
		t.eng.Gather(t.parts[i], a, rows, columns)
	}
	t.grad.Mean(t.eng, g, p.param, p.from)
	t.apply(g, t.clipScale)
	for i, a := range t.arrays {
		for k, row := range rows {
			copy(a[int(row)*columns:][:columns], t.parts[i][k*columns:])
		}
	}
}

// updateRange updates a contiguous piece of a parameter, and its moving average. g is scratch memory for the gradient.
func (t *updateTask) updateRange(p piece, g []float32) {
	for _, a := range t.arrays {
		t.parts = append(t.parts, a[p.from:p.to])
	}
	switch {
	case t.param.Sparse():
		if !t.updateActive(p, g) {
			t.grad.Expand(t.eng, g, p.param, p.from)
			t.apply(g, t.clipScale)
		}
	case t.drain(p):
	// If the job does not clip individual elements (clip_value), clipping by norm can be folded into the conversion of
	// the sums to float32.
	case t.net.Training.ClipValue == 0:
		t.grad.take(t.eng, g, p.param, p.from, t.clipScale)
		t.apply(g, 1)
	default:
		t.grad.take(t.eng, g, p.param, p.from, 1)
		t.apply(g, t.clipScale)
	}
	if ema := t.opt.EMA; ema != nil {
		movingAverage(t.eng, ema.Values[p.param][p.from:p.to], t.parts[0], g, float32(t.net.Training.EMA))
	}
}

// drain updates a piece of a dense parameter directly from its integer sums, and reports whether it has done so. That
// is possible only if the rule supports it, and if nothing but clip_norm changes the gradient first.
func (t *updateTask) drain(p piece) bool {
	rule, ok := t.opt.Plan.Rule(t.index).(optim.Drainer)
	if s := &t.net.Training; !ok || !t.opt.Plan.Spec.Exact || s.ClipValue != 0 || s.L1 > 0 {
		return false
	}
	rule.Drain(t.arguments(nil), t.grad.Views[p.param].Int[p.from:], t.grad.unit(p.param), t.clipScale)
	LimitNorms(t.eng, t.parts[0], t.param, t.net.Training.MaxNorm)
	return true
}

// arguments returns the arguments with which the update rule updates the current piece from its gradient g.
func (t *updateTask) arguments(g []float32) *optim.Update {
	factor, momentum := t.opt.Plan.Scheduled(t.index, int(t.opt.Updates[0]), t.opt.Length, t.lrFactor)
	t.args = optim.Update{Engine: t.eng, W: t.parts[0], G: g, Slots: t.parts[1:], T: t.opt.Plan.EarlierSteps(t.index) + t.number,
		LR: float32(t.opt.Plan.Rate(t.index, factor)), Momentum: momentum, Decay: t.param.Decay, Lazy: t.param.Lazy, Direction: t.direction}
	if t.opt.Plan.Spec.FlushState {
		t.args.Floor = tensor.StateFloor
	}
	return &t.args
}

// apply updates the weights and the optimizer state of the current piece from its mean gradient g. It overwrites g.
func (t *updateTask) apply(g []float32, clipScale float32) {
	regularize(t.eng, g, t.parts[0], t.param, t.net, clipScale)
	t.opt.Plan.Rule(t.index).Update(t.arguments(g))
	LimitNorms(t.eng, t.parts[0], t.param, t.net.Training.MaxNorm)
}

// regularize clips the mean gradient g, and adds the gradient of the L1 penalty to it. w holds the weights of prm that
// g belongs to.
func regularize(eng *tensor.Engine, g, w []float32, prm *graph.Param, net *graph.Network, clipScale float32) {
	s := &net.Training
	clipValues(g, float32(s.ClipValue))
	if clipScale != 1 {
		eng.Scale(g, clipScale)
	}
	if s.L1 > 0 && len(prm.Shape) > 1 {
		addL1(g, w, float32(float64(s.L1)*prm.Decay))
	}
}

// clipValues limits the absolute values of g, unless the limit is 0.
func clipValues(g []float32, limit float32) {
	if limit == 0 {
		return
	}
	for i, v := range g {
		g[i] = max(min(v, limit), -limit)
	}
}

// addL1 adds l1*sign(w) to g.
func addL1(g, w []float32, l1 float32) {
	for i, v := range w {
		if v > 0 {
			g[i] += l1
		} else if v < 0 {
			g[i] -= l1
		}
	}
}

// LimitNorms implements max_norm. It scales down each row of w whose norm exceeds the given limit. w holds whole rows
// of the parameter, and a row holds the weights of one output, as in an (Out, In) matrix. LimitNorms does nothing if
// the limit is 0, or if the parameter has a single axis, as a bias does.
func LimitNorms(eng *tensor.Engine, w []float32, prm *graph.Param, limit float64) {
	if limit == 0 || len(prm.Shape) < 2 {
		return
	}
	for row := range slices.Chunk(w, prm.Columns()) {
		if norm := math.Sqrt(eng.SumSquares(row)); norm > limit {
			eng.Scale(row, float32(limit/norm))
		}
	}
}

// movingAverage sets mean to keep*mean + (1-keep)*w. Both products are rounded to float32 before they are added.
func movingAverage(eng *tensor.Engine, mean, w, scratch []float32, keep float32) {
	copy(scratch, w)
	eng.Scale(scratch, 1-keep)
	eng.Scale(mean, keep)
	eng.Add(mean, mean, scratch)
}
