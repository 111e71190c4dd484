package tensor

import "github.com/lockstep-ml/lockstep/internal/base/forkjoin"

// job is an operation that is split into independent parts, which threads run in parallel. No two parts write the same
// element of a result, and the boundaries between parts depend only on the shapes.
type job interface {
	part(w *worker, i int)
}

// worker holds the scratch state of one thread: the argument structs for the kernels, and buffers that grow as needed.
type worker struct {
	k      *kernels
	thread int
	t      tile
	narrow narrow
	// narrowAt holds the byte offsets of the first six stored rows of a transposed right matrix, as the kernels of
	// multiplyNarrow expect them.
	narrowAt [6]int64
	p        pack
	weigh    weigh
	weight   weightPart
	// laneJob is a copy of the running computation of a convolution's weight gradient, restricted to one lane (slice of
	// the batch).
	laneJob  weightJob
	laneGrad Grad // laneGrad is the gradient to which laneJob adds its result.
	v        vector
	vt       vectorTile
	ofRows   [2][tileRows]float32 // ofRows holds per-row values that one kernel passes to the next.
	rows     [8]*float32          // rows holds the source rows for the transpose kernel.
	a, b     []float32
	serial   *Engine   // serial runs the tasks of Parallel. It is created on first use.
	widened  []float32 // widened holds a piece of a matrix product's right operand, converted from bfloat16 to float32.

	product   product // product is the matrix product that the thread is computing.
	across    across
	transform transform
	stencil   stencil
	blocks    blockScratch
	int8      int8Scratch
	mixed     mixedScratch
	summed    int // summed is the index of the image that pixelJob.sumImage is summing.
	img       []float32
	imageOf   *grid      // imageOf is the image layout whose zero padding is currently in place in the img buffer.
	prefetchX prefetcher // prefetchX tracks the prefetching of a convolution's input for the next image.
	prefetchY prefetcher // prefetchY tracks the prefetching of a convolution's output for the next image.
	spare     []float32
	random    []uint32
	part64    [sums]float64
	sum       []float32 // sum holds the float32 sums of one lane (slice of the batch).
	columns   [8]int32
	mask      [2][8]int32
	// tops tracks the largest gradient magnitude in each lane (slice of the batch), as laneWidth partial maxima per
	// lane. runLanes combines them.
	tops []uint32
	fine []int32  // fine holds a lane's integer gradient before stochastic rounding. It is all zeros between uses.
	keys []uint64 // keys holds the rows of one lane as id<<32 | row, so that ScatterAddLanes can sort them by id.
}

// pool is an engine's thread pool. It runs one job at a time. Each part of the job receives the scratch state (a
// worker) of the thread that runs it.
type pool struct {
	threads *forkjoin.Pool
	workers []*worker                     // workers[0] belongs to the calling goroutine.
	serial  func(n int, part func(i int)) // serial replaces the threads after Engine.Serialize. It is usually nil.
	job     job                           // job is the job that is running.
}

func newPool(k *kernels, threads int) *pool {
	p := &pool{}
	for thread := range threads {
		p.workers = append(p.workers, &worker{k: k, thread: thread})
	}
	p.threads = forkjoin.New(threads, func(thread, i int) { p.job.part(p.workers[thread], i) })
	return p
}

// run runs the parts 0 to n-1 of j and returns when all are done. If a part panics, run panics in the calling
// goroutine.
func (p *pool) run(j job, n int) {
	p.job = j
	if p.serial != nil {
		p.serial(n, func(i int) { j.part(p.workers[0], i) })
	} else {
		p.threads.Run(n)
	}
	p.job = nil
}

// partsOf returns the number of parts into which to split work of the given size. The other two arguments are the
// minimum size of a part and the maximum number of parts. The result is at least 1.
func partsOf(size, least, most int) int {
	if size < 2*least { // Skip the division for small work, because it takes as long as a small operation.
		return 1
	}
	return max(min(size/least, most), 1)
}

// threadsFor returns how many of the available threads should work on an operation of the given size. least is the
// amount of work that justifies waking a thread.
//
// Below 2*least, forking and joining does not pay off, so the result is 1. Once that cost is paid, another thread adds
// little overhead, so the work is split into pieces as small as least/4.
func threadsFor(size, least, threads int) int {
	if size < 2*least {
		return 1
	}
	return partsOf(size, max(least/4, 1), threads)
}
