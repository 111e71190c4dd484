package tensor

import (
	"runtime"
	"testing"
)

func TestAbsurdThreadsAreBounded(t *testing.T) {
	e, err := New(Config{Threads: 1e8})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	if e.Threads() > max(8*runtime.GOMAXPROCS(0), maxCuts) {
		t.Errorf("operations are cut for %d threads", e.Threads())
	}
}

func TestNoMoreGoroutinesThanCPUs(t *testing.T) {
	threads := 8 * runtime.NumCPU()
	e, err := New(Config{Threads: threads})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	if e.Threads() != threads || len(e.pool.workers) != min(runtime.NumCPU(), runtime.GOMAXPROCS(0)) {
		t.Errorf("%d threads on %d goroutines, with %d CPUs", e.Threads(), len(e.pool.workers), runtime.NumCPU())
	}
}
