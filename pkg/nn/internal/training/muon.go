package training

import (
	"math"
	"unsafe"

	"github.com/lockstep-ml/lockstep/internal/base/bitpack"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/optim"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// directions computes the orthogonalized updates of Muon for one network, before the updater changes anything:
//
//	sums -> mean -> clip -> L1 -> Nesterov momentum -> Newton-Schulz -> round -> pack
type directions struct {
	opt    *Optimizer
	plan   graph.Directions
	net    int
	all    []*direction // those with the most work first
	packed []int32

	// The current pass.
	grad  *Gradient
	tasks []*direction
}

// direction is the update of one parameter.
type direction struct {
	param  int
	work   float64
	packed []int32 // its part of directions.packed

	// These are here so that they are not allocated.
	args optim.Update
	sum  tensor.Grad
	top  [1]float32
}

const (
	// directionShift scales a direction, whose elements are below 2, to integers.
	directionShift = 28
	// minSharedWork is the number of multiply-adds in a direction from which on threads can share its products.
	minSharedWork = 1 << 24
)

// newDirections returns nil if network n has no matrices for Muon. It enters each direction in o.directionOf.
func newDirections(o *Optimizer, n int, mem *tensor.Arena) *directions {
	d, words := &directions{opt: o, plan: o.Plan.Directions(), net: n}, 0
	for _, j := range d.plan.Of(n) {
		o.directionOf[j] = &direction{param: j, work: d.plan.Work(j)}
		d.all, words = append(d.all, o.directionOf[j]), words+d.plan.Words(j)
	}
	if words == 0 {
		return nil
	}
	d.packed, d.tasks = mem.Int32(words), make([]*direction, 0, len(d.all))
	rest := d.packed
	for _, one := range d.all {
		one.packed, rest = rest[:d.plan.Words(one.param)], rest[d.plan.Words(one.param):]
	}
	return d
}

// compute computes some of the directions, which are in the order of d.all. Each thread takes whole parameters, which
// stay in its cache. Threads share a parameter only if it is large, or would keep the others waiting.
func (d *directions) compute(g *Gradient, some []*direction) {
	eng, left := d.opt.Eng, 0.0
	for _, one := range some {
		left += one.work
	}
	d.grad, d.tasks = g, d.tasks[:0]
	for _, one := range some {
		if d.plan.Large(one.param) || one.work >= minSharedWork && float64(one.work*float64(eng.Threads())) > left && len(d.tasks) == 0 {
			d.orthogonalize(eng, one)
			left -= one.work
		} else {
			d.tasks = append(d.tasks, one)
		}
	}
	eng.Parallel(d, len(d.tasks), int(min(left, math.MaxInt32)))
}

// Run implements tensor.Tasks.
func (d *directions) Run(eng *tensor.Engine, i int) { d.orthogonalize(eng, d.tasks[i]) }

// orthogonalize computes one direction.
func (d *directions) orthogonalize(eng *tensor.Engine, one *direction) {
	o, j := d.opt, one.param
	prm, net, scratch := &o.Plan.Params[j], &o.Plan.Nets[d.net], eng.Scratch(d.plan.ScratchSize(j))
	x, scratch := scratch[:prm.Size()], scratch[prm.Size():]
	d.grad.Mean(eng, x, j, 0)
	regularize(eng, x, o.Params.Values[j], prm, net, o.clip[d.net])
	one.args = optim.Update{Engine: eng, G: x, Slots: o.slotsOf[j]}
	net.Muon.Nesterov(&one.args)
	for m, at := prm.Matrix(), 0; at < len(x); at += m.Size() {
		m.Orthogonalize(eng, x[at:][:m.Size()], scratch)
	}
	size, words := o.Plan.Updates().PieceSize(j), d.plan.PieceWords(j)
	for i := 0; i*size < len(x); i++ {
		one.pack(eng, one.packed[i*words:][:words], x[i*size:min((i+1)*size, len(x))], scratch, d.plan.Bits())
	}
}

// pack rounds the piece x to a width, and fills words with its encoding and zeros.
func (one *direction) pack(eng *tensor.Engine, words []int32, x, scratch []float32, width int) {
	one.sum = tensor.Grad{Int: as[int32](scratch[:len(x)]), Scale: 1 << directionShift, Max: one.top[:]}
	eng.ClearInt(one.sum.Int)
	eng.AddLane(&one.sum, 0, x)
	bitpack.Round(one.sum.Int, width)
	to := as[byte](words)
	clear(to[copy(to, bitpack.Append(as[byte](scratch[len(x):])[:0], one.sum.Int)):])
}

// unpack returns a piece of the direction, scaled for Muon.Update. It lies in scratch, which has room for two pieces.
func (one *direction) unpack(eng *tensor.Engine, plan *graph.Plan, p piece, scratch []float32) []float32 {
	n, words := p.to-p.from, plan.Directions().PieceWords(p.param)
	x, ints := scratch[:n], as[int32](scratch[n:][:n])
	// Only a faulty machine packs invalid bytes. They are one more wrong direction, the same on all ranks.
	if _, err := bitpack.Decode(ints, as[byte](one.packed[p.from/plan.Updates().PieceSize(p.param)*words:][:words])); err != nil {
		clear(ints)
	}
	eng.Dequantise(x, ints, float32(math.Ldexp(plan.Params[p.param].Matrix().Gain(), -directionShift)))
	return x
}

// as returns the memory of x as elements of another type.
func as[To int32 | byte, From int32 | float32](x []From) []To {
	var to To
	return unsafe.Slice((*To)(unsafe.Pointer(unsafe.SliceData(x))), 4*len(x)/int(unsafe.Sizeof(to)))
}
