package machine

import (
	"runtime"
	"testing"
)

func TestServeNetwork(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, c := range []struct {
		variable                      string
		before, asked, threads, procs int
	}{{"", 1, 0, 1, 3}, {"", 4, 4, 4, 6}, {"", 4, 3, 3, 4}, {"", 4, 9, 9, 4}, {"", 4, -1, -1, 4}, {"4", 4, 0, 4, 4}} {
		t.Setenv("GOMAXPROCS", c.variable)
		runtime.GOMAXPROCS(c.before)
		threads := ServeNetwork(c.asked)
		if again := ServeNetwork(threads); threads != c.threads || again != threads || runtime.GOMAXPROCS(0) != c.procs {
			t.Errorf("%+v: %d threads, then %d, on %d processors", c, threads, again, runtime.GOMAXPROCS(0))
		}
	}
}
