// Package parallel spreads independent pieces of work, such as the columns of a table, over all cores.
//
// A reader collects a batch of rows in order, and then calls For or Start with its columns. Each piece writes only
// its own results, so these do not depend on the number of cores. A call costs a few microseconds.
package parallel

import (
	"runtime"
	"sync"
	"sync/atomic"
)

// For calls f with each of 0 to n-1, concurrently, and returns after all calls have.
func For(n int, f func(i int)) { start(n, min(runtime.GOMAXPROCS(0), n)-1, f)() }

// Start is For in the background, on all cores but the caller's, which can collect the next batch.
// finish makes the calls that remain, and returns after all have. It may be called again, or never.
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

// BatchRows returns how many rows of a table to collect before its columns are processed with For:
// enough that starting the goroutines, and loading the state of each column, cost little.
func BatchRows(columns int) int {
	const fields, minRows, maxFields = 1 << 16, 256, 1 << 20
	columns = max(columns, 1)
	return max(fields/columns, min(minRows, maxFields/columns), 1)
}
