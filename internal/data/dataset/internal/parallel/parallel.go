// Package parallel spreads independent pieces of work, such as the columns of a table, over all cores.
//
// A reader typically collects a batch of rows, and then calls For or Start to process the batch's columns. Each piece
// of work writes only its own results, so the results do not depend on the number of cores. A call has an overhead of a
// few microseconds.
package parallel

import (
	"runtime"
	"sync"
	"sync/atomic"
)

// For calls f(i) concurrently for every i from 0 to n-1, and returns when all calls have finished.
func For(n int, f func(i int)) { start(n, min(runtime.GOMAXPROCS(0), n)-1, f)() }

// Start is like For, but runs in the background and leaves one core free, so that the caller can collect the next
// batch. The returned function finish runs the remaining calls and waits for all of them. It may be called more than
// once, or not at all.
func Start(n int, f func(i int)) (finish func()) { return start(n, min(runtime.GOMAXPROCS(0)-1, n), f) }

func start(n, goroutines int, f func(i int)) (finish func()) {
	var next atomic.Int64
	work := func() {
		for i := next.Add(1) - 1; i < int64(n); i = next.Add(1) - 1 {
			f(int(i))
		}
	}
	var workers sync.WaitGroup
	for range goroutines {
		workers.Go(work)
	}
	return func() {
		work()
		workers.Wait()
	}
}

// BatchRows returns how many rows of a table to collect before processing its columns with For. The batch is large
// enough to amortize the cost of starting goroutines and of loading each column's state.
func BatchRows(columns int) int {
	const fields, minRows, maxFields = 1 << 16, 256, 1 << 20
	columns = max(columns, 1)
	return max(fields/columns, min(minRows, maxFields/columns), 1)
}
