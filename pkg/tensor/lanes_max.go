package tensor

import "math"

// laneWidth is the number of partial maxima that kernels keep while they track the largest gradient magnitude of a lane
// (slice of the batch).
const laneWidth = 16

// topsJob wraps a job that quantizes gradients, and collects the largest gradient magnitude of each lane (slice of the
// batch). The wrapped job leaves partial maxima in worker.tops. Each thread reduces its own, so the caller has to read
// only one value per thread and lane.
type topsJob struct {
	job
	lanes int
	// maxima holds the largest gradient magnitude that each thread has seen in each lane, with one row per thread. It
	// is all zeros between jobs.
	maxima []uint32
	stride int // stride is the row length of maxima: the number of lanes, rounded up to whole cache lines.
}

// runLanes runs the parts 0 to n-1 of j, a job that computes gradients. The last argument has one running maximum per
// lane (slice of the batch), which runLanes raises to the largest magnitude in that lane's gradient. It is empty if the
// job records no maxima.
func (e *Engine) runLanes(j job, n int, top []float32) {
	t, threads := &e.topsJob, len(e.pool.workers)
	if t.job != nil { // The previous job panicked and may have left stale maxima behind.
		t.maxima = nil
	}
	t.job, t.lanes, t.stride = j, len(top), pieces(len(top), 1, cacheLine/4)
	if len(t.maxima) < threads*t.stride {
		t.maxima = make([]uint32, threads*t.stride)
	}
	e.pool.run(t, n)
	if n == 1 {
		threads = 1
	}
	for thread := range threads {
		own := t.maxima[thread*t.stride:][:len(top)]
		for i, v := range own {
			top[i], own[i] = math.Float32frombits(max(math.Float32bits(top[i]), v)), 0
		}
	}
	t.job = nil
}

func (t *topsJob) part(w *worker, i int) {
	if size := (t.lanes + 1) * laneWidth; cap(w.tops) < size {
		w.tops = make([]uint32, size)
	}
	w.tops = w.tops[:(t.lanes+1)*laneWidth]
	clear(w.tops)
	t.job.part(w, i)
	own := t.maxima[w.thread*t.stride:][:t.lanes]
	for lane, top := range own {
		for _, v := range w.tops[lane*laneWidth:][:laneWidth] {
			top = max(top, v)
		}
		own[lane] = top
	}
}

// maxima returns the largest gradient magnitudes (g.Max) of the given number of leading lanes, which are slices of the
// batch. It returns nil if g is not an integer gradient.
func (g *Grad) maxima(lanes int) []float32 {
	if g.Int == nil {
		return nil
	}
	return g.Max[:lanes]
}
