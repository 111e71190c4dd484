package tensor

// Serialize makes the engine compute on the calling goroutine only, while it still splits each operation into parts for
// all of its threads. For each operation, the engine calls the given function with the number of parts, n, and a
// callback that computes one part. The function must invoke that callback once for every i in [0, n).
//
// A benchmark can use this to time the individual parts, and so estimate the speed on more cores than it has. It does
// not affect results.
func (e *Engine) Serialize(run func(n int, part func(i int))) {
	e.pool.serial = run
	e.cutFor(e.Threads()) // All simulated cores are equally fast, so drop the extra parts for performance cores.
	for len(e.pool.workers) < e.threads {
		e.pool.workers = append(e.pool.workers, &worker{k: e.k})
	}
}
