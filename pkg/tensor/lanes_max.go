package tensor

import "math"

// laneWidth is the number of partial maxima of a lane.
const laneWidth = 16

// topsJob runs a job whose parts raise the partial maxima of lanes in worker.tops. Each thread reduces
// its own, so the caller reads one number for each thread and lane.
type topsJob struct {
	job
	lanes  int
	maxima []uint32 // (threads, stride); zeros between jobs
	stride int      // whole cache lines
}

// runLanes runs parts 0 to n-1 of j, and raises top to the maxima of their lanes. top is empty if they have none.
func (e *Engine) runLanes(j job, n int, top []float32) {
	t, threads := &e.topsJob, len(e.pool.workers)
	if t.job != nil { // a part has panicked
		t.maxima = nil
	}
	t.job, t.lanes, t.stride = j, len(top), pieces(len(top), 1, cacheLine/4)
	if len(t.maxima) < threads*t.stride {
		t.maxima = make([]uint32, threads*t.stride)
	}
	if e.pool.run(t, n); n == 1 {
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

// maxima returns Max for that many lanes, or nothing if g has no integers.
func (g *Grad) maxima(lanes int) []float32 {
	if g.Int == nil {
		return nil
	}
	return g.Max[:lanes]
}
