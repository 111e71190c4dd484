package layer

import (
	"sort"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// A recurrent layer can be parallelized in two ways, which give identical results:
//
//   - By records: each thread takes some records through all time steps. This needs only one fork-join, but every thread
//     reads all of weight_hh at every step.
//   - By columns: the threads share the matrix product of each time step. Each thread reads only its own columns of
//     weight_hh, but every step needs a fork-join.

const (
	// These constants model the minimum cost of a matrix product. A product with fewer than cachedRows rows takes as
	// long as one with cachedRows rows. If the weights have more than cachedWeights elements, they do not fit in a
	// core's cache, and the minimum is streamedRows rows instead.
	cachedRows, streamedRows, cachedWeights = 5, 24, 1 << 18
	// positionWork is the fork-join overhead of one time step, expressed in multiply-adds.
	positionWork = 1 << 19
)

// byRecords reports whether it is faster to give each thread its own records than to parallelize the matrix product of
// every time step.
func (d *direction) byRecords() bool {
	weights, least := d.gates*d.hidden*d.hidden, cachedRows
	if weights > cachedWeights {
		least = streamedRows
	}
	// rows is the average number of records that one thread would have in a time step.
	rows := d.p.positions() / max(d.longest, 1) / d.eng.Threads()
	return weights*max(least-rows, 0) <= positionWork
}

// recurrentBatch runs one direction of a recurrent layer on several threads, as tensor.Tasks. Each task gets a range of
// records, chosen so that all tasks have about the same number of positions.
type recurrentBatch struct {
	all    direction
	tasks  []direction
	method func(*direction)
}

// run applies the given function to all records. If byRecords is set, each thread calls it for its own range of
// records. Otherwise it is called once, and its kernels use all threads.
func (d *direction) run(method func(*direction), byRecords bool) {
	b, n := &d.p.v.Room.recurrent, min(d.eng.Threads(), d.to)
	b.all, b.method = *d, method
	if !byRecords || n < 2 {
		method(&b.all)
		return
	}
	if cap(b.tasks) < n {
		b.tasks = make([]direction, d.eng.Threads())
	}
	b.tasks = b.tasks[:n]
	d.eng.Parallel(b, n, d.p.positions()*d.gates*d.hidden*d.hidden)
	clear(b.tasks) // Drop the references to the tasks' engines, so that Engine.Release can free them.
}

// Traffic returns the number of bytes that the pass moves, for the estimate in tensor.Engine.Traffic. It assumes that
// the weights stay in the CPU caches.
func (b *recurrentBatch) Traffic() int {
	d := &b.all
	return 4 * d.hidden * (d.p.positions()*(2*d.gates+d.states+1) + len(b.tasks)*d.gates*d.hidden)
}

// Run implements tensor.Tasks.
func (b *recurrentBatch) Run(eng *tensor.Engine, task int) {
	d := &b.tasks[task]
	*d = b.all
	d.choose(eng, b.first(task), b.first(task+1))
	b.method(d)
}

// first returns the index of a task's first record. The positions of the batch are divided evenly among the tasks, and
// a record belongs to the task that contains its midpoint.
func (b *recurrentBatch) first(task int) int {
	p := b.all.p
	return sort.Search(p.Rows(), func(r int) bool {
		start, length := p.span(r)
		return (2*start+length)*len(b.tasks) >= 2*task*p.positions()
	})
}
