package machine

import (
	"runtime"
	"testing"
)

func TestServeNetwork(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	n := runtime.NumCPU()
	for _, c := range []struct {
		variable                      string
		before, asked, threads, procs int
	}{{"", n, n, n, n + 2}, {"", n + 1, n, n, n + 1}, {"", n, n + 2, n + 2, n + 2}, {"", n, 9 * n, 9 * n, n + 2}, {"", 1, 0, 1, 3}, {"", 4, -1, -1, 4}, {"4", 4, 0, 4, 4}} {
		t.Setenv("GOMAXPROCS", c.variable)
		runtime.GOMAXPROCS(c.before)
		threads := ServeNetwork(c.asked)
		if again := ServeNetwork(threads); threads != c.threads || again != threads || runtime.GOMAXPROCS(0) != c.procs {
			t.Errorf("%+v: %d threads, then %d, on %d processors", c, threads, again, runtime.GOMAXPROCS(0))
		}
	}
}

func TestThreadsLeaveSpareProcessors(t *testing.T) {
	for _, c := range []struct{ asked, procs, cpus, threads, spare int }{
		{3, 4, 4, 3, 0}, {4, 4, 4, 4, 2}, {9, 4, 4, 9, 2}, {9, 6, 4, 9, 0}, {4, 4, 64, 4, 2}, {9, 4, 64, 4, 2},
	} {
		if threads, spare := withSpare(c.asked, c.procs, c.cpus); threads != c.threads || spare != c.spare {
			t.Errorf("%+v: %d threads and %d more processors", c, threads, spare)
		}
	}
}

// A worker chooses its default threads after ServeNetwork.
func TestSpareProcessorsGetNoThreads(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.NumCPU()))
	before := [...]int{Threads(), CPUs(), Running(1000)}
	runtime.GOMAXPROCS(runtime.NumCPU() + spareProcs)
	if after := [...]int{Threads(), CPUs(), Running(1000)}; after != before {
		t.Errorf("%v threads become %v", before, after)
	}
}
