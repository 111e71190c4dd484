package training

import (
	"math"
	"slices"
	"sync"
	"unsafe"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/optim"
	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Directions computes the orthogonalized updates of the Muon optimizer for one network. The update of one parameter is
// called its direction. Directions are computed before the optimizer changes any state:
//
//	sums -> mean -> clip -> L1 -> Nesterov momentum -> Newton-Schulz -> round -> pack
//
// The Newton-Schulz iterations are expensive, so the parameters are divided among the ranks, which then gather each
// other's results. The packed results of each rank are contiguous.
type Directions struct {
	opt    *Optimizer
	plan   graph.Directions
	net    int
	all    []*direction // all holds the updates of all parameters that Muon orthogonalizes, the most expensive first.
	packed []int32
	own    [][]*direction // own holds, for each rank, the updates that it computes, the most expensive first.
	// parts divides the quantized Muon updates (the field packed) among the ranks. Rank i computes parts[i].
	parts [][]int32
	// tasks holds the Muon updates that are each computed by a single thread in the current call of Compute.
	tasks []*direction

	mu sync.Mutex // guards the fields below, and direction.done
	// pending lists the Muon updates that the current call of Compute must produce. Finished updates are removed from
	// the front of the list.
	pending []*direction
	// final is the number of int32s at the start of this rank's Muon results that are complete, and so can be sent to
	// other ranks.
	final int
}

// direction is the orthogonalized update of one parameter under the Muon optimizer.
type direction struct {
	param  int
	work   float64
	packed []int32 // packed holds the quantized and packed update. It is a slice of Directions.packed.
	done   bool

	plan *graph.Plan

	// The remaining fields are temporary values. Keeping them here avoids allocations in every step.
	args optim.Update
	// x is the update in float32, and scratch is working memory. Both are set only while the update is being packed.
	x, scratch    []float32
	pieces, tasks int
	product       optim.Symmetric
	packers       []packer
}

const (
	// directionShift sets the fixed-point scale of Muon's orthogonalized updates: they are multiplied by
	// 2^directionShift before they are rounded to integers. Their elements are below 2 in magnitude.
	directionShift = 28
	// These constants estimate the synchronization overhead of computing one parameter's Muon update on several
	// threads, in multiply-adds. The overhead is sharedWork, plus sharedWorkEach for each thread.
	sharedWork, sharedWorkEach = 1 << 22, 1 << 19
)

// newDirections allocates the orthogonalized updates that Muon computes for network n, and registers each of them in
// o.directionOf. It returns nil if Muon updates none of the network's parameters.
func newDirections(o *Optimizer, n int, mem *tensor.Arena) *Directions {
	d, words := &Directions{opt: o, plan: o.Plan.Directions(), net: n}, 0
	for _, j := range d.plan.Of(n) {
		o.directionOf[j] = &direction{param: j, work: d.plan.Work(j), plan: o.Plan, packers: make([]packer, o.Eng.Threads())}
		d.all, words = append(d.all, o.directionOf[j]), words+d.plan.Words(j)
	}
	if words == 0 {
		return nil
	}
	d.packed, d.tasks = mem.Int32(words), make([]*direction, 0, len(d.all))
	d.divide(1)
	return d
}

// Directions returns the Muon updates of network n, divided among the given number of ranks. It returns nil if no
// update is pending, or if the pending update does not apply Muon to this network.
func (o *Optimizer) Directions(n, ranks int) *Directions {
	d := o.directions[n]
	if d == nil || o.Pending == nil || !o.Due(n) {
		return nil
	}
	if len(d.parts) != ranks {
		d.divide(ranks)
	}
	return d
}

// divide assigns the Muon update of each parameter to a rank, and lays out the packed results by rank. To balance the
// load, it gives each update in turn to the rank with the least work so far.
func (d *Directions) divide(ranks int) {
	d.own, d.parts = make([][]*direction, ranks), make([][]int32, ranks)
	work := make([]float64, ranks)
	for _, one := range d.all {
		rank := slices.Index(work, slices.Min(work))
		d.own[rank], work[rank] = append(d.own[rank], one), work[rank]+one.work
	}
	end := 0
	for rank, own := range d.own {
		begin := end
		for _, one := range own {
			one.packed = d.packed[end:][:d.plan.Words(one.param)]
			end += len(one.packed)
		}
		d.parts[rank] = d.packed[begin:end]
	}
}

// Parts implements nn.Directions. It returns, for each rank, the buffer for the Muon updates that the rank computes.
func (d *Directions) Parts() [][]int32 { return d.parts }

// Compute implements nn.Directions. Normally each thread computes whole parameters, which then stay in its CPU cache.
// All threads work on a parameter together only if it is large, or if a single thread would take so long that the
// others would sit idle.
func (d *Directions) Compute(rank int) error {
	eng, some, left := d.opt.Eng, d.own[rank], 0.0
	shared := sharedCount(some, eng.Threads())
	d.tasks = d.tasks[:0]
	d.pending, d.final = some, 0
	for _, one := range some {
		one.done = false
	}

	for i, one := range some {
		if i >= shared && !d.plan.Large(one.param) {
			d.tasks, left = append(d.tasks, one), left+one.work
			continue
		}
		if d.opt.Progress != nil {
			if err := d.opt.Progress(1); err != nil {
				return err
			}
		}
		d.orthogonalize(eng, one)
	}
	eng.Parallel(d, len(d.tasks), int(min(left, math.MaxInt32)))
	return nil
}

// sharedCount returns how many Muon updates, from the beginning of the list, all threads should compute together in
// order to minimize the estimated total time. The list must be sorted by decreasing work.
func sharedCount(some []*direction, threads int) (count int) {
	left, n := 0.0, float64(threads)
	for _, one := range some {
		left += one.work
	}
	best, spent := math.Inf(1), 0.0
	for i, one := range some {
		if end := spent + max(one.work, left/n); end < best {
			best, count = end, i
		}
		spent, left = spent+one.work/n+float64(sharedWork+sharedWorkEach*threads), left-one.work
	}
	if spent < best {
		return len(some)
	}
	return count
}

// Run implements tensor.Tasks.
func (d *Directions) Run(eng *tensor.Engine, i int) { d.orthogonalize(eng, d.tasks[i]) }

// orthogonalize computes the Muon update of one parameter from its mean gradient, and stores it in packed form.
func (d *Directions) orthogonalize(eng *tensor.Engine, one *direction) {
	o, j := d.opt, one.param
	prm, net, scratch := &o.Plan.Params[j], &o.Plan.Nets[d.net], eng.Scratch(d.plan.ScratchSize(j))
	x, scratch := scratch[:prm.Size()], scratch[prm.Size():]
	o.Pending.Mean(eng, x, j, 0)
	regularize(eng, x, o.Params.Values[j], prm, net, o.clip[d.net])
	one.args = optim.Update{Engine: eng, G: x, Slots: o.slotsOf[j]}
	net.Muon.Nesterov(&one.args)
	for m, at := prm.Matrix(), 0; at < len(x); at += m.Size() {
		m.Orthogonalize(eng, x[at:][:m.Size()], scratch, &one.product)
	}
	size := o.Plan.Updates().PieceSize(j)
	one.x, one.scratch, one.pieces = x, scratch, (len(x)+size-1)/size
	one.tasks = min(eng.Threads(), one.pieces, len(scratch)/d.plan.PackSize(j))
	eng.Parallel(one, one.tasks, packWork*len(x))
	one.x, one.scratch = nil, nil
	d.finish(one)
}

// finish marks one parameter's Muon update as done. It then calls Optimizer.Computed with the number of int32s at the
// start of this rank's results that are complete, so that they can be sent while other updates are computed.
func (d *Directions) finish(one *direction) {
	d.mu.Lock()
	defer d.mu.Unlock()
	one.done = true
	for len(d.pending) > 0 && d.pending[0].done {
		d.final += len(d.pending[0].packed)
		d.pending = d.pending[1:]
	}
	if d.opt.Computed != nil {
		d.opt.Computed(d.final)
	}
}

// packer holds the temporary values of one task of direction.Run. Keeping them here avoids allocations.
type packer struct {
	sum tensor.Grad
	top [1]float32
}

// packWork is the cost of packing one element, measured in multiply-adds.
const packWork = 64

// Run implements tensor.Tasks. The orthogonalized update is divided into pieces, and each task quantizes and packs a
// range of these pieces. The unused bytes at the end of each packed piece are set to zero.
func (one *direction) Run(eng *tensor.Engine, task int) {
	plan, p := one.plan.Directions(), &one.packers[task]
	size, words := one.plan.Updates().PieceSize(one.param), plan.PieceWords(one.param)
	scratch := one.scratch[task*plan.PackSize(one.param):][:plan.PackSize(one.param)]
	for i := one.pieces * task / one.tasks; i < one.pieces*(task+1)/one.tasks; i++ {
		x, to := one.x[i*size:min((i+1)*size, len(one.x))], as[byte](one.packed[i*words:][:words])
		p.sum = tensor.Grad{Int: as[int32](scratch[:len(x)]), Scale: 1 << directionShift, Max: p.top[:]}
		eng.ClearInt(p.sum.Int)
		eng.AddLane(&p.sum, 0, x)
		bitpack.Round(p.sum.Int, plan.Bits())
		clear(to[copy(to, bitpack.Append(as[byte](scratch[len(x):])[:0], p.sum.Int)):])
	}
}

// unpack decodes one piece of a parameter's quantized Muon update, and scales it for Muon.Update. The result is stored
// in the scratch buffer, which must be twice as long as the piece.
func (one *direction) unpack(eng *tensor.Engine, plan *graph.Plan, p piece, scratch []float32) []float32 {
	n, words := p.to-p.from, plan.Directions().PieceWords(p.param)
	x, ints := scratch[:n], as[int32](scratch[n:][:n])
	// Only a faulty machine produces bytes that cannot be decoded. Like any other wrong Muon update, they cause no
	// error here. Use zeros, so that all ranks still apply the same update.
	if _, err := bitpack.Decode(ints, as[byte](one.packed[p.from/plan.Updates().PieceSize(p.param)*words:][:words])); err != nil {
		clear(ints)
	}
	eng.Dequantise(x, ints, float32(math.Ldexp(plan.Params[p.param].Matrix().Gain(), -directionShift)))
	return x
}

// as reinterprets the memory of x as a slice of another element type.
func as[To int32 | byte, From int32 | float32](x []From) []To {
	var to To
	return unsafe.Slice((*To)(unsafe.Pointer(unsafe.SliceData(x))), 4*len(x)/int(unsafe.Sizeof(to)))
}
