package tensor

// Tasks is a set of independent tasks for Engine.Parallel. Each task may consist of several operations.
type Tasks interface {
	// Run computes task i with e. It must not write to memory that another task uses.
	Run(e *Engine, i int)
}

// tasksJob runs the tasks of Engine.Parallel. Each parallel part runs a consecutive range of them.
type tasksJob struct {
	tasks    Tasks
	n, parts int
}

// Parallel runs the tasks 0 to n-1 on the threads of e, and returns when all are done. Each task gets a single-threaded
// engine, so its intermediate results stay in the caches of one core.
//
// work is the approximate total number of multiply-adds. If it is too small to justify waking a thread, the tasks run
// one after another on the calling goroutine.
func (e *Engine) Parallel(t Tasks, n, work int) {
	parts := max(partsOf(work, e.k.workPart, n), threadsFor(work, e.k.workPart, min(e.threads, n)))
	if parts == 1 || e.threads == 1 {
		for i := range n {
			t.Run(e, i)
		}
		return
	}
	e.tasksJob = tasksJob{t, n, parts}
	e.pool.run(&e.tasksJob, parts)
	e.tasksJob = tasksJob{}
}

func (j *tasksJob) part(w *worker, part int) {
	if w.serial == nil {
		w.serial = &Engine{plans: map[Conv]*convPlan{}, k: w.k, threads: 1, pool: newPool(w.k, 1)}
	}
	for i := j.n * part / j.parts; i < j.n*(part+1)/j.parts; i++ {
		j.tasks.Run(w.serial, i)
	}
}

// Scratch returns an uninitialized, cache-line-aligned buffer of n elements, for use by a task of Parallel. The buffer
// is valid until the next call.
func (e *Engine) Scratch(n int) []float32 {
	if cap(e.scratch) < n {
		e.scratch = grow(nil, max(n, len(e.scratch)*5/4))
	}
	return e.scratch[:n]
}
