package tensor

import (
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
)

// job is work in independent parts. Parts never share an element of a result, and their
// limits depend on shapes alone.
type job interface {
	part(w *worker, i int)
}

// worker holds what one goroutine needs to compute: the arguments of kernels, and buffers
// for panels, which grow as needed.
type worker struct {
	k        *kernels
	t        tile
	narrow   narrow
	narrowAt [6]int64 // where rows of B begin that are evenly apart, in bytes: see multiplyNarrow
	p        pack
	weigh    weigh
	weight   weightPart
	laneJob  weightJob // the job, narrowed to one lane
	laneGrad Grad      // its destination
	v        vector
	rows     [8]*float32 // for transpose
	a, b     []float32
	serial   *Engine   // for the tasks of Parallel; nil before the first
	widened  []float32 // a piece of a B of bfloat16

	product   product // of the present image
	across    across
	transform transform
	stencil   stencil
	blocks    blockScratch
	int8      int8Scratch
	mixed     mixedScratch
	img       []float32
	imageOf   *grid      // whose border img has
	prefetchX prefetcher // what the next image reads
	prefetchY prefetcher // and writes
	spare     []float32
	random    []uint32
	part64    [sums]float64
	sum       []float32 // of one lane
	columns   [8]int32
	mask      [2][8]int32
	tops      []uint32 // partial maxima of lanes, laneWidth each
}

// pool runs the parts of one job at a time, on the calling goroutine and on helpers that
// wait between jobs. The engine owns it.
//
// A job ends when its parts are done. It never waits for a helper that has claimed no part, so the caller
// computes everything itself if the helpers get no CPU. A late helper finds no part, or one of the next job.
type pool struct {
	workers []*worker // workers[0] is the caller's
	start   []gate    // of each helper
	done    gate      // a helper has finished the last part
	closed  atomic.Bool
	crowded bool // the workers may occupy all of Go's processors
	alive   sync.WaitGroup
	serial  func(n int, part func(i int)) // see Engine.Serialize; usually nil

	// A helper reads these only while it holds a part, which keeps the job from ending.
	job   job
	parts int64
	goal  uint64 // the value of ended at the end of the job

	unclaimed atomic.Int64          // parts; 0 or less between jobs
	ended     atomic.Uint64         // parts of all jobs; see Engine.Progress
	fault     atomic.Pointer[error] // of a part that panicked
}

func newPool(k *kernels, threads int) *pool {
	p := &pool{start: make([]gate, threads-1), done: newGate(), crowded: threads >= runtime.GOMAXPROCS(0)}
	for range threads {
		w := &worker{k: k}
		p.workers = append(p.workers, w)
	}
	for i := range p.start {
		p.start[i] = newGate()
		p.alive.Go(func() { p.help(&p.start[i], p.workers[1+i]) })
	}
	return p
}

// help works on one job after the other until the pool is closed. Between jobs it offers its CPU to other
// threads. On a busy machine it then waits for its turn without a part, and delays no job.
func (p *pool) help(start *gate, w *worker) {
	for {
		start.pass(func() { p.share(); machine.Yield() })
		if p.closed.Load() {
			return
		}
		if p.work(w) {
			p.done.open()
		}
	}
}

// share lets other goroutines run, if they may have no processor. If one is idle, Gosched would wake a
// thread for it, which takes a CPU from the workers.
func (p *pool) share() {
	if p.crowded {
		runtime.Gosched()
	}
}

func (p *pool) close() {
	p.closed.Store(true)
	for i := range p.start {
		p.start[i].open()
	}
	p.alive.Wait()
}

// partsOf returns the number of parts to cut work into: at most most, none smaller than
// least.
func partsOf(size, least, most int) int {
	if size < 2*least { // a division takes as long as a small operation
		return 1
	}
	return max(min(size/least, most), 1)
}

// run runs parts 0 to n-1 of j and returns when all are done. If a part panics, run panics
// on the calling goroutine, after the parts that had begun have ended.
func (p *pool) run(j job, n int) {
	if p.serial != nil {
		p.runSerially(j, n)
		return
	}
	helpers := min(n, len(p.workers)) - 1
	if helpers <= 0 {
		for i := range n {
			j.part(p.workers[0], i)
			p.ended.Add(1)
		}
		return
	}
	p.job, p.parts, p.goal = j, int64(n), p.ended.Load()+uint64(n)
	p.unclaimed.Store(p.parts)
	for i := range helpers {
		p.start[i].open()
	}
	if !p.work(p.workers[0]) {
		p.done.pass(p.share) // not Yield: another program would keep the CPU for longer than the last part takes
	}
	p.job = nil
	if p.fault.Load() != nil {
		panic(*p.fault.Swap(nil))
	}
}

// work claims and runs parts until none is left. It reports whether it has ended the job.
func (p *pool) work(w *worker) bool {
	for {
		left := p.unclaimed.Add(-1)
		if left < 0 {
			return false
		}
		goal := p.goal
		if err := p.attempt(w, int(p.parts-1-left)); err != nil {
			fault := err // err itself would be allocated each time
			p.fault.CompareAndSwap(nil, &fault)
		}
		if p.ended.Add(1) == goal {
			return true
		}
	}
}

// attempt runs part i, unless another has panicked. It returns a panic as an error.
func (p *pool) attempt(w *worker, i int) (err error) {
	defer panics.Catch(&err)
	if p.fault.Load() == nil {
		p.job.part(w, i)
	}
	return nil
}
