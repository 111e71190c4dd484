package tensor

import "github.com/lockstep-ml/lockstep/internal/base/forkjoin"

// job is work in independent parts. Parts never share an element of a result, and their
// limits depend on shapes alone.
type job interface {
	part(w *worker, i int)
}

// worker holds what one goroutine needs to compute: the arguments of kernels, and buffers
// for panels, which grow as needed.
type worker struct {
	k        *kernels
	thread   int
	t        tile
	narrow   narrow
	narrowAt [6]int64 // where rows of B begin that are evenly apart, in bytes: see multiplyNarrow
	p        pack
	weigh    weigh
	weight   weightPart
	laneJob  weightJob // the job, narrowed to one lane
	laneGrad Grad      // its destination
	v        vector
	vt       vectorTile
	ofRows   [2][tileRows]float32 // numbers that the stages of a tile hand on
	rows     [8]*float32          // for transpose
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
	tops      []uint32 // partial maxima of lanes, laneWidth each: see runLanes
	fine      []int32  // zeros, for the gradient of a lane before it is rounded
	keys      []uint64 // ScatterAddLanes: rows of one lane, by id
}

// pool runs the parts of one job at a time, each with the worker of its thread. The engine owns it.
type pool struct {
	threads *forkjoin.Pool
	workers []*worker                     // workers[0] is the caller's
	serial  func(n int, part func(i int)) // see Engine.Serialize; usually nil
	job     job                           // the current one
}

func newPool(k *kernels, threads int) *pool {
	p := &pool{}
	for thread := range threads {
		p.workers = append(p.workers, &worker{k: k, thread: thread})
	}
	p.threads = forkjoin.New(threads, func(thread, i int) { p.job.part(p.workers[thread], i) })
	return p
}

// run runs parts 0 to n-1 of j and returns when all are done. It passes on the panic of a part.
func (p *pool) run(j job, n int) {
	if p.job = j; p.serial != nil {
		p.serial(n, func(i int) { j.part(p.workers[0], i) })
	} else {
		p.threads.Run(n)
	}
	p.job = nil
}

// partsOf returns the number of parts to cut work into: at most most, none smaller than
// least.
func partsOf(size, least, most int) int {
	if size < 2*least { // a division takes as long as a small operation
		return 1
	}
	return max(min(size/least, most), 1)
}

// threadsFor returns how many of some threads should share work, which is worth a fork-join from twice least on.
// Once that is paid, a further thread costs little, so it may get a quarter of least.
func threadsFor(size, least, threads int) int {
	if size < 2*least {
		return 1
	}
	return partsOf(size, max(least/4, 1), threads)
}
