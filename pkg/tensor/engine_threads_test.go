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

// A CPU quota lowers GOMAXPROCS below the number of CPUs, and the spare processors of a worker raise it above.
func TestNoMoreGoroutinesThanCPUs(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))

	cpus := runtime.NumCPU()
	for _, procs := range []int{1, cpus, cpus + 2} {
		runtime.GOMAXPROCS(procs)
		running := min(cpus, procs)

		e, err := New(Config{Threads: 8 * running})
		if err != nil {
			t.Fatal(err)
		}
		if e.Threads() != 8*running || len(e.pool.workers) != running {
			t.Errorf("%d threads on %d goroutines, with %d CPUs and GOMAXPROCS %d", e.Threads(), len(e.pool.workers), cpus, procs)
		}
		e.Close()
	}
}

// Threads divide the lanes of a gradient only if the floats of all lanes take little memory.
func TestWideGradientsKeepNoLaneSums(t *testing.T) {
	const lanes, m, n, each = 64, 512, 512, 512
	e := fullEngine(t, "", 1)
	e.threads = lanes
	e.Serialize(func(int, func(int)) {}) // only the division matters
	rows := make([]int, lanes+1)
	for i := range rows {
		rows[i] = i * each
	}
	x := make([]float32, lanes*each*m)
	for _, c := range []struct {
		n       int
		divided bool
	}{{n, false}, {16, true}} {
		e.GemmLanes(&Grad{Int: make([]int32, m*c.n), Scale: 1, Max: make([]float32, lanes)}, x, x, m, c.n, rows)
		if divided := e.zeros.data != nil; divided != c.divided {
			t.Errorf("%d columns: the engine keeps %d floats", c.n, len(e.zeros.data))
		}
	}
}

// Workers report Threads and reserve memory by it, so the further parts for performance cores must not count.
func TestUnequalCoresGetMorePartsThanThreads(t *testing.T) {
	e := fullEngine(t, "", 3)
	e.cutFor(5)
	e.Release()

	before := e.Progress()()
	e.Scale(make([]float32, 80*e.k.eachPart), 2)
	if parts := e.Progress()() - before; parts != 5 || e.Threads() != 3 {
		t.Errorf("%d parts on %d threads, want 5 on 3", parts, e.Threads())
	}
}
