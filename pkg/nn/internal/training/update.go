package training

import (
	"bytes"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/optim"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// updater makes the passes of an optimizer over one network. It cuts the parameters into pieces, by
// shapes alone, and spreads these over the threads. An update reads and writes each array once:
//
//	sums -> mean -> clip -> L1 -> rule -> max_norm -> moving average      and sums = 0
//
// The mean gradient exists only piece by piece. Its norm takes one more pass, which reads the sums.
type updater struct {
	opt    *Optimizer
	pieces []piece
	tasks  []updateTask // each takes a run of the pieces

	// The current pass.
	measuring bool // it computes piece.squares and changes nothing
	grad      *Gradient
	net       *graph.Network
	clipValue float32 // of the norm; 0 disables it
	clipScale float32 // the factor of clip_norm
	lrFactor  float64
	number    int // of the update, from 1
}

// piece is a range of the elements of a parameter, or of its gradient if that is sparse and the pass
// skips the other rows.
type piece struct {
	param, from, to int
	squares         float64 // of its mean gradient
}

// updateTask is the part of a pass that one thread runs.
type updateTask struct {
	*updater
	own    []piece
	eng    *tensor.Engine
	index  int // of param
	param  *graph.Param
	arrays [][]float32 // the weights of param, then its slots
	parts  [][]float32 // the current piece of each
	args   optim.Update

	direction []float32 // of the current piece, if Muon updates it
}

const (
	// tasksPerThread balances the threads, and leaves them long runs of memory to prefetch.
	tasksPerThread = 16
	// updateWork is the number of multiply-adds that take as long as the update of an element.
	updateWork = 32
)

func newUpdater(o *Optimizer) *updater {
	p, pieces, arrays := o.Plan, 0, 0
	for _, j := range p.Order {
		pieces, arrays = pieces+p.Params[j].Size()/p.Updates().PieceSize(j)+1, max(arrays, 1+len(p.Rule(j).Slots()))
	}
	u := &updater{opt: o, pieces: make([]piece, 0, pieces), tasks: make([]updateTask, tasksPerThread*o.Eng.Threads())}
	for i := range u.tasks {
		u.tasks[i] = updateTask{updater: u, arrays: make([][]float32, 0, arrays), parts: make([][]float32, 0, arrays)}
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

// update makes update number of a network, and leaves its dense sums at 0.
func (u *updater) update(g *Gradient, net *graph.Network, number int, lrFactor float64, clipScale float32) {
	u.measuring, u.grad, u.net, u.number, u.lrFactor = false, g, net, number, lrFactor
	u.clipScale = clipScale
	u.pass()
}

// pass cuts the current network into pieces and runs them.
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
	if u.net.WholeTensors() { // every thread would need room for the largest
		n = 1
	}
	for i := range n {
		u.tasks[i].own = u.pieces[len(u.pieces)*i/n : len(u.pieces)*(i+1)/n]
	}
	u.opt.Eng.Parallel(u, n, updateWork*total)
}

// Traffic returns the bytes that the pass reads and writes: see tensor.Engine.Traffic. It counts a sparse
// table as if the step had looked up none of its rows.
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
			u.grad.Mean(eng, g, p.param, p.from)
			clipValues(g, u.clipValue)
			t.own[i].squares = eng.SumSquares(g)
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

// updateRows updates the rows of a lazy table whose gradient is the piece. g and spare are scratch.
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

// updateRange updates a piece of a parameter. g is scratch.
func (t *updateTask) updateRange(p piece, g []float32) {
	for _, a := range t.arrays {
		t.parts = append(t.parts, a[p.from:p.to])
	}
	switch {
	case !t.param.Sparse() && t.net.Training.ClipValue == 0: // nothing precedes the factor of clip_norm
		t.grad.take(t.eng, g, p.param, p.from, t.clipScale)
		t.apply(g, 1)
	case !t.param.Sparse():
		t.grad.take(t.eng, g, p.param, p.from, 1)
		t.apply(g, t.clipScale)
	case !t.rest(p):
		t.grad.Expand(t.eng, g, p.param, p.from)
		t.apply(g, t.clipScale)
	}
	if ema := t.opt.EMA; ema != nil {
		movingAverage(t.eng, ema.Values[p.param][p.from:p.to], t.parts[0], g, float32(t.net.Training.EMA))
	}
}

// rest takes a shortcut, if the rule has one, for a piece of a table that no step has looked up, such
// as the ids of other columns. Its slots are never written, so they take neither memory nor bandwidth.
func (t *updateTask) rest(p piece) bool {
	rule, ok := t.net.Rule.(optim.Rester)
	if from, to := t.grad.touched(p.param, p.from, p.to); !ok || from < to || t.net.WholeTensors() || t.net.Training.L1 > 0 {
		return false
	}
	for _, slot := range t.parts[1:] {
		if !allZero(slot) {
			return false
		}
	}
	if !rule.Rest(t.arguments(nil)) {
		return false
	}
	LimitNorms(t.eng, t.parts[0], t.param, t.net.Training.MaxNorm)
	return true
}

// arguments returns those of the rule for t.parts.
func (t *updateTask) arguments(g []float32) *optim.Update {
	factor, momentum := t.opt.Plan.Scheduled(t.index, int(t.opt.Updates[0]), t.opt.Length, t.lrFactor)
	t.args = optim.Update{Engine: t.eng, W: t.parts[0], G: g, Slots: t.parts[1:], T: t.opt.Plan.EarlierSteps(t.index) + t.number,
		LR: float32(t.opt.Plan.Rate(t.index, factor)), Momentum: momentum, Decay: t.param.Decay, Lazy: t.param.Lazy, Direction: t.direction}
	return &t.args
}

// apply updates t.parts from their mean gradient g, which it overwrites.
func (t *updateTask) apply(g []float32, clipScale float32) {
	regularize(t.eng, g, t.parts[0], t.param, t.net, clipScale)
	t.opt.Plan.Rule(t.index).Update(t.arguments(g))
	LimitNorms(t.eng, t.parts[0], t.param, t.net.Training.MaxNorm)
}

// regularize clips the mean gradient g of some weights w of a parameter, and adds L1.
func regularize(eng *tensor.Engine, g, w []float32, prm *graph.Param, net *graph.Network, clipScale float32) {
	s := &net.Training
	if clipValues(g, float32(s.ClipValue)); clipScale != 1 {
		eng.Scale(g, clipScale)
	}
	if s.L1 > 0 && len(prm.Shape) > 1 {
		addL1(g, w, float32(float64(s.L1)*prm.Decay))
	}
}

// allZero reports whether all bits of x are 0. It stops at the first that is not.
func allZero(x []float32) bool {
	b := as[byte](x)
	var zeros [1 << 10]byte
	for chunk := range slices.Chunk(b, len(zeros)) {
		if !bytes.Equal(chunk, zeros[:len(chunk)]) {
			return false
		}
	}
	return true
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

// LimitNorms scales down those of the rows w of a parameter that are longer than limit, unless that
// is 0. A row holds the weights of one output, as in an (Out, In) matrix. Parameters with a single
// axis, such as biases, stay.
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

// movingAverage sets mean to keep*mean + (1-keep)*w, with both products rounded.
func movingAverage(eng *tensor.Engine, mean, w, scratch []float32, keep float32) {
	copy(scratch, w)
	eng.Scale(scratch, 1-keep)
	eng.Scale(mean, keep)
	eng.Add(mean, mean, scratch)
}
