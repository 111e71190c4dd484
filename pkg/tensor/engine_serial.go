package tensor

// Serialize makes the engine compute on the calling goroutine alone, while it still divides each
// operation into parts for all of its threads. It passes the parts of each operation to run, which
// must call part once for each i below n. A benchmark can so time the parts, and estimate the
// speed of more cores than it has. Results do not change.
func (e *Engine) Serialize(run func(n int, part func(i int))) {
	e.pool.serial = run
	e.cutFor(e.Threads()) // the simulated cores are equal
	for len(e.pool.workers) < e.threads {
		e.pool.workers = append(e.pool.workers, &worker{k: e.k})
	}
}
