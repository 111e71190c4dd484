package layer

import (
	"sort"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Threads can divide a recurrent layer in two ways, with equal results. Each can take some records through all
// positions, which needs one fork-join, but then each reads all of weight_hh at every position. Or they divide the
// product of each position, and each reads only its columns.

const (
	// A product takes as long as one of cachedRows rows if it has fewer, or of streamedRows if its weights have
	// more than cachedWeights elements, which do not stay in the cache of a core.
	cachedRows, streamedRows, cachedWeights = 5, 24, 1 << 18
	// positionWork is the number of multiply-adds that take as long as the fork-joins of a position.
	positionWork = 1 << 19
)

// byRecords reports whether threads should divide the records.
func (d *direction) byRecords() bool {
	weights, least := d.gates*d.hidden*d.hidden, cachedRows
	if weights > cachedWeights {
		least = streamedRows
	}
	rows := d.p.positions() / max(d.longest, 1) / d.eng.Threads() // of a thread at a mean position
	return weights*max(least-rows, 0) <= positionWork
}

// recurrentBatch runs a method of a direction as tensor.Tasks. They have about equally many positions.
type recurrentBatch struct {
	all    direction
	tasks  []direction
	method func(*direction)
}

// run calls a method for all records: either for some on each thread, or once with all threads.
func (d *direction) run(method func(*direction), byRecords bool) {
	b, n := &d.p.v.Room.recurrent, min(d.eng.Threads(), d.to)
	if b.all, b.method = *d, method; !byRecords || n < 2 {
		method(&b.all)
		return
	}
	if cap(b.tasks) < n {
		b.tasks = make([]direction, d.eng.Threads())
	}
	b.tasks = b.tasks[:n]
	d.eng.Parallel(b, n, d.p.positions()*d.gates*d.hidden*d.hidden)
	clear(b.tasks) // so that Engine.Release frees their engines
}

// Traffic returns the bytes of the pass, if weights stay in the caches: see tensor.Engine.Traffic.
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

// first returns the first record of a task: the first whose middle lies in the task's part of the positions.
func (b *recurrentBatch) first(task int) int {
	p := b.all.p
	return sort.Search(p.Rows(), func(r int) bool {
		start, length := p.span(r)
		return (2*start+length)*len(b.tasks) >= 2*task*p.positions()
	})
}
